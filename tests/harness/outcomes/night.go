package outcomes

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/scheduler"
)

// standings lists the states in which an outage can begin, with their health and the kind of their fault.
var standings = []struct {
	name   string
	reach  func(*World)
	health status.HealthAxis
	fault  status.FaultKind
}{
	{"healthy", func(*World) {}, healthy, ""},
	{"rolling out", func(w *World) { w.accept("db:1", "db:2", "web:1", "web:9") }, progressing, ""},
	{"the database is unhealthy", reportPhase("db", cluster.Unhealthy), degraded, status.FaultReplicas},
	{"a domain waits for DNS", awaitCertificate(time.Hour), degraded, status.FaultCertificate},
	{"an ingress lacks its port", losePort, degraded, status.FaultRoutes},
	{"failed", func(w *World) { w.push("web:1", "web:crash") }, degraded, status.FaultRelease},
	{"paused", pause, degraded, status.FaultRelease},
	{"held for data", func(w *World) { w.push("data:", "files:") }, degraded, status.FaultRelease},
	{"withdrawn", (*World).withdraw, healthy, ""},
}

// Outage is one way in which the clients of the service web are not served.
type Outage struct {
	name string
	// requests is the sample of each SampleInterval.
	requests   traffic.Counts
	begin, end func(*World)
	// Evidence is a text that the alarm must contain.
	Evidence string
	// Within is the time until the alarm.
	Within time.Duration
}

var served = traffic.Counts{Requests: 6, Successes: 6}

var outages = []Outage{
	{name: "errors", requests: traffic.Counts{Requests: 6, Errors: 6}, Evidence: "status 500", Within: 45 * time.Second},
	{
		name: "a hang", requests: traffic.Counts{Requests: 6, Unanswered: 6},
		Evidence: "without a response", Within: 45 * time.Second,
	},
	{
		name: "a third fail", requests: traffic.Counts{Requests: 6, Errors: 2, Successes: 4},
		Evidence: "status 500", Within: 3 * time.Minute,
	},
	{name: "only 404", requests: traffic.Counts{Requests: 6, NotFound: 6}, Evidence: "status 404",
		Within: 3 * time.Minute},
	{
		name: "unhealthy without visitors", begin: reportPhase("web", cluster.Unhealthy),
		end:      reportPhase("web", cluster.Healthy),
		Evidence: "clients get errors", Within: 45 * time.Second,
	},
	{
		name: "a slow restart", requests: traffic.Counts{Unavailable: 6}, begin: crashWeb, end: (*World).settle,
		Evidence: "clients get errors", Within: 45 * time.Second,
	},
	{
		name: "a dead node", begin: setNodeState(cluster.NodeDown), end: setNodeState(cluster.NodeReady),
		Evidence: "clients get errors", Within: 45 * time.Second,
	},
}

// reportPhase returns a function that reports a phase for the live replicas of a service.
func reportPhase(service string, phase cluster.Phase) func(*World) {
	return func(w *World) {
		for _, r := range w.state.Read().Replicas() {
			if r.Service == service && r.Phase.Live() && !r.Stop {
				report := cluster.ReplicaReport{ID: r.ID, Phase: phase}
				if phase == cluster.Failed {
					report.ExitCode = 1
				}
				w.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
			}
		}
	}
}

// crashWeb ends the replica of web. The scheduler creates its replacement, which does not start yet.
func crashWeb(w *World) {
	w.now = w.now.Add(time.Minute) // so that the crash fails no rollout
	reportPhase("web", cluster.Failed)(w)
	for range 10 {
		if plan := scheduler.Compute(scheduler.InputOf(w.state.Read(), w.view, w.now)).Plan; plan != nil {
			w.apply(plan)
		}
		w.now = w.now.Add(time.Second)
	}
}

func setNodeState(state cluster.NodeState) func(*World) {
	return func(w *World) { w.apply(&cluster.UpdateNode{Node: node("n1", state)}) }
}

// Night is a World whose leader counts requests and records outages, in the order in which jacod does that.
type Night struct {
	*World
	Outage Outage
	// Standing is the kind of the fault that was there before the outage, or "".
	Standing status.FaultKind

	monitor  traffic.Monitor
	requests traffic.Counts
}

// RunNights calls check for each pair of a state and an outage. The outage has not begun yet.
func RunNights(t *testing.T, check func(t *testing.T, n *Night)) {
	t.Helper()
	for _, standing := range standings {
		for _, outage := range outages {
			t.Run(standing.name+"/"+outage.name, func(t *testing.T) {
				n := &Night{World: newWorld(t), Outage: outage, Standing: standing.fault, requests: served}
				for range 40 {
					n.Tick()
				}
				n.requests = traffic.Counts{}
				n.push("web:1", "web:9")
				standing.reach(n.World)
				if d := n.Status().Deployments[0]; d.Health != standing.health {
					t.Fatalf("before the outage, the deployment is %s: %s", d.Health, d.Reason)
				}
				check(t, n)
			})
		}
	}
}

// Begin begins the outage.
func (n *Night) Begin() {
	n.requests = n.Outage.requests
	if n.Outage.begin != nil {
		n.Outage.begin(n.World)
	}
}

// End ends the outage.
func (n *Night) End() {
	n.requests = served
	if n.Outage.end != nil {
		n.Outage.end(n.World)
	}
}

// Elect replaces the leader, which loses its memory.
func (n *Night) Elect() {
	n.monitor = traffic.Monitor{}
	n.monitor.Inherit(cluster.ServingFaults(n.state.Read()), n.now)
}

// Tick lets traffic.SampleInterval pass, and returns the new time.
func (n *Night) Tick() time.Time {
	n.now = n.now.Add(traffic.SampleInterval)
	snapshot := n.state.Read()
	sample := traffic.ServiceSample{Deployment: Deployment, Service: "web", Counts: n.requests}
	sample.Failures = traffic.Failures{
		Statuses: map[int]int64{500: n.requests.Errors},
		Paths:    map[string]int64{"/private": n.requests.Failures()},
	}
	n.monitor.Record("n1", traffic.Sample{sample}, snapshot, n.view, n.now)
	n.monitor.SetMissing(diagnosis.AssessRoutes(n.Input()).Missing, n.now)
	if changes := n.monitor.FaultChanges(snapshot, cluster.ServingFaults(snapshot), n.now); !changes.IsEmpty() {
		n.apply(changes)
	}
	n.traffic = n.monitor.Summaries(snapshot, n.now)
	return n.now
}
