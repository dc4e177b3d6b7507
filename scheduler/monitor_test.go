package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestWhatIsNewIsWatched starts programs that are up for a moment and end with an error:
// in a new deployment, in a new service, and in replicas that are added. None of it counts
// as deployed at any moment, and the rollout says that it failed.
func TestWhatIsNewIsWatched(t *testing.T) {
	once := restarts(desired.Restart{Condition: desired.RestartNone})
	for _, test := range []struct {
		name   string
		before []desired.Service
		after  []desired.Service
		fails  string // spec hash
		slot   int    // that alone fails; 0: all
		reason string
	}{
		{"new deployment", nil, []desired.Service{svc("app", "v1", 1, noCheck)}, "v1-app", 0, "3 starts, never up for 5s: panic: out of luck"},
		{"new deployment, with a healthcheck", nil, []desired.Service{svc("app", "v1", 1)}, "v1-app", 0, "3 starts, never healthy: panic: out of luck"},
		{"started once", nil, []desired.Service{svc("app", "v1", 1, noCheck, once)}, "v1-app", 0, "1 start, never up for 5s: panic: out of luck"},
		{"new service", []desired.Service{svc("web", "v1", 1)}, []desired.Service{svc("web", "v1", 1), svc("app", "v1", 2, noCheck)}, "v1-app", 0, "3 starts, never up for 5s: panic: out of luck"},
		{"added replicas", []desired.Service{svc("app", "v1", 1, noCheck)}, []desired.Service{svc("app", "v1", 3, noCheck)}, "v1-app", 2, "3 starts, never up for 5s: panic: out of luck"},
		{"from none to one", []desired.Service{svc("app", "v1", 0, noCheck)}, []desired.Service{svc("app", "v2", 1, noCheck)}, "v2-app", 0, "3 starts, never up for 5s: panic: out of luck"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			if test.before != nil {
				m.accept("shop", test.before...)
				m.settled(t)
			}
			rev := m.accept("shop", test.after...)
			degraded := 0
			for range 200 {
				for _, r := range m.replicas {
					if r.SpecHash == test.fails && (test.slot == 0 || test.slot == r.Slot) {
						m.fate[r.ID] = falls
					}
				}
				result, _ := m.round()
				for _, e := range result.Events {
					if e.Type == cluster.EventDegraded {
						degraded++
					}
				}
				if st := m.statuses["shop"]; st != nil && st.Converged == rev {
					t.Fatalf("it counts as deployed: %s", result)
				}
				if h := Health(m.input())[0]; h.State == cluster.HealthHealthy {
					t.Fatalf("it is healthy: %+v", h)
				}
			}
			ro := m.services["shop/app"].Rollout
			if ro.State != cluster.RolloutPaused || !strings.HasSuffix(ro.Reason, test.reason) || degraded != 1 {
				t.Errorf("%d events, rollout %+v, want %q", degraded, ro, test.reason)
			}
			for _, r := range m.replicas {
				if r.SpecHash != test.fails && r.Service == "app" {
					t.Errorf("it went back to what never ran: %+v", r)
				}
			}
		})
	}
}

// TestWhatIsNewRecovers: what a new service needs may come later.
func TestWhatIsNewRecovers(t *testing.T) {
	m := newSim(t, "n1")
	m.fate["v1-app"] = falls
	rev := m.accept("shop", svc("app", "v1", 1, noCheck))
	m.settle(100)
	if got := m.services["shop/app"].Rollout.State; got != cluster.RolloutPaused {
		t.Fatalf("rollout %q", got)
	}
	delete(m.fate, "v1-app")
	m.settled(t)
	if st := m.statuses["shop"]; m.services["shop/app"].Rollout.State != cluster.RolloutDone || st == nil || st.Converged != rev {
		t.Errorf("rollout %+v, %+v", m.services["shop/app"].Rollout, st)
	}
}

// TestUpForAMomentIsNotDeployed: a service that fails again and again has nothing to do with
// a commit, which is not deployed before all that it wants is up to stay.
func TestUpForAMomentIsNotDeployed(t *testing.T) {
	m := newSim(t, "n1")
	first := m.accept("shop", svc("app", "v1", 1, noCheck), svc("web", "v1", 1))
	m.settled(t)
	m.fate["v1-app"] = falls
	m.report(m.get(t, "shop", "app", 1), cluster.Failed, "killed", 137)
	m.accept("shop", svc("app", "v1", 1, noCheck), svc("web", "v2", 1))
	m.settle(200)
	if got := m.statuses["shop"].Converged; got != first {
		t.Errorf("%s counts as deployed", got.Short())
	}
}

// TestCommitAsksForAnotherTry: a job that failed for good is started again by the next
// commit to its deployment, and not before.
func TestCommitAsksForAnotherTry(t *testing.T) {
	m := newSim(t, "n1")
	job := svc("job", "v1", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartNone}))
	m.accept("shop", job)
	m.settled(t) // it is at work, and fails later
	m.report(m.get(t, "shop", "job", 1), cluster.Failed, "the disk is full", 1)
	m.settled(t)
	if h := Health(m.input())[0]; h.State != cluster.HealthDegraded || h.Reason != "job: gave up on slot 1 after 0 restarts: the disk is full" {
		t.Fatalf("%+v", h)
	}
	m.fate["v1-job"] = succeedsF
	rev := m.accept("shop", job, svc("web", "v1", 1))
	m.settled(t)
	if h := Health(m.input())[0]; h.State != cluster.HealthHealthy || m.statuses["shop"].Converged != rev {
		t.Errorf("%+v", h)
	}
}
