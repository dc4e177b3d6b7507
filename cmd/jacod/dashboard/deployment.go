package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/status"
)

// deploymentPage is the data of deployment.html.
type deploymentPage struct {
	*status.Deployment
	Selection    selection
	Services     []serviceView
	Actions      []status.Action
	Unmeasured   []string // nodes that run replicas but reported no usage
	Routes       []status.Route
	Volumes      []status.Volume
	Jobs         []status.Job
	Backups      []status.Backup
	Unprotected  []status.Unprotected
	Pending      []pendingCard
	Waiting      []waitingCard
	Cards        []problemCard
	Repository   string // the clone URL, for links to the forge
	History      *history.Page
	Records      []cluster.AuditRecord // newest first
	Lines        []LogLine             // most recent log lines; nil without a login
	LinesProblem string                // why Lines may be incomplete, or ""
}

// serviceView is one service on a deployment's page. Shown, More and Charts are set only if Open is
// true.
type serviceView struct {
	*status.Service
	Load   load
	Logs   string // URL of the service's log
	Open   bool
	Shown  []replicaView // unhealthy replicas first
	More   int           // number of replicas omitted from Shown
	Charts []chart
}

// replicaView is one replica in the details of a service.
type replicaView struct {
	*status.Replica
	Load load
}

const (
	maxRecords       = 10 // audit records on a deployment's page
	maxLines         = 12 // log lines on a deployment's page
	maxReplicas      = 50 // replicas shown per service by default
	revisionsPerPage = 10
	// historyTimeout is how long a page works on revisions. A later refresh continues the work.
	historyTimeout = 2 * time.Second
)

func (d *Dashboard) serveDeployment(w http.ResponseWriter, r *http.Request) {
	st := d.statusFor(r)
	name := d.names().Deployment(r.PathValue("name"))
	p := page{Title: d.names().DisplayName(name), Menu: "/", Status: st, RefreshSeconds: 10}
	if st == nil {
		d.renderPage(w, r, "deployment.html", p)
		return
	}
	i := slices.IndexFunc(st.Deployments, func(s status.Deployment) bool { return s.Name == name })
	if i < 0 {
		d.renderNotFound(w, r, p, "There is no deployment named "+p.Title+".")
		return
	}
	one := &deploymentPage{Deployment: &st.Deployments[i], Selection: parseSelection(&st.Deployments[i], r.URL.Query()), Repository: st.Sync.Repo}
	ctx, cancel := context.WithTimeout(r.Context(), historyTimeout)
	defer cancel()
	one.History = d.source.Revisions(ctx, history.Query{Deployment: name, Offset: (one.Selection.Page - 1) * revisionsPerPage, Limit: revisionsPerPage})
	one.History = restrictHistory(d.readerFor(r), one.History)
	one.addServices(cmp.Or(d.usage(r.Context(), name), &status.Usage{}), d.clock())
	one.Actions = viewerOf(r).visibleActions(one.Deployment.Actions)
	one.Routes = filterSlice(st.Routes, func(v *status.Route) bool { return v.Deployment == name })
	one.Volumes = filterSlice(st.Volumes, func(v *status.Volume) bool { return v.Deployment == name })
	one.Jobs = filterSlice(st.Jobs, func(v *status.Job) bool { return v.Deployment == name })
	one.Backups = filterSlice(st.Backups, func(v *status.Backup) bool { return v.Deployment == name })
	one.Unprotected = filterSlice(st.Unprotected, func(v *status.Unprotected) bool { return v.Deployment == name })
	one.Pending = d.pendingCards(r.Context(), st, filterSlice(st.Sync.Pending, func(v *status.Pending) bool { return v.Deployment == name }))
	one.Waiting = filterSlice(waitingCards(st, viewerOf(r)), func(v *waitingCard) bool { return v.Deployment == name })
	one.Cards = deploymentCards(one.Deployment, one.Explain())
	d.addFailedLines(r, one.Cards, maxLines)
	var err error
	if viewerOf(r).mayReadLogs() {
		ctx, cancel := context.WithTimeout(r.Context(), remoteDataTimeout)
		defer cancel()
		if one.Lines, err = d.logLines(ctx, logFilter{Deployment: name}, maxLines); err != nil && ctx.Err() != nil {
			one.LinesProblem = "Some nodes have not responded yet."
		}
	}
	if one.Records, _, err = d.auditRecords(r, cluster.AuditFilter{Deployment: name, NewestFirst: true, Hide: cluster.RoutineTypes()}, maxRecords); err != nil {
		d.renderError(w, r, p, err)
		return
	}
	p.Data = one
	d.renderPage(w, r, "deployment.html", p)
}

// restrictHistory removes the names of hidden deployments from a page of revisions.
func restrictHistory(reader status.Reader, all *history.Page) *history.Page {
	shown := *all
	shown.Revisions = slices.Clone(all.Revisions)
	for i := range shown.Revisions {
		r := &shown.Revisions[i]
		r.Reason, r.NoReturn = reader.Text(r.Reason), reader.Text(r.NoReturn)
	}
	return &shown
}

// addServices sets the fields Services and Unmeasured. The field History must be set.
func (p *deploymentPage) addServices(usage *status.Usage, now time.Time) {
	samples := make(map[string]*status.ReplicaUsage, len(usage.Replicas))
	for i := range usage.Replicas {
		samples[usage.Replicas[i].Replica] = &usage.Replicas[i]
	}
	period := newWindow(p.Selection.Range, now)
	marks := period.marks(p.History.Deploys)
	nodes := map[string]bool{}
	for i := range p.Deployment.Services {
		s := &p.Deployment.Services[i]
		logs := url.URL{Path: "/deployments/" + p.Name + "/logs", RawQuery: url.Values{"service": {s.Name}}.Encode()}
		v := serviceView{Service: s, Load: currentLoad(s, s.Replicas, samples, now), Logs: logs.String(), Open: slices.Contains(p.Selection.Open, s.Name)}
		if v.Open {
			v.addReplicas(samples, now, p.Selection.AllReplicas)
			v.Charts = serviceCharts(usage, s, period, marks)
		}
		for k := range s.Replicas {
			nodes[s.Replicas[k].Node] = true
		}
		p.Services = append(p.Services, v)
	}
	p.Unmeasured = filterSlice(usage.Missing, func(node *string) bool { return nodes[*node] })
}

// addReplicas lists the service's replicas, with the unhealthy replicas first. It lists at most
// maxReplicas, unless the parameter all is true.
func (v *serviceView) addReplicas(samples map[string]*status.ReplicaUsage, now time.Time, all bool) {
	for i := range v.Replicas {
		v.Shown = append(v.Shown, replicaView{&v.Replicas[i], currentLoad(v.Service, v.Replicas[i:i+1], samples, now)})
	}
	slices.SortStableFunc(v.Shown, func(a, b replicaView) int {
		return rank(tone(string(b.Phase))) - rank(tone(string(a.Phase)))
	})
	if len(v.Shown) > maxReplicas && !all {
		v.Shown, v.More = v.Shown[:maxReplicas], len(v.Shown)-maxReplicas
	}
}

// AsList returns a list that holds only this service, for newBar.
func (v *serviceView) AsList() []status.Service { return []status.Service{*v.Service} }

// RollingOut reports whether the service has an unfinished rollout.
func (v *serviceView) RollingOut() bool {
	return v.Rollout == cluster.RolloutProgressing || v.Rollout == cluster.RolloutPaused
}

// IsTriggeredJob reports whether a service is a job that has replicas only during its runs.
func (p *deploymentPage) IsTriggeredJob(s *status.Service) bool {
	return s.Desired == 0 && slices.ContainsFunc(p.Jobs, func(j status.Job) bool { return j.Job == s.Name })
}

// LastPage returns the number of pages in the history.
func (p *deploymentPage) LastPage() int {
	return (p.History.Total + revisionsPerPage - 1) / revisionsPerPage
}

// Newer returns the URL of the previous page of the history.
func (p *deploymentPage) Newer() string {
	return p.Selection.withPage(min(p.Selection.Page-1, p.LastPage()))
}

// Older returns the URL of the next page of the history.
func (p *deploymentPage) Older() string { return p.Selection.withPage(p.Selection.Page + 1) }

// filterSlice returns the elements of a slice that satisfy the predicate.
func filterSlice[T any](all []T, wanted func(*T) bool) (out []T) {
	for i := range all {
		if wanted(&all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}
