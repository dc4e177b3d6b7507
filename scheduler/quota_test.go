package scheduler

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// assigned counts the active replicas of shop/web that are not being stopped.
func (m *sim) assigned() (n int) {
	for _, r := range m.replicas {
		if !r.Stop && !r.Phase.Final() {
			n++
		}
	}
	return n
}

// TestFailedReplacementsDoNotPileUp updates three replicas to a spec that never becomes healthy,
// and loses a node on the way. The rollout must finish and never exceed four replicas.
func TestFailedReplacementsDoNotPileUp(t *testing.T) {
	for name, change := range map[string]func(*desired.Update){
		"continue": func(u *desired.Update) { u.FailureAction = desired.Continue },
		"ratio":    func(u *desired.Update) { u.FailureAction, u.MaxFailureRatio = desired.Pause, 1 },
	} {
		for _, f := range []fate{turnsUnhealthy, crashes, exitsAfterStart} {
			t.Run(name+" "+string(f), func(t *testing.T) {
				m := newSim(t, "n1", "n2", "n3", "n4")
				m.accept("shop", svc("web", "v1", 3))
				m.settled(t)
				m.fate["v2-web"] = f
				m.accept("shop", svc("web", "v2", 3, updates(change)))
				most := 0
				for i := range 120 {
					m.round()
					most = max(most, m.assigned())
					if i == 20 {
						m.node("n2", cluster.NodeDown)
					}
				}
				if most > 4 {
					t.Errorf("%d replicas are assigned, want at most 4", most)
				}
				for _, r := range m.replicas {
					if r.SpecHash == "v1-web" && !r.Phase.Final() {
						t.Errorf("an old replica is left: %+v", r)
					}
				}
				if got := m.services["shop/web"].Rollout.State; got != cluster.RolloutDone {
					t.Errorf("the rollout is %q", got)
				}
			})
		}
	}
}

// TestRetriedSlotDoesNotHoldUpTheRest checks that a slot that has used up its attempts still counts
// as failed while it is being restarted, however long that takes.
func TestRetriedSlotDoesNotHoldUpTheRest(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 3, updates(func(u *desired.Update) { u.FailureAction = desired.Continue })))
	for range 100 {
		m.plan()
		r := m.get(t, "shop", "web", 1)
		if r.SpecHash == "v2-web" {
			m.fate[r.ID] = crashes
			if r.Attempt >= maxStarts {
				m.fate[r.ID] = hangs
			}
		}
		if second := m.get(t, "shop", "web", 2); second.SpecHash == "v2-web" { // takes longer than the back-off of slot 1
			m.fate[second.ID] = hangs
			if r.Phase == cluster.Running && r.Attempt >= maxStarts {
				delete(m.fate, second.ID)
			}
		}
		m.round()
	}
	if r := m.get(t, "shop", "web", 1); r.Attempt != maxStarts || r.Phase != cluster.Running {
		t.Fatalf("slot 1 does not hang in its fourth start: %+v", r)
	}
	if r := m.get(t, "shop", "web", 3); r.SpecHash != "v2-web" || r.Phase != cluster.Healthy {
		t.Errorf("slot 3 waits for it: %+v", r)
	}
}

// TestLowerLimit lowers the parallelism during an update. The excess replacements must stop, and
// the rollout must finish within the new limit.
func TestLowerLimit(t *testing.T) {
	for name, change := range map[string]func(*desired.Service){
		"parallelism": updates(func(u *desired.Update) { u.Parallelism = 1 }),
		"stop first":  stopFirst,
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.accept("shop", svc("web", "v1", 3))
			m.settled(t)
			m.accept("shop", svc("web", "v2", 3, updates(func(u *desired.Update) { u.Parallelism = 3 })))
			m.plan()
			if m.assigned() != 6 {
				t.Fatalf("%d replicas are assigned, want 6", m.assigned())
			}
			spec := svc("web", "v2", 3, change)
			m.accept("shop", spec)
			limit := verified.LimitOf(&spec).Replicas
			for m.services["shop/web"].Rollout.State != cluster.RolloutDone {
				r, busy := m.round()
				if m.assigned() > limit {
					t.Fatalf("%d replicas are assigned, want at most %d:\n%s", m.assigned(), limit, r)
				}
				if !busy {
					t.Fatalf("the rollout is stuck: %s", r)
				}
			}
		})
	}
}

// TestStopFirstRetry checks that a failed replacement is not retried next to its old replica once
// the order has changed to stop-first.
func TestStopFirstRetry(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 1))
	m.plan()
	m.report(m.get(t, "shop", "web", 1), cluster.Failed, "no such image", 0)
	m.accept("shop", svc("web", "v2", 1, stopFirst))
	for m.services["shop/web"].Rollout.State != cluster.RolloutDone {
		r, busy := m.round()
		if m.assigned() > 1 || !busy {
			t.Fatalf("%d are assigned, busy %t:\n%s", m.assigned(), busy, r)
		}
	}
}

// TestUnhealthyBeforeRollout returns to a spec that still has an unhealthy replica from before the
// rollout. That does not count as a failure, so the slot is tried again while the serving replica
// stays.
func TestUnhealthyBeforeRollout(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 1))
	m.plan()
	second := m.get(t, "shop", "web", 1)
	m.report(second, cluster.Running, "", 0)
	for _, r := range m.replicas {
		if r.SpecHash == "v1-web" {
			m.report(r, cluster.Unhealthy, "connection refused", 0)
		}
	}
	m.accept("shop", svc("web", "v1", 1))
	m.plan()
	if second.Stop {
		t.Fatal("the serving replica was stopped for an unhealthy replacement")
	}
	m.settled(t)
	if r := m.get(t, "shop", "web", 1); r.SpecHash != "v1-web" || r.Serial <= second.Serial || r.Phase != cluster.Healthy {
		t.Errorf("the slot was not retried: %+v", r)
	}
}

// TestOverLimitWaits lowers the parallelism while three replacements await a retry. One must be
// retried, and the reason must explain why the others wait.
func TestOverLimitWaits(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 3, updates(func(u *desired.Update) { u.Parallelism = 0 })))
	m.plan()
	for slot := 1; slot <= 3; slot++ {
		m.report(m.get(t, "shop", "web", slot), cluster.Failed, "no such image", 0)
	}
	m.accept("shop", svc("web", "v2", 3))
	m.now = m.now.Add(time.Minute)
	m.plan()
	if m.assigned() != 4 {
		t.Errorf("%d replicas are assigned, want 4", m.assigned())
	}
	if got, want := m.services["shop/web"].Reason, "slot 2 is waiting for other replicas to stop: the service has 4, and its limit is 4"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	m.settled(t)
	if got := m.services["shop/web"]; got.Rollout.State != cluster.RolloutDone || got.Reason != "" {
		t.Errorf("the rollout did not continue: %+v", got)
	}
}

// TestEmptySlotKeepsItsPlace checks that a slot in back-off keeps its share of the quota while
// other slots have more replacements than a later commit allows.
func TestEmptySlotKeepsItsPlace(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.fate["v2-web"] = hangs
	m.accept("shop", svc("web", "v2", 3, updates(func(u *desired.Update) { u.Parallelism = 2 })))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 3))
	m.report(m.get(t, "shop", "web", 3), cluster.Failed, "killed", 137)
	m.settled(t)
	if r := m.get(t, "shop", "web", 3); r.Phase != cluster.Running || m.assigned() != 4 {
		t.Errorf("%d are assigned, slot 3 has %+v, %q", m.assigned(), r, m.services["shop/web"].Reason)
	}
}

// TestRetryLeavesRoomForAnEmptySlot checks that retries in slots that have a running replica do not
// use up the quota of an empty slot in back-off.
func TestRetryLeavesRoomForAnEmptySlot(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	slow := restarts(desired.Restart{Condition: desired.RestartAny, Delay: time.Hour})
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 3, slow, updates(func(u *desired.Update) { u.Parallelism = 0 })))
	m.plan()
	third := m.get(t, "shop", "web", 3)
	m.report(third, cluster.Healthy, "", 0)
	for slot := 1; slot <= 2; slot++ {
		m.report(m.get(t, "shop", "web", slot), cluster.Failed, "no such image", 0)
	}
	m.settle(3) // the old replica of slot 3 has ended
	m.now = epoch.Add(30 * time.Minute)
	m.report(third, cluster.Failed, "killed", 137)
	m.accept("shop", svc("web", "v2", 3, slow))
	m.now = epoch.Add(70 * time.Minute)
	m.plan()
	if got, want := m.services["shop/web"].Reason, "slot 2 is waiting for other slots to be updated: 1 in progress, and the limit is 1 at a time"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	if m.assigned() != 3 {
		t.Errorf("%d are assigned, slot 3 has no room", m.assigned())
	}
}

// TestExtraOfASlotThatWaits checks that an extra replica is stopped even in a slot that waits for
// its node, because it would use up another slot's quota.
func TestExtraOfASlotThatWaits(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1, volume("data")))
	m.settled(t)
	first := m.get(t, "shop", "web", 1)
	extra := *first
	extra.ID, extra.Serial = "extra", first.Serial+1
	m.replicas[extra.ID] = &extra
	m.node(first.Node, cluster.NodeDown)
	m.settled(t)
	if m.assigned() != 1 || first.Stop || first.Phase.Final() {
		t.Errorf("%d are assigned, the first is %+v", m.assigned(), first)
	}
	m.node(first.Node, cluster.NodeReady)
	m.settled(t)
	if m.assigned() != 1 || m.get(t, "shop", "web", 1).Node != first.Node {
		t.Errorf("%d are assigned, the newest is %+v", m.assigned(), m.get(t, "shop", "web", 1))
	}
}
