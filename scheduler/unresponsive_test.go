package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestVolumeOfUnstartedReplica checks that a slot is not pinned to a node on which its replica
// never started, because there is no data.
func TestVolumeOfUnstartedReplica(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.plan()
	m.report(m.get(t, "shop", "db", 1), cluster.Rejected, "no such spec is accepted", 0)
	m.node("n1", cluster.NodeDown)
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n2 v1-db"}, m.shown()); diff != "" {
		t.Errorf("(-want +got), %+v:\n%s", m.services["shop/db"], diff)
	}
}

// TestVolumeOfStoppingReplica loses a replica with a volume while it is being stopped. Its slot
// must still wait for the node.
func TestVolumeOfStoppingReplica(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.accept("shop", svc("db", "v2", 1, volume("data")))
	m.plan()
	m.node("n1", cluster.NodeDown)
	if r := m.plan(); m.lost(r) != "db.1@n1" || placed(r) != "" {
		t.Errorf("planned %s", r)
	}
	m.settled(t)
	if got, want := undated(m.services["shop/db"].Reason), "volume jaco_shop_data is on node n1, which is down"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	m.node("n1", cluster.NodeReady)
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n1 v2-db"}, m.shown()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestSurplusVolumeIsLostAtOnce checks that a surplus replica on a Down node is marked lost instead
// of being stopped.
func TestSurplusVolumeIsLostAtOnce(t *testing.T) {
	m := database(t, 3)
	m.node("n2", cluster.NodeDown)
	m.plan()
	m.accept("shop", svc("db", "v1", 2, volume("data")))
	if r := m.plan(); m.lost(r) != "db.2@n2" || len(r.Plan.Stop) > 0 {
		t.Errorf("planned %s", r)
	}
}

// TestUncompiledIsNotLost checks that a deployment without a compiled revision is left unchanged
// even on a Down node, because its desired state is unknown.
func TestUncompiledIsNotLost(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.view.Deployments["shop"].Desired = nil
	m.node("n1", cluster.NodeDown)
	if r := m.plan(); r.Plan != nil {
		t.Errorf("planned %s", r)
	}
	if h := Health(m.input())[0]; h.Reason != "web: the deployment has no valid revision; fix its files and push again" {
		t.Errorf("health %+v", h)
	}
}

// TestSurplusOnUnresponsiveNode checks that a surplus slot that is stopping on an unresponsive node
// is not mistaken for one that was stopped for an update.
func TestSurplusOnUnresponsiveNode(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3, stopFirst))
	m.settled(t)
	m.report(m.get(t, "shop", "web", 1), cluster.Unhealthy, "", 0)
	m.node("n1", cluster.NodeNotReady)
	rev := m.accept("shop", svc("web", "v1", 2, stopFirst))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 2, stopFirst))
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n1 v1-web", "2 n2 v2-web", "3 n3 v2-web"}, m.shown()); diff != "" {
		t.Errorf("(-want +got), %s, %+v:\n%s", rev, m.services["shop/web"], diff)
	}
}

// TestSurgeWithUnresponsiveNode checks that no further replacement starts while one waits for an
// unresponsive node, because that would exceed the surge.
func TestSurgeWithUnresponsiveNode(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 2, constraint("node.hostname", true, "n3")))
	m.plan()
	m.report(m.get(t, "shop", "web", 1), cluster.Healthy, "", 0)
	m.node("n3", cluster.NodeNotReady)
	m.view.Deployments["shop"].Desired.Services[0].Placement.Constraints = nil
	if r := m.plan(); placed(r) != "" || len(r.Plan.Stop) > 0 {
		t.Errorf("planned %s", r)
	}
	if got, want := m.services["shop/web"].Reason, "slot 1 is waiting for node n3, which is NotReady"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
}

// TestDownIsNotUp checks that a replica on a Down node satisfies neither a dependency nor
// convergence, regardless of its last report.
func TestDownIsNotUp(t *testing.T) {
	m := newSim(t, "n1", "n2")
	db := svc("db", "v1", 1, volume("data"))
	m.accept("shop", db)
	m.settled(t)
	m.node("n1", cluster.NodeDown)
	m.settled(t)
	rev := m.accept("shop", db)
	m.settled(t)
	if m.statuses["shop"].Converged == rev {
		t.Error("converged with a replica on a node that is down")
	}
	m.accept("shop", db, svc("web", "v1", 1, needs("db", desired.Healthy)))
	m.settled(t)
	if got, want := m.services["shop/web"].Reason, "waiting for dependency db to be healthy"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
}

// TestLimitAndLoss checks that a deployment's status is not dropped while Input.MaxCreates delays
// marking its replicas as lost.
func TestLimitAndLoss(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.node("n1", cluster.NodeDown)
	delete(m.view.Deployments, "shop")
	m.accept("aaa", svc("web", "v1", 2))
	in := m.input()
	in.MaxCreates = 1
	r := Compute(in)
	if !r.More || len(r.Plan.Lose)+len(r.Plan.DropDeployments) > 0 {
		t.Errorf("planned %s, drops %v", r, r.Plan.DropDeployments)
	}
}

// TestHealthDuringPause checks the health that the leader reports during a mass-loss pause.
func TestHealthDuringPause(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.node("n1", cluster.NodeDown)
	m.node("n2", cluster.NodeDown)
	m.pause = m.now.Add(time.Minute)
	m.plan()
	if h := Health(m.input())[0]; h.State != status.HealthMissing || !strings.HasPrefix(h.Reason, "web: 2 of 2 nodes are down, which may be a network fault; waiting until ") {
		t.Errorf("health %+v", h)
	}
}

// TestRemovalIsReportedFirst checks that a node's removal is reported in preference to a missing
// label.
func TestRemovalIsReportedFirst(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.remove("n1")
	m.accept("shop", svc("web", "v1", 1, constraint("node.labels.ssd", true, "true")))
	m.plan()
	if got, want := m.services["shop/web"].Reason, "1 node is removed"; !strings.Contains(got, want) {
		t.Errorf("reason %q, want %q", got, want)
	}
}
