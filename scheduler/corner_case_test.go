package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestStartFirstOnFullNodes updates a service whose nodes are all at max_replicas_per_node. Two
// replicas in one slot must count as one.
func TestStartFirstOnFullNodes(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2, maxPerNode(1)))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v2", 2, maxPerNode(1)))
	m.settled(t)
	if m.statuses["shop"].Converged != rev {
		t.Errorf("reason %q", m.services["shop/web"].Reason)
	}
}

// TestStopFirstCountsServingReplicas checks that no serving replica is stopped while another
// replica is unavailable and cannot be replaced.
func TestStopFirstCountsServingReplicas(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3, stopFirst))
	m.settled(t)
	m.report(m.get(t, "shop", "web", 2), cluster.Unhealthy, "", 0)
	m.node("n2", cluster.NodeNotReady)
	m.accept("shop", svc("web", "v2", 3, stopFirst))
	if r := m.plan(); len(r.Plan.Stop) > 0 {
		t.Errorf("one of the two serving replicas was stopped: %s", r)
	}
	m.node("n2", cluster.NodeReady)
	r := m.plan()
	if len(r.Plan.Stop) != 1 || r.Plan.Stop[0] != m.get(t, "shop", "web", 2).ID {
		t.Errorf("the unhealthy replica was not updated first: %s", r)
	}
}

// TestUnhealthySlotUpdatesFirst checks that a rollout starts with the unhealthy slot.
func TestUnhealthySlotUpdatesFirst(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.report(m.get(t, "shop", "web", 3), cluster.Unhealthy, "", 0)
	m.accept("shop", svc("web", "v2", 3))
	if got := placed(m.plan()); got != "web.3@n3" {
		t.Errorf("placed %q", got)
	}
}

// TestStopDependsOnOtherReplicas checks that a plan that stops a replica is rejected if another
// replica has changed.
func TestStopDependsOnOtherReplicas(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3, stopFirst))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 3, stopFirst))
	plan := Compute(m.input()).Plan
	m.report(m.get(t, "shop", "web", 3), cluster.Unhealthy, "", 0)
	if err := m.apply(plan); err == nil {
		t.Error("a replica was stopped although another had become unhealthy")
	}
}

// TestPauseStopsPendingReplacement pauses a rollout while a second replacement is starting.
func TestPauseStopsPendingReplacement(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.fate["v2-web"] = hangs
	m.accept("shop", svc("web", "v2", 3, pausesOnFailure, updates(func(u *desired.Update) { u.Parallelism = 2 })))
	m.settled(t)
	if n := len(m.replicas); n != 5 {
		t.Fatalf("%d replicas, want 2 updates in progress", n)
	}
	m.report(m.get(t, "shop", "web", 1), cluster.Unhealthy, "connection refused", 0)
	delete(m.fate, "v2-web")
	m.fate[m.get(t, "shop", "web", 1).ID] = turnsUnhealthy
	m.fate[m.get(t, "shop", "web", 2).ID] = hangs
	m.settled(t)
	for _, r := range m.replicas {
		if r.SpecHash != "v1-web" || r.Phase != cluster.Healthy {
			t.Errorf("slot %d holds %s, %s", r.Slot, r.SpecHash, r.Phase)
		}
	}
}

// TestCompletedRunReplacesOldReplica lets a replica of the new spec complete before the old replica
// has been stopped.
func TestCompletedRunReplacesOldReplica(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("job", "v1", 1, noCheck))
	m.settled(t)
	m.fate["v2-job"] = succeedsF
	rev := m.accept("shop", svc("job", "v2", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartOnFailure})))
	m.settled(t)
	if r := m.get(t, "shop", "job", 1); len(m.replicas) != 1 || r.Serial != 2 || m.statuses["shop"].Converged != rev {
		t.Errorf("%d replicas, the last is #%d, %+v", len(m.replicas), r.Serial, m.services["shop/job"])
	}
}

// TestExtraReplicaIsStopped checks that the healthier of two replicas in one slot is kept.
func TestExtraReplicaIsStopped(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	twin := *m.get(t, "shop", "web", 1)
	older := m.get(t, "shop", "web", 1)
	m.report(older, cluster.Unhealthy, "", 0)
	m.fate[older.ID] = turnsUnhealthy
	twin.ID, twin.Serial, twin.Node = "twintwintwin", 9, "n2"
	m.replicas[twin.ID] = &twin
	m.settled(t)
	if len(m.replicas) != 1 || m.replicas[twin.ID] == nil {
		t.Error("the healthy one of the two replicas was not kept")
	}
	if got := m.services["shop/web"].NextSerial; got != 10 {
		t.Errorf("next serial is %d, want it above all existing serials", got)
	}
}

// TestIDsAreNeverReused removes a service whose serials grew faster than the log, and adds it again.
// No ID may be reused, because old containers may still exist.
func TestIDsAreNeverReused(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 200))
	m.plan()
	for range 2 {
		for _, name := range []string{"n1", "n2"} {
			m.node(name, cluster.NodeDown)
		}
		delete(m.view.Deployments, "shop")
		for m.plan().Plan != nil {
		}
		if len(m.replicas)+len(m.services) > 0 {
			t.Fatalf("%d replicas and %d services are left", len(m.replicas), len(m.services))
		}
		for _, name := range []string{"n1", "n2"} {
			m.node(name, cluster.NodeReady)
		}
		m.accept("shop", svc("web", "v1", 200))
		m.plan() // checks the serials
		if len(m.replicas) != 200 {
			t.Fatalf("the re-added service has %d replicas, want 200", len(m.replicas))
		}
	}
}

// TestMetDependencyIsRemembered checks that the record that proves a service's dependencies were
// met is kept. Otherwise the next plan would wait for them again.
func TestMetDependencyIsRemembered(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1), svc("web", "v1", 1))
	m.settled(t)
	m.accept("shop", svc("db", "v1", 1), svc("web", "v2", 1, needs("db", desired.Healthy), constraint("node.labels.zone", true, "a")))
	db, old := m.get(t, "shop", "db", 1), m.get(t, "shop", "web", 1)
	m.fate[db.SpecHash] = turnsUnhealthy
	m.report(db, cluster.Unhealthy, "", 0)
	started := *old
	started.ID, started.Serial, started.SpecHash = "startedstart", old.Serial+1, "v2-web"
	m.replicas[started.ID] = &started
	m.report(&started, cluster.Failed, "exited", 1)
	again := *old
	again.ID, again.Serial = "againagainag", old.Serial+2
	m.replicas[again.ID] = &again
	m.report(&again, cluster.Stopped, "", 0)
	delete(m.replicas, old.ID)
	m.plan()
	if m.replicas[started.ID] == nil {
		t.Errorf("the only record of the current spec was removed")
	}
	if r := Compute(m.input()); r.Plan != nil {
		t.Errorf("one plan was not enough; the next plan is:\n%s", r)
	}
}

// TestTwoInOneSlot checks that an empty slot is detected even if the total number of replicas is
// correct.
func TestTwoInOneSlot(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.get(t, "shop", "web", 2).Slot = 1
	m.settled(t)
	if a, b := m.get(t, "shop", "web", 1), m.get(t, "shop", "web", 2); len(m.replicas) != 2 || a.Serial != 1 || b.Serial != 3 {
		t.Errorf("slot 1 has #%d, slot 2 has #%d", a.Serial, b.Serial)
	}
}

// TestOptionalDependency checks that a service does not wait for an optional dependency.
func TestOptionalDependency(t *testing.T) {
	m := newSim(t, "n1")
	web := svc("web", "v1", 1, needs("db", desired.Healthy))
	web.DependsOn[0].Required = false
	m.fate["v1-db"] = hangs
	m.accept("shop", svc("db", "v1", 1), web)
	if got := placed(m.plan()); got != "db.1@n1 web.1@n1" {
		t.Errorf("placed %q", got)
	}
}

// TestRetiredServiceHoldsUpConvergence checks that a deployment converges only after its removed
// services have stopped.
func TestRetiredServiceHoldsUpConvergence(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1), svc("old", "v1", 1))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v1", 1))
	if m.plan(); m.statuses["shop"].Converged == rev {
		t.Error("converged while a removed service still runs")
	}
	m.settled(t)
	if m.statuses["shop"].Converged != rev {
		t.Error("never converged")
	}
}

// TestSurplusHoldsUpConvergence checks that a deployment converges only after scaling down has
// finished.
func TestSurplusHoldsUpConvergence(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v1", 1))
	if m.plan(); m.statuses["shop"].Converged == rev {
		t.Error("converged while a surplus replica runs")
	}
}

// TestMonitorHoldsUpConvergence checks that a deployment converges only after a new replica is
// stable.
func TestMonitorHoldsUpConvergence(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1, noCheck, stopFirst))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v2", 1, noCheck, stopFirst))
	for m.get(t, "shop", "web", 1).SpecHash != "v2-web" || m.get(t, "shop", "web", 1).Phase != cluster.Running {
		m.round()
	}
	if m.plan(); m.statuses["shop"].Converged == rev {
		t.Error("converged before the monitor period is over")
	}
	m.settled(t)
	if m.statuses["shop"].Converged != rev {
		t.Error("never converged")
	}
}

// TestPinnedSlotDoesNotHinderOthers checks that a new slot is placed while another slot waits for
// the node of its volume.
func TestPinnedSlotDoesNotHinderOthers(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settled(t)
	m.node("n1", cluster.NodeNotReady)
	m.report(m.get(t, "shop", "db", 1), cluster.Failed, "killed", 137)
	m.accept("shop", svc("db", "v1", 2, volume("data")))
	if got := placed(m.plan()); got != "db.2@n2" {
		t.Errorf("placed %q", got)
	}
}

// TestUnknownSpecHoldsItsPort checks that a replica whose spec is no longer in the view is assumed
// to hold the ports of the current spec.
func TestUnknownSpecHoldsItsPort(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1, hostPort(80)))
	m.settled(t)
	m.fate["v1-db"] = hangs
	web := func(v string) desired.Service { return svc("web", v, 1, hostPort(80), needs("db", desired.Healthy)) }
	m.accept("shop", svc("db", "v1", 1), web("v2"))
	m.settled(t)
	m.accept("shop", svc("db", "v1", 1), web("v3"), svc("api", "v1", 1, hostPort(80)))
	m.settled(t)
	if got, want := m.services["shop/api"].Reason, "cannot place a replica: 1 node has host port 80/tcp in use"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
}

// TestResumeDoesNotWait checks that a commit that retries a rollout skips the slot's back-off.
func TestResumeDoesNotWait(t *testing.T) {
	m := newSim(t, "n1")
	m.fate["v2-web"] = crashes
	for range 2 { // there is no spec to fall back to
		m.accept("shop", svc("web", "v2", 1, stopFirst))
		m.settle(60)
	}
	last := m.get(t, "shop", "web", 1)
	if last.SpecHash != "v2-web" || last.Attempt < maxStarts {
		t.Fatalf("the scheduler stopped retrying the new spec: %+v", last)
	}
	for !last.Phase.Final() {
		m.advance(last)
	}
	m.accept("shop", svc("web", "v2", 1, stopFirst))
	m.plan()
	if r := m.get(t, "shop", "web", 1); r.Serial != last.Serial+1 || r.Attempt != 0 {
		t.Errorf("the slot is still waiting: %+v", r)
	}
}

// TestWantedAgainWhileStopping reverts a scale-down before it has finished. The deployment must
// converge only once the slot has a new replica.
func TestWantedAgainWhileStopping(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.accept("shop", svc("web", "v1", 1))
	m.plan()
	rev := m.accept("shop", svc("web", "v1", 2))
	m.plan()
	if st := m.statuses["shop"]; st.Converged == rev {
		t.Error("converged with a replica that is stopping")
	}
	m.settled(t)
	if st := m.statuses["shop"]; st.Converged != rev || m.get(t, "shop", "web", 2).Serial != 3 {
		t.Errorf("slot 2 was not filled anew: %+v", st)
	}
}

// TestNothingToMove checks that no record changes while a replica's node is unavailable.
func TestNothingToMove(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.label("n2", "disk", "big")
	m.accept("shop", svc("web", "v1", 1, constraint("node.labels.disk", true, "big")))
	m.settled(t)
	m.label("n2", "disk", "small")
	m.label("n1", "disk", "big")
	m.node("n2", cluster.NodeNotReady)
	if r := m.plan(); r.Plan != nil {
		t.Errorf("planned: %s", r)
	}
}
