package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// crashSim runs the service shop/web with one replica, which has converged.
type crashSim struct {
	*sim
	test *testing.T
}

func newCrashSim(t *testing.T, options ...func(*desired.Service)) crashSim {
	m := crashSim{newSim(t, "n1"), t}
	m.accept("shop", svc("web", "v1", 1, options...))
	m.settled(t)
	return m
}

func (m crashSim) web() *cluster.Replica { return m.get(m.test, "shop", "web", 1) }

// endAfter ends the replica once it has been up for the given time, and runs until its replacement
// is up.
func (m crashSim) endAfter(up time.Duration, report cluster.ReplicaReport) {
	m.test.Helper()
	r := m.web()
	m.planAt(r.HealthyAt.Add(up))
	report.Phase = cluster.Failed
	m.sendReport(r, report)
	for rounds := 0; !m.web().Serving(nil); rounds++ {
		if m.round(); rounds > 100 {
			m.test.Fatalf("the replica was not replaced: %+v", m.web())
		}
	}
	m.plan()
}

// planAt plans at the given time, or now if that is later.
func (m crashSim) planAt(at time.Time) Result {
	if at.After(m.now) {
		m.now = at
	}
	return m.plan()
}

func (m crashSim) wantHealth(when string, want status.HealthAxis) {
	m.test.Helper()
	if h := Health(m.input())[0]; h.State != want {
		m.test.Fatalf("%s: %s (%s), want %s", when, h.State, h.Reason, want)
	}
}

var exit7 = cluster.ReplicaReport{Reason: "exited with code 7", ExitCode: 7}

func TestCrashLoop(t *testing.T) {
	for _, tt := range []struct {
		name     string
		policy   desired.Restart
		up       time.Duration
		end      cluster.ReplicaReport
		recovery time.Duration
		oomKills int
	}{
		{name: "every 25 seconds", up: 25 * time.Second, end: exit7, recovery: 100 * time.Second},
		{name: "every 6 seconds", up: 6 * time.Second, end: exit7, recovery: time.Minute},
		{name: "every 9 minutes", up: 9 * time.Minute, end: exit7, recovery: 10 * time.Minute},
		{name: "exit code 0", up: 25 * time.Second, end: cluster.ReplicaReport{Reason: "exited with code 0"}, recovery: 100 * time.Second},
		{name: "on failure", policy: desired.Restart{Condition: desired.RestartOnFailure}, up: 25 * time.Second, end: exit7, recovery: 100 * time.Second},
		{name: "a window resets the attempts", policy: desired.Restart{Condition: desired.RestartAny, MaxAttempts: 1, Window: 10 * time.Second},
			up: 25 * time.Second, end: exit7, recovery: 100 * time.Second},
		{name: "a long delay", policy: desired.Restart{Condition: desired.RestartAny, Delay: time.Hour}, up: 25 * time.Second, end: exit7, recovery: 10 * time.Minute},
		{name: "out of memory", up: 25 * time.Second, recovery: 100 * time.Second, oomKills: 4,
			end: cluster.ReplicaReport{Reason: "out of memory", ReasonCode: cluster.ReplicaOutOfMemory, ExitCode: 137}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := newCrashSim(t, func(s *desired.Service) {
				if tt.policy.Condition != "" {
					s.Restart = tt.policy
				}
			})
			m.endAfter(tt.up, tt.end)
			m.endAfter(tt.up, tt.end)
			m.wantHealth("after two crashes", status.HealthHealthy)
			m.endAfter(tt.up, tt.end)
			m.wantHealth("after three crashes", status.HealthDegraded)
			m.endAfter(tt.up, tt.end)
			r := m.web()
			if why := Health(m.input())[0].Reason; !strings.HasPrefix(why, "web: slot 1 is in a crash loop: 4 crashes since ") || !strings.HasSuffix(why, tt.end.Reason) {
				t.Errorf("reason %q", why)
			}
			if r.Restarts.Count != 4 || r.Restarts.OOMKills != tt.oomKills {
				t.Errorf("restarts %+v, want 4 with %d OOM kills", r.Restarts, tt.oomKills)
			}
			if events := slices.DeleteFunc(m.emitted, func(e cluster.Event) bool { return e.Type != cluster.EventDegraded }); len(events) != 1 {
				t.Errorf("degraded events: %+v, want one", events)
			}

			// A restart takes the sim half a second, which adds to the interval.
			wake := m.planAt(r.HealthyAt.Add(tt.recovery - time.Second)).Wake
			m.wantHealth("just before the recovery", status.HealthDegraded)
			if up := wake.Sub(r.HealthyAt); up < tt.recovery || up > tt.recovery+3*time.Second {
				t.Fatalf("the next pass is due after %s of uptime, want %s", up, tt.recovery)
			}
			m.planAt(wake)
			m.wantHealth("after the recovery", status.HealthHealthy)
			if result := m.plan(); result.Plan != nil || !result.Wake.IsZero() {
				t.Errorf("the cluster is not idle: %s", result)
			}
			m.endAfter(0, tt.end)
			m.wantHealth("after one more crash", status.HealthHealthy)
		})
	}
}

func TestRestartsThatAreNoCrashLoop(t *testing.T) {
	for name, tt := range map[string]struct {
		up  time.Duration
		end cluster.ReplicaReport
	}{
		"rare crashes": {11 * time.Minute, exit7},
		"manual stops": {25 * time.Second, cluster.ReplicaReport{ExitCode: 143, Drift: true}},
		"reboots":      {25 * time.Second, cluster.ReplicaReport{Reason: "shutdown", ReasonCode: cluster.ReplicaShutdown, ExitCode: 143}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newCrashSim(t)
			for range 5 {
				m.endAfter(tt.up, tt.end)
				m.wantHealth("after a restart", status.HealthHealthy)
			}
			if got := m.web().Restarts.Count; got != 5 {
				t.Errorf("%d restarts, want 5", got)
			}
		})
	}
}

// TestCommitsDuringCrashLoop checks that a commit converges only if it ends the loop, and that the
// rollout of a fix is never Degraded, which would fail "jaco status --wait".
func TestCommitsDuringCrashLoop(t *testing.T) {
	m := newCrashSim(t)
	for range 3 {
		m.endAfter(25*time.Second, exit7)
	}
	unrelated := m.accept("shop", svc("web", "v1", 1))
	if m.planAt(m.now.Add(20 * time.Second)); m.statuses["shop"].Converged == unrelated {
		t.Error("a revision converged during the crash loop")
	}
	fix := m.accept("shop", svc("web", "v2", 1))
	for busy := true; busy; _, busy = m.round() {
		if h := Health(m.input())[0]; h.State == status.HealthDegraded {
			t.Fatalf("the rollout of the fix is degraded: %s", h.Reason)
		}
	}
	if m.wantHealth("after the fix", status.HealthHealthy); m.statuses["shop"].Converged != fix {
		t.Errorf("the fix did not converge: %+v", m.statuses["shop"])
	}
}
