package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestNewReplicasAreMonitored starts replicas that crash shortly after starting: in a new
// deployment, in a new service, and when scaling up. The revision must never converge, and the
// rollout must report the failure.
func TestNewReplicasAreMonitored(t *testing.T) {
	once := restarts(desired.Restart{Condition: desired.RestartNone})
	for _, test := range []struct {
		name   string
		before []desired.Service
		after  []desired.Service
		fails  string // spec hash
		slot   int    // the only slot that fails; 0 for all
		reason string
	}{
		{"new deployment", nil, []desired.Service{svc("app", "v1", 1, noCheck)}, "v1-app", 0, "did not stay up for 5s in 3 attempts: panic: out of luck"},
		{"new deployment, with a healthcheck", nil, []desired.Service{svc("app", "v1", 1)}, "v1-app", 0, "did not become healthy in 3 attempts: panic: out of luck"},
		{"started once", nil, []desired.Service{svc("app", "v1", 1, noCheck, once)}, "v1-app", 0, "did not stay up for 5s in 1 attempt: panic: out of luck"},
		{"new service", []desired.Service{svc("web", "v1", 1)}, []desired.Service{svc("web", "v1", 1), svc("app", "v1", 2, noCheck)}, "v1-app", 0, "did not stay up for 5s in 3 attempts: panic: out of luck"},
		{"added replicas", []desired.Service{svc("app", "v1", 1, noCheck)}, []desired.Service{svc("app", "v1", 3, noCheck)}, "v1-app", 2, "did not stay up for 5s in 3 attempts: panic: out of luck"},
		{"from zero replicas to one", []desired.Service{svc("app", "v1", 0, noCheck)}, []desired.Service{svc("app", "v2", 1, noCheck)}, "v2-app", 0, "did not stay up for 5s in 3 attempts: panic: out of luck"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			if test.before != nil {
				m.accept("shop", test.before...)
				m.settled(t)
			}
			for i := range test.after {
				pausesOnFailure(&test.after[i])
			}
			rev := m.accept("shop", test.after...)
			degraded := 0
			for range 200 {
				for _, r := range m.replicas {
					if r.SpecHash == test.fails && (test.slot == 0 || test.slot == r.Slot) {
						m.fate[r.ID] = exitsAfterStart
					}
				}
				result, _ := m.round()
				for _, e := range result.Events {
					if e.Type == cluster.EventDegraded {
						degraded++
					}
				}
				if st := m.statuses["shop"]; st != nil && st.Converged == rev {
					t.Fatalf("the revision has converged: %s", result)
				}
				if h := Health(m.input())[0]; h.State == status.HealthHealthy {
					t.Fatalf("the deployment is healthy: %+v", h)
				}
			}
			ro := m.services["shop/app"].Rollout
			if ro.State != cluster.RolloutPaused || !strings.HasSuffix(ro.Reason, test.reason) || degraded != 1 {
				t.Errorf("%d events, rollout %+v, want %q", degraded, ro, test.reason)
			}
			for _, r := range m.replicas {
				if r.SpecHash != test.fails && r.Service == "app" {
					t.Errorf("rolled back to a revision that never ran: %+v", r)
				}
			}
		})
	}
}

// TestNewServiceRecovers checks that a new service recovers once the cause of its failure is gone.
func TestNewServiceRecovers(t *testing.T) {
	m := newSim(t, "n1")
	m.fate["v1-app"] = exitsAfterStart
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

// TestCrashLoopPreventsConvergence checks that a revision does not converge while one of its
// services is in a crash loop, even if the revision did not change that service.
func TestCrashLoopPreventsConvergence(t *testing.T) {
	m := newSim(t, "n1")
	first := m.accept("shop", svc("app", "v1", 1, noCheck), svc("web", "v1", 1))
	m.settled(t)
	m.fate["v1-app"] = exitsAfterStart
	m.report(m.get(t, "shop", "app", 1), cluster.Failed, "killed", 137)
	m.accept("shop", svc("app", "v1", 1, noCheck), svc("web", "v2", 1))
	m.settle(200)
	if got := m.statuses["shop"].Converged; got != first {
		t.Errorf("%s has converged", got.Short())
	}
}

// TestCommitRetriesFailedJob checks that a job that has failed permanently is retried by the next
// commit to its deployment, and not before.
func TestCommitRetriesFailedJob(t *testing.T) {
	m := newSim(t, "n1")
	job := svc("job", "v1", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartNone}))
	m.accept("shop", job)
	m.settled(t) // the job is running, and fails later
	m.report(m.get(t, "shop", "job", 1), cluster.Failed, "the disk is full", 1)
	m.settled(t)
	if h := Health(m.input())[0]; h.State != status.HealthDegraded || h.Reason != "job: gave up on slot 1 after 0 restarts, as the restart policy allows no more: the disk is full" {
		t.Fatalf("%+v", h)
	}
	m.fate["v1-job"] = succeedsF
	rev := m.accept("shop", job, svc("web", "v1", 1))
	m.settled(t)
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.statuses["shop"].Converged != rev {
		t.Errorf("%+v", h)
	}
}
