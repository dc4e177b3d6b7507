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

// deploymentPage is the data of deployment.html.
type deploymentPage struct {
	*cluster.DeploymentState
	Services  []serviceView
	Routes    []cluster.RouteStatus
	Volumes   []cluster.VolumeStatus
	Jobs      []cluster.JobStatus
	Backups   []cluster.BackupStatus
	Pending   []cluster.PendingStatus
	Revisions []cluster.DeploymentRevision
	Records   []cluster.AuditRecord // newest first
	Lines     []LogLine             // most recent log lines; nil without a login
	LinesOf   string                // why Lines may be incomplete, or ""
}

// serviceView is one service on a deployment's page.
type serviceView struct {
	*cluster.ServiceStatus
	Shown []cluster.ReplicaStatus // unhealthy replicas first
	More  int                     // number of replicas omitted from Shown
	Usage []chart                 // covers the last day
}

const (
	maxRecords = 15  // audit records on a deployment's page
	maxLines   = 12  // log lines on a deployment's page
	maxLog     = 300 // log lines on the log page
	// searchedLines is how many recent log lines of each replica a search covers.
	searchedLines = 5000
	// maxWait is how long the log page waits for other nodes.
	maxWait     = 5 * time.Second
	maxAudit    = 200 // records on the audit page
	maxReplicas = 50  // replicas shown per service by default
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

// logPage is the data of logs.html.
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

// viewOf sorts a service's replicas with the unhealthy ones first. Unless all is set, it keeps at
// most maxReplicas.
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

// only returns the elements of all for which wanted is true.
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

// revision serves the page that traces a commit from its approval to the nodes.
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

// nodesPage is the data of nodes.html.
type nodesPage struct {
	Nodes []cluster.NodeStatus
	// Mesh is the connection matrix, with one row per node in the order of Nodes. It is nil if
	// there is only one node or more than maxMesh.
	Mesh []meshRow
	// Broken lists the connections that report a problem.
	Broken []link
}

type meshRow struct {
	From  string
	Links []link
}

// link is the connection between two nodes, as reported by From.
type link struct {
	From, To string
	Self     bool
	*cluster.PeerStatus
}

// maxMesh is the largest number of nodes for which the connection matrix is shown.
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

// auditPage is the data of audit.html.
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
	// Ignore an invalid duration, because the user may still be typing it.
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

// entry serves the page with the proof of one audit entry.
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
