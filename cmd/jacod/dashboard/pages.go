package dashboard

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// deploymentPage is one deployment with all that belongs to it.
type deploymentPage struct {
	*cluster.DeploymentState
	Services  []serviceView
	Routes    []cluster.RouteStatus
	Volumes   []cluster.VolumeStatus
	Jobs      []cluster.JobStatus
	Backups   []cluster.BackupStatus
	Pending   []cluster.PendingStatus
	Revisions []cluster.DeploymentRevision
	Records   []cluster.AuditRecord // the newest first
	Lines     []LogLine             // the last ones
	LinesOf   string                // why there may be more; "" for no reason
}

// serviceView is a service with the replicas that are shown at first.
type serviceView struct {
	*cluster.ServiceStatus
	Shown []cluster.ReplicaStatus // those with trouble first
	More  int                     // how many are left out
	Usage []chart                 // of the last day
}

const (
	maxRecords = 15  // of the audit log on a deployment's page
	maxLines   = 12  // of its log
	maxLog     = 300 // on the page of the log
	// searchedLines are those of each replica that are looked through.
	searchedLines = 5000
	// maxWait is how long the page of the log waits for the nodes.
	maxWait     = 5 * time.Second
	maxAudit    = 200 // on the page of the audit log
	maxReplicas = 50  // of a service at first
)

func (d *Dashboard) deployment(w http.ResponseWriter, r *http.Request) {
	name, status := r.PathValue("name"), d.current()
	p := page{Title: name, Here: "/", Status: status, Soft: 10}
	if status == nil {
		d.show(w, r, "deployment.html", p)
		return
	}
	i := slices.IndexFunc(status.Deployments, func(s cluster.DeploymentState) bool { return s.Name == name })
	if i < 0 {
		d.missing(w, r, p, "There is no deployment "+name+".")
		return
	}
	one := deploymentPage{DeploymentState: &status.Deployments[i], Revisions: d.source.Revisions(name)}
	charts := map[string][]chart{}
	if usage := d.usage(r.Context(), name); usage != nil {
		charts = chartsOf(usage, d.clock())
	}
	for k := range one.DeploymentState.Services {
		view := viewOf(&one.DeploymentState.Services[k], r.URL.Query().Get("replicas") == "all")
		view.Usage = charts[view.Name]
		one.Services = append(one.Services, view)
	}
	one.Routes = only(status.Routes, func(v *cluster.RouteStatus) bool { return v.Deployment == name })
	one.Volumes = only(status.Volumes, func(v *cluster.VolumeStatus) bool { return v.Deployment == name })
	one.Jobs = only(status.Jobs, func(v *cluster.JobStatus) bool { return v.Deployment == name })
	one.Backups = only(status.Backups, func(v *cluster.BackupStatus) bool { return v.Deployment == name })
	one.Pending = only(status.Sync.Pending, func(v *cluster.PendingStatus) bool { return v.Deployment == name })
	var err error
	if viewerOf(r).loggedIn() {
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		if one.Lines, err = d.lines(ctx, name, "", "", maxLines); err != nil && ctx.Err() != nil {
			one.LinesOf = "Not all nodes have answered yet."
		}
	}
	if one.Records, err = d.records(r, cluster.AuditFilter{Deployment: name, NewestFirst: true, Limit: maxRecords}); err != nil {
		d.failed(w, r, p, err)
		return
	}
	p.Data = one
	d.show(w, r, "deployment.html", p)
}

// logPage is the end of a deployment's log.
type logPage struct {
	Deployment, Service, Find string
	Services                  []string
	Lines                     []LogLine
	Problem                   string
	Most                      int
}

func (d *Dashboard) logs(w http.ResponseWriter, r *http.Request) {
	name, status, query := r.PathValue("name"), d.current(), r.URL.Query()
	p := page{Title: "Log of " + name, Here: "/", Status: status, Soft: 2}
	if v := viewerOf(r); !v.loggedIn() {
		p.Soft, p.Data = 0, loginForm{Deployment: name, Problem: v.problem}
		d.render(w, r, http.StatusUnauthorized, "login.html", p)
		return
	}
	if status != nil {
		i := slices.IndexFunc(status.Deployments, func(s cluster.DeploymentState) bool { return s.Name == name })
		if i < 0 {
			d.missing(w, r, p, "There is no deployment "+name+".")
			return
		}
		data := logPage{Deployment: name, Service: query.Get("service"), Find: query.Get("find"), Most: maxLog}
		for k := range status.Deployments[i].Services {
			data.Services = append(data.Services, status.Deployments[i].Services[k].Name)
		}
		ctx, cancel := context.WithTimeout(r.Context(), maxWait)
		defer cancel()
		var err error
		if data.Lines, err = d.lines(ctx, name, data.Service, data.Find, maxLog); err != nil {
			data.Problem = err.Error()
		}
		p.Data = data
	}
	d.show(w, r, "logs.html", p)
}

// viewOf puts the replicas with trouble first.
func viewOf(s *cluster.ServiceStatus, all bool) serviceView {
	v := serviceView{ServiceStatus: s, Shown: slices.Clone(s.Replicas)}
	slices.SortStableFunc(v.Shown, func(a, b cluster.ReplicaStatus) int {
		return rank(tone(string(b.Phase))) - rank(tone(string(a.Phase)))
	})
	if len(v.Shown) > maxReplicas && !all {
		v.Shown, v.More = v.Shown[:maxReplicas], len(v.Shown)-maxReplicas
	}
	return v
}

// only is the part of a list that is wanted.
func only[T any](all []T, wanted func(*T) bool) (out []T) {
	for i := range all {
		if wanted(&all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}

func (d *Dashboard) records(r *http.Request, filter cluster.AuditFilter) (out []cluster.AuditRecord, err error) {
	err = d.source.Audit(r.Context(), filter, func(record cluster.AuditRecord) error {
		if len(out) == filter.Limit {
			return errEnough
		}
		out = append(out, record)
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return out, err
}

var errEnough = errors.New("enough records")

// revision is the way of one commit.
func (d *Dashboard) revision(w http.ResponseWriter, r *http.Request) {
	id, status := r.PathValue("id"), d.current()
	p := page{Title: "Revision " + short(id), Here: "/", Status: status}
	if status != nil {
		trace, err := d.source.TraceRevision(id, status.Nodes)
		switch {
		case errors.Is(err, cluster.ErrNotFound):
			d.missing(w, r, p, "This cluster knows no revision "+short(id)+".")
			return
		case err != nil:
			d.failed(w, r, p, err)
			return
		}
		p.Data = trace
	}
	d.show(w, r, "revision.html", p)
}

// nodesPage is the nodes and the connections of all pairs.
type nodesPage struct {
	Nodes []cluster.NodeStatus
	// Mesh has a row for each node that says how it reaches the others, in the order of
	// Nodes; nil where there are too many for a table.
	Mesh []meshRow
	// Broken are the connections that do not work.
	Broken []link
}

type meshRow struct {
	From  string
	Links []link
}

// link is the connection of a pair as the node at one end sees it.
type link struct {
	From, To string
	Self     bool
	*cluster.PeerStatus
}

// maxMesh is the most nodes whose pairs fit into a table.
const maxMesh = 16

func (d *Dashboard) nodes(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Nodes", Here: "/nodes", Status: d.current(), Soft: 10}
	if p.Status != nil {
		data := nodesPage{Nodes: p.Status.Nodes}
		for i := range data.Nodes {
			from := &data.Nodes[i]
			row := meshRow{From: from.Name}
			peers := make(map[string]*cluster.PeerStatus, len(from.Peers))
			for k := range from.Peers {
				peer := &from.Peers[k]
				if peers[peer.Node] = peer; peer.Reason != "" {
					data.Broken = append(data.Broken, link{From: from.Name, To: peer.Node, PeerStatus: peer})
				}
			}
			for k := range data.Nodes {
				if to := data.Nodes[k].Name; len(data.Nodes) <= maxMesh {
					row.Links = append(row.Links, link{From: from.Name, To: to, Self: i == k, PeerStatus: peers[to]})
				}
			}
			if len(data.Nodes) > 1 && len(data.Nodes) <= maxMesh {
				data.Mesh = append(data.Mesh, row)
			}
		}
		p.Data = data
	}
	d.show(w, r, "nodes.html", p)
}

func (d *Dashboard) routes(w http.ResponseWriter, r *http.Request) {
	d.show(w, r, "routes.html", page{Title: "Routes", Here: "/routes", Status: d.current()})
}

func (d *Dashboard) data(w http.ResponseWriter, r *http.Request) {
	d.show(w, r, "data.html", page{Title: "Data", Here: "/data", Status: d.current()})
}

func (d *Dashboard) jobs(w http.ResponseWriter, r *http.Request) {
	d.show(w, r, "jobs.html", page{Title: "Jobs", Here: "/jobs", Status: d.current()})
}

// auditPage is a part of the audit log.
type auditPage struct {
	Filter  cluster.AuditFilter
	Since   string
	Records []cluster.AuditRecord
	Most    int
}

func (d *Dashboard) audit(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Audit", Here: "/audit", Status: d.current()}
	value := func(name string) string { return strings.TrimSpace(r.URL.Query().Get(name)) }
	filter := cluster.AuditFilter{Type: value("type"), Deployment: value("deployment"), Revision: value("revision"), Actor: value("actor"), NewestFirst: true, Limit: maxAudit}
	// What is no duration yet, as somebody types it, leaves nothing out.
	if age, err := time.ParseDuration(value("since")); err == nil && age > 0 {
		filter.Since = d.clock().Add(-age)
	}
	if p.Status != nil {
		records, err := d.records(r, filter)
		if err != nil {
			d.failed(w, r, p, err)
			return
		}
		p.Data = auditPage{filter, value("since"), records, maxAudit}
	}
	d.show(w, r, "audit.html", p)
}

// entry is the proof of one entry of the audit log.
func (d *Dashboard) entry(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Audit entry " + r.PathValue("number"), Here: "/audit", Status: d.current()}
	if p.Status != nil {
		number, err := strconv.ParseUint(r.PathValue("number"), 10, 64)
		if err != nil {
			d.missing(w, r, p, "Entries of the audit log have numbers.")
			return
		}
		proof, err := d.source.ProveEntry(number)
		switch {
		case errors.Is(err, cluster.ErrNotFound):
			d.missing(w, r, p, "The audit log has no such entry.")
			return
		case err != nil:
			d.failed(w, r, p, err)
			return
		}
		p.Data = proof
	}
	d.show(w, r, "entry.html", p)
}
