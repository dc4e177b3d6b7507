package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// remove simulates a commit that removes a node. The leader then expels the node (see expel), which
// takes it out of the mesh and invalidates the addresses of its containers.
func (m *sim) remove(name string) {
	settings := m.view.Cluster.Nodes[name]
	settings.Availability = desired.NodeRemoved
	m.view.Cluster.Nodes[name] = settings
}

func (m *sim) expel(name string) {
	m.must(&cluster.RemoveNode{Name: name})
	for id, node := range m.containers {
		if node == name {
			delete(m.addresses, id)
		}
	}
}

// isRemoved reports whether cluster.yaml removes the node. The removal of all members has no effect.
func (w *world) isRemoved(node string) bool {
	listed := func(name string) bool { return w.view.Cluster.Nodes[name].Availability == desired.NodeRemoved }
	for name := range w.nodes {
		if !listed(name) {
			return listed(node)
		}
	}
	return false
}

// join adds a new or returning node.
func (m *sim) join(name string) { m.must(&cluster.UpdateNode{Node: readyNode(name)}) }

// powerOff takes a node down and ends its containers. The node comes back without them (see
// reboot).
func (m *sim) powerOff(name string) {
	m.node(name, cluster.NodeDown)
	for id, node := range m.containers {
		if node == name {
			delete(m.containers, id)
		}
	}
}

func (m *sim) reboot(name string) {
	m.node(name, cluster.NodeReady)
	for _, id := range m.byAge() {
		if r := m.replicas[id]; r.Node == name && !r.Phase.Final() {
			m.report(r, cluster.Failed, "the container is gone", 0)
		}
	}
}

// sweep simulates the cleanup of reachable agents. They remove the containers of final or unknown
// replicas, and report that no lost replica is left. It reports whether any agent had to send that
// report.
func (m *sim) sweep() (cleaned bool) {
	for id, name := range m.containers {
		r, n := m.replicas[id], m.nodes[name]
		if n != nil && n.State == cluster.NodeReady && (r == nil || r.Phase.Final() || r.Node != name) {
			delete(m.containers, id)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.mesh.nodes)) {
		if m.mesh.nodes[name].UncleanSince != 0 && m.nodes[name].State == cluster.NodeReady {
			m.must(meshReport(name, m.index))
			cleaned = true
		}
	}
	return cleaned
}

// perNode counts the active replicas on each node, as in "n1:3 n2:3".
func (m *sim) perNode(service string) string {
	count := map[string]int{}
	for _, r := range m.replicas {
		if !r.Phase.Final() && (service == "" || r.Service == service) {
			count[r.Node]++
		}
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(count)) {
		out = append(out, fmt.Sprintf("%s:%d", name, count[name]))
	}
	return strings.Join(out, " ")
}

// lost lists the replicas that a plan marks as lost, as in "web.1@n1".
func (m *sim) lost(r Result) string {
	if r.Plan == nil {
		return ""
	}
	var out []string
	for _, id := range r.Plan.Lose {
		l := m.replicas[id]
		out = append(out, fmt.Sprintf("%s.%d@%s", l.Service, l.Slot, l.Node))
	}
	return strings.Join(out, " ")
}

// TestNodeStates changes the state of n1, which runs slot 1 of three. It checks what happens to
// that slot, where a fourth replica is placed, and the reason of a service that only n1 may run.
func TestNodeStates(t *testing.T) {
	state := func(s cluster.NodeState) func(*sim) { return func(m *sim) { m.node("n1", s) } }
	also := func(all ...func(*sim)) func(*sim) {
		return func(m *sim) {
			for _, f := range all {
				f(m)
			}
		}
	}
	removed := func(m *sim) { m.remove("n1") }
	tests := []struct {
		name   string
		change func(*sim)
		kind   func(*desired.Service)
		lost   string
		placed string
		reason string // of a service that is constrained to n1
	}{
		{name: "Ready", change: func(*sim) {}, placed: "only.1@n1 web.4@n2"},
		{name: "NotReady", change: state(cluster.NodeNotReady), placed: "web.4@n2",
			reason: "cannot place a replica: 1 node is NotReady, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "Suspect", change: state(cluster.NodeSuspect), placed: "web.4@n2",
			reason: "cannot place a replica: 1 node is Suspect, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "Down", change: state(cluster.NodeDown), lost: "web.1@n1", placed: "web.1@n2 web.4@n3",
			reason: "cannot place a replica: 1 node is Down, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "Down with a volume", change: state(cluster.NodeDown), kind: volume("data"), placed: "",
			reason: "cannot place a replica: 1 node is Down, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "removed and Ready", change: removed, placed: "web.4@n2", // slot 1 moves afterwards, one replica at a time
			reason: "cannot place a replica: 1 node is removed, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "removed and Suspect", change: also(removed, state(cluster.NodeSuspect)), placed: "web.4@n2", // slot 1 is lost when n1 is expelled
			reason: "cannot place a replica: 1 node is removed, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "removed and NotReady", change: also(removed, state(cluster.NodeNotReady)), placed: "web.4@n2",
			reason: "cannot place a replica: 1 node is removed, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "removed and Down, with a volume", change: also(removed, state(cluster.NodeDown)), kind: volume("data"),
			lost: "web.1@n1", placed: "", reason: "cannot place a replica: 1 node is removed, 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "not a member", change: func(m *sim) { delete(m.nodes, "n1") }, lost: "web.1@n1", placed: "web.1@n2 web.4@n3",
			reason: "cannot place a replica: 2 nodes are excluded by the constraint node.hostname==n1"},
		{name: "not a member, with a volume", change: func(m *sim) { delete(m.nodes, "n1") }, kind: volume("data"),
			lost: "web.1@n1", placed: "", reason: "cannot place a replica: 2 nodes are excluded by the constraint node.hostname==n1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			kinds := []func(*desired.Service){}
			if tt.kind != nil {
				kinds = append(kinds, tt.kind)
			}
			m.accept("shop", svc("web", "v1", 3, kinds...))
			m.settled(t)
			tt.change(m)
			m.accept("shop", svc("web", "v1", 4, kinds...), svc("only", "v1", 1, constraint("node.hostname", true, "n1")))
			in := m.input()
			r := Compute(in)
			if got := m.lost(r); got != tt.lost {
				t.Errorf("lost %q, want %q", got, tt.lost)
			}
			got := strings.Fields(placed(r))
			slices.Sort(got)
			want := strings.Fields(tt.placed)
			slices.Sort(want)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("placed (-want +got):\n%s", diff)
			}
			if len(r.Plan.Stop) > 0 {
				t.Errorf("stopped: %s", r)
			}
			if err := m.apply(r.Plan); err != nil {
				t.Fatal(err)
			}
			if got := m.services["shop/only"].Reason; got != tt.reason {
				t.Errorf("reason %q\n  want   %q", got, tt.reason)
			}
		})
	}
}

// TestLossIsVoidWhenTheNodeReturns checks that a plan is rejected if the node of its lost replicas
// has returned, or if the node of their replacements has gone down.
func TestLossIsVoidWhenTheNodeReturns(t *testing.T) {
	changes := map[string]func(m *sim){
		"the node comes back":           func(m *sim) { m.node("n1", cluster.NodeReady) },
		"the new node goes down":        func(m *sim) { m.node("n2", cluster.NodeDown) },
		"the replica reports a failure": func(m *sim) { m.report(m.get(t, "shop", "web", 1), cluster.Failed, "", 1) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("web", "v1", 1))
			m.settled(t)
			m.node("n1", cluster.NodeDown)
			plan := Compute(m.input()).Plan
			if len(plan.Lose) != 1 || len(plan.Create) != 1 {
				t.Fatalf("the replica was not lost and replaced in one plan: %+v", plan)
			}
			change(m)
			if err := m.apply(plan); err == nil {
				t.Error("the plan was applied")
			}
		})
	}
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	was := *m.nodes["n1"]
	delete(m.nodes, "n1")
	plan := Compute(m.input()).Plan
	m.nodes["n1"] = &was
	if err := m.apply(plan); err == nil {
		t.Error("a plan that expects the node to be absent was applied although it exists")
	}
}

// TestDependsOnTheNodeThatServes checks that an old replica is stopped only while its replacement's
// node is reachable.
func TestDependsOnTheNodeThatServes(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.label("n1", "ssd", "true")
	onSSD := constraint("node.labels.ssd", true, "true")
	m.accept("shop", svc("web", "v1", 1, onSSD))
	m.settled(t)
	m.label("n1", "ssd", "false")
	m.label("n2", "ssd", "true")
	m.plan()
	m.report(m.get(t, "shop", "web", 1), cluster.Healthy, "", 0)

	plan := Compute(m.input()).Plan
	if len(plan.Stop) != 1 {
		t.Fatalf("the old replica was not stopped: %+v", plan)
	}
	m.node("n2", cluster.NodeSuspect)
	if err := m.apply(plan); err == nil {
		t.Error("the old replica was stopped although its replacement is on a Suspect node")
	}
	if r := m.plan(); r.Plan == nil || len(r.Plan.Stop) > 0 {
		t.Errorf("planned %s", r)
	}
	if got, want := m.services["shop/web"].Reason, "slot 1 is waiting for node n2, which is Suspect"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if r := m.get(t, "shop", "web", 1); len(m.replicas) != 1 || r.Node != "n2" || m.services["shop/web"].Reason != "" {
		t.Errorf("%d replicas, %+v", len(m.replicas), r)
	}
}

// TestLostIsNoFailure checks that a lost replica is replaced regardless of the restart policy, and
// does not count as an attempt.
func TestLostIsNoFailure(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("job", "v1", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartNone})))
	m.settled(t)
	m.fate["v1-job"] = hangs
	m.node("n1", cluster.NodeDown)
	r := m.plan()
	if got := placed(r); got != "job.1@n2" || r.Plan.Create[0].Attempt != 0 {
		t.Fatalf("placed %q: %s", got, r)
	}

	m.accept("shop", svc("job", "v1", 1, noCheck))
	m.node("n1", cluster.NodeReady)
	for range 2 { // two failures, then a loss in the middle of the third start
		m.report(m.get(t, "shop", "job", 1), cluster.Failed, "killed", 137)
		m.now = m.now.Add(time.Minute)
		m.plan()
	}
	last := *m.get(t, "shop", "job", 1)
	m.node(last.Node, cluster.NodeDown)
	m.plan()
	if r := m.get(t, "shop", "job", 1); r.Serial != last.Serial+1 || r.Attempt != last.Attempt || r.Attempt == 0 {
		t.Errorf("%+v follows %+v", r, last)
	}
}

// TestLostStaysUntilReplaced checks that the record of a lost replica is kept until its slot serves
// again.
func TestLostStaysUntilReplaced(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	old := m.get(t, "shop", "web", 1)
	m.node("n1", cluster.NodeDown)
	m.plan()
	m.plan()
	if m.replicas[old.ID] == nil || old.Phase != cluster.Lost {
		t.Fatal("the lost replica's record was removed before its replacement served")
	}
	m.report(m.get(t, "shop", "web", 1), cluster.Healthy, "", 0)
	m.plan()
	if m.replicas[old.ID] != nil {
		t.Error("the lost replica's record was never removed")
	}
}

// TestRetiredOnDownNode checks that the replicas of a removed service on a Down node are marked
// lost and deleted, even if they have a volume.
func TestRetiredOnDownNode(t *testing.T) {
	t.Run("deployment", func(t *testing.T) {
		m := newSim(t, "n1", "n2", "n3")
		m.accept("shop", svc("web", "v1", 3), svc("db", "v1", 3, volume("data")))
		m.settled(t)
		m.node("n2", cluster.NodeDown)
		m.plan()
		delete(m.view.Deployments, "shop")
		m.settled(t)
		if len(m.replicas)+len(m.services)+len(m.statuses) > 0 {
			t.Errorf("left: %v %v %v", m.replicas, m.services, m.statuses)
		}
	})
	t.Run("service", func(t *testing.T) {
		m := newSim(t, "n1", "n2", "n3")
		m.accept("shop", svc("web", "v1", 1), svc("db", "v1", 3, volume("data")))
		m.settled(t)
		m.node("n2", cluster.NodeDown)
		rev := m.accept("shop", svc("web", "v1", 1))
		m.settled(t)
		if m.services["shop/db"] != nil || m.statuses["shop"].Converged != rev {
			t.Errorf("db still exists or blocks the other services: %v", m.services)
		}
	})
	t.Run("slot", func(t *testing.T) {
		m := newSim(t, "n1", "n2", "n3")
		m.accept("shop", svc("db", "v1", 3, volume("data")))
		m.settled(t)
		m.node("n2", cluster.NodeDown)
		rev := m.accept("shop", svc("db", "v1", 2, volume("data")))
		m.settled(t)
		if got := m.perNode("db"); got != "n1:1 n3:1" || m.statuses["shop"].Converged != rev {
			t.Errorf("scaled down to %s, %+v", got, m.services["shop/db"])
		}
	})
}

// TestGlobalFollowsNodes checks that a global service has one replica on each available node, and
// waits for an unavailable node only if it has data there.
func TestGlobalFollowsNodes(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("log", "v1", 0, global))
	m.accept("metrics", svc("store", "v1", 0, global, volume("data")))
	m.settled(t)
	m.node("n2", cluster.NodeDown)
	m.settled(t)
	if got := m.perNode("log"); got != "n1:1 n3:1" {
		t.Errorf("log runs on %s", got)
	}
	if got, want := undated(m.services["metrics/store"].Reason), "volume jaco_metrics_data is on node n2, which is down"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	for _, h := range Health(m.input()) {
		if want := map[string]status.HealthAxis{"shop": status.HealthHealthy, "metrics": status.HealthDegraded}[h.Deployment]; h.State != want {
			t.Errorf("%s is %s: %s", h.Deployment, h.State, h.Reason)
		}
	}
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if got := m.perNode(""); got != "n1:2 n2:2 n3:2" {
		t.Errorf("after the node returned: %s", got)
	}
	m.remove("n3")
	m.settled(t)
	if got := m.perNode(""); got != "n1:2 n2:2" {
		t.Errorf("after a removal: %s", got)
	}
}
