package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// shown lists the active replicas, as in "2 n2 v1-web".
func (m *sim) shown() (out []string) {
	for _, id := range m.byAge() {
		if r := m.replicas[id]; !r.Phase.Final() {
			out = append(out, fmt.Sprintf("%d %s %s", r.Slot, r.Node, r.SpecHash))
		}
	}
	return out
}

// TestScaleDownKeepsReachableReplicas checks that scaling down removes the slot on an unresponsive
// node, regardless of its replica's last report.
func TestScaleDownKeepsReachableReplicas(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.node("n2", cluster.NodeSuspect)
	m.accept("shop", svc("web", "v1", 2))
	r := m.plan()
	if len(r.Plan.Stop) != 1 || m.replicas[r.Plan.Stop[0]].Slot != 2 {
		t.Errorf("planned %s", r)
	}
}

// TestShrinksBeforeItRolls checks that surplus slots stop before an update starts. A slot that
// stopped for the update at the same time would be indistinguishable from them.
func TestShrinksBeforeItRolls(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3, stopFirst))
	m.settled(t)
	m.fate["v1-web"] = turnsUnhealthy
	m.report(m.get(t, "shop", "web", 1), cluster.Unhealthy, "", 0)
	m.accept("shop", svc("web", "v2", 2, stopFirst))
	r := m.plan()
	if len(r.Plan.Stop) != 1 || m.replicas[r.Plan.Stop[0]].Slot != 1 {
		t.Errorf("planned %s", r)
	}
	m.settled(t)
	if diff := cmp.Diff([]string{"2 n2 v2-web", "3 n3 v2-web"}, m.shown()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestMoveIgnoresUnhealthyReplica checks that a replica that was already unhealthy does not block a
// move off another node.
func TestMoveIgnoresUnhealthyReplica(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	ill := m.get(t, "shop", "web", 1)
	m.fate[ill.ID] = turnsUnhealthy
	m.report(ill, cluster.Unhealthy, "", 0)
	m.now = m.now.Add(time.Minute)
	m.remove("n2")
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n1 v1-web", "2 n3 v1-web"}, m.shown()); diff != "" {
		t.Errorf("(-want +got), %+v:\n%s", m.services["shop/web"], diff)
	}
}

// TestVolumeOutlivesOtherRecords checks that a volume's location is remembered while a spec without
// that volume runs elsewhere, as happens after a paused rollout.
func TestVolumeOutlivesOtherRecords(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1))
	m.settled(t)
	m.fate["v2-db"] = exitsAfterStart
	m.accept("shop", svc("db", "v2", 1, volume("data"), updates(func(u *desired.Update) { u.FailureAction = desired.Pause })))
	m.settled(t)
	if got := m.services["shop/db"].Rollout.State; got != cluster.RolloutPaused {
		t.Fatalf("rollout %q", got)
	}
	m.node("n1", cluster.NodeDown)
	m.settled(t)
	m.node("n1", cluster.NodeReady)
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n2 v1-db"}, m.shown()); diff != "" {
		t.Fatalf("(-want +got):\n%s", diff)
	}
	m.accept("shop", svc("db", "v3", 1, volume("data")))
	m.settled(t)
	if diff := cmp.Diff([]string{"1 n1 v3-db"}, m.shown()); diff != "" {
		t.Errorf("(-want +got), %+v:\n%s", m.services["shop/db"], diff)
	}
}

// TestReturnOfRetired adds a deployment again with another spec while its old replicas are still
// stopping. The new spec must go through a monitored rollout.
func TestReturnOfRetired(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	delete(m.view.Deployments, "shop")
	m.plan()
	m.accept("shop", svc("web", "v2", 1, updates(func(u *desired.Update) { u.FailureAction = desired.Pause })))
	m.plan()
	if got := m.services["shop/web"].Rollout.State; got != cluster.RolloutProgressing {
		t.Errorf("rollout %q", got)
	}
}

// TestGlobalRollsWhileItShrinks checks that the update of a global service does not wait for
// surplus slots, because its slots are identified by node.
func TestGlobalRollsWhileItShrinks(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("log", "v1", 0, global, stopFirst))
	m.settled(t)
	m.remove("n1")
	m.accept("shop", svc("log", "v2", 0, global, stopFirst))
	if r := m.plan(); len(r.Plan.Stop) != 2 {
		t.Errorf("planned %s", r)
	}
}

// TestCommitDuringRollout checks that a commit from before a rollout was paused does not resume it.
func TestCommitDuringRollout(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.fate["v2-web"] = crashes
	m.accept("shop", svc("web", "v2", 1, pausesOnFailure))
	m.plan()
	m.accept("shop", svc("web", "v2", 1, pausesOnFailure), svc("other", "v1", 1))
	m.settled(t)
	if s := m.services["shop/web"]; s.Rollout.State != cluster.RolloutPaused || s.NextSerial != 2+maxStarts {
		t.Errorf("%+v", s)
	}
}
