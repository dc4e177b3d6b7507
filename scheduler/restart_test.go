package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestRestart ends a replica in different ways, and checks whether and when it is restarted.
func TestRestart(t *testing.T) {
	type end struct {
		attempt int
		healthy time.Duration // how long it was healthy; 0 for never
		phase   cluster.Phase // defaults to Failed
		exit    int
		drift   bool
	}
	any := desired.Restart{Condition: desired.RestartAny}
	tests := []struct {
		name    string
		policy  desired.Restart
		end     end
		after   time.Duration // the delay from its end until it is replaced
		attempt int
		never   bool
	}{
		{name: "never healthy", policy: any, end: end{exit: 1}, after: time.Second, attempt: 1},
		{name: "never healthy again", policy: any, end: end{attempt: 3, exit: 1}, after: 8 * time.Second, attempt: 4},
		{name: "at most a minute", policy: any, end: end{attempt: 30, exit: 1}, after: time.Minute, attempt: 31},
		{name: "crashed early", policy: any, end: end{healthy: 200 * time.Millisecond}, attempt: 1},
		{name: "crashed early again", policy: any, end: end{attempt: 1, healthy: 200 * time.Millisecond}, after: 800 * time.Millisecond, attempt: 2},
		{name: "keeps crashing", policy: any, end: end{attempt: 4, healthy: 6 * time.Second}, after: 2 * time.Second, attempt: 5},
		{name: "served for longer than its back-off", policy: any, end: end{attempt: 3, healthy: 5 * time.Second}, attempt: 4},
		{name: "served for ten minutes", policy: any, end: end{attempt: 9, healthy: 10 * time.Minute}, attempt: 0},
		{name: "stopped manually", policy: any, end: end{attempt: 4, healthy: time.Second, drift: true}, attempt: 4},
		{name: "stopped manually before it was healthy", policy: any, end: end{attempt: 1, drift: true}, after: 2 * time.Second, attempt: 2},
		{name: "rejected", policy: any, end: end{phase: cluster.Rejected}, after: time.Second, attempt: 1},
		{name: "fixed delay", policy: desired.Restart{Delay: 7 * time.Second}, end: end{attempt: 5, healthy: time.Hour / 2, exit: 1}, after: 7 * time.Second, attempt: 0},
		{name: "none", policy: desired.Restart{Condition: desired.RestartNone}, end: end{healthy: time.Hour, exit: 1}, never: true},
		{name: "condition none, but the replica never ran", policy: desired.Restart{Condition: desired.RestartNone}, end: end{phase: cluster.Rejected}, after: time.Second, attempt: 1},
		{name: "on failure, failed", policy: desired.Restart{Condition: desired.RestartOnFailure}, end: end{healthy: time.Minute, exit: 3}, attempt: 1},
		{name: "on failure, succeeded", policy: desired.Restart{Condition: desired.RestartOnFailure}, end: end{healthy: time.Minute}, never: true},
		{name: "attempts left", policy: desired.Restart{MaxAttempts: 2}, end: end{attempt: 1, exit: 1}, after: 2 * time.Second, attempt: 2},
		{name: "no attempts left", policy: desired.Restart{MaxAttempts: 2}, end: end{attempt: 2, exit: 1}, never: true},
		{
			name: "up for the window", policy: desired.Restart{MaxAttempts: 2, Window: 30 * time.Second},
			end: end{attempt: 2, healthy: 40 * time.Second, exit: 1}, attempt: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, "n1")
			m.accept("shop", svc("job", "v1", 1, restarts(tt.policy)))
			m.plan()
			r := m.get(t, "shop", "job", 1)
			r.Attempt, r.Drift = tt.end.attempt, tt.end.drift
			if tt.end.healthy > 0 {
				m.report(r, cluster.Healthy, "", 0)
				m.now = m.now.Add(tt.end.healthy)
			}
			if tt.end.phase == "" {
				tt.end.phase = cluster.Failed
			}
			m.report(r, tt.end.phase, "it ended", tt.end.exit)
			ended := m.now

			result := m.plan()
			if result.Plan == nil || len(result.Plan.Create) == 0 {
				if tt.never {
					if !result.Wake.IsZero() {
						t.Errorf("unexpected wake-up at %s", result.Wake)
					}
					return
				}
				if got := result.Wake.Sub(ended); got != tt.after {
					t.Fatalf("wakes after %s, want %s", got, tt.after)
				}
				m.now = result.Wake
				result = m.plan()
			} else if tt.after > 0 || tt.never {
				t.Fatalf("replaced immediately: %s", result)
			}
			next := m.get(t, "shop", "job", 1)
			if next == r || next.Attempt != tt.attempt {
				t.Errorf("the next attempt is %d, want %d: %s", next.Attempt, tt.attempt, result)
			}
			if m.replicas[r.ID] != nil {
				t.Error("the previous replica's record was not removed")
			}
		})
	}
}

// TestFinished checks the health of deployments that have completed or failed permanently.
func TestFinished(t *testing.T) {
	tests := []struct {
		name   string
		exit   int
		health status.HealthAxis
		reason string
	}{
		{"done", 0, status.HealthHealthy, ""},
		{"failed", 3, status.HealthDegraded, "migrate: gave up on slot 1 after 0 restarts, as the restart policy allows no more: exit status 3"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, "n1")
			rev := m.accept("shop", svc("migrate", "v1", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartNone})))
			m.settle(20)
			m.report(m.get(t, "shop", "migrate", 1), cluster.Failed, "", tt.exit)
			m.settled(t)
			h := Health(m.input())[0]
			if h.State != tt.health || h.Reason != tt.reason {
				t.Errorf("%s: %q, want %s: %q", h.State, h.Reason, tt.health, tt.reason)
			}
			if converged := m.statuses["shop"].Converged == rev; !converged {
				t.Error("the job never converged while it ran")
			}
			second := m.accept("shop", svc("migrate", "v2", 1, noCheck, restarts(desired.Restart{Condition: desired.RestartNone})))
			m.fate["v2-migrate"] = succeedsF
			m.settled(t)
			if got := m.get(t, "shop", "migrate", 1); got.SpecHash != "v2-migrate" {
				t.Errorf("the new spec did not run: %+v", got)
			}
			if m.statuses["shop"].Converged != second {
				t.Error("the completed job does not count as converged")
			}
		})
	}
}

// TestRestartHistory checks that a replica records how often its slot has restarted, since when,
// and why. A new spec or a requested stop resets that history.
func TestRestartHistory(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	first := m.now.Add(time.Hour)
	for exit := range 3 {
		m.now = first.Add(time.Duration(exit) * time.Hour)
		m.report(m.get(t, "shop", "web", 1), cluster.Failed, fmt.Sprintf("exit status %d", exit), exit)
		m.settled(t)
	}
	last := first.Add(2 * time.Hour)
	want := cluster.Restarts{Count: 3, Since: first, Reason: "exit status 2", ExitCode: 2, Streak: cluster.CrashStreak{Crashes: 1, First: last, Last: last}}
	if got := m.get(t, "shop", "web", 1).Restarts; got != want {
		t.Errorf("after three exits: %+v, want %+v", got, want)
	}
	m.powerOff(m.get(t, "shop", "web", 1).Node)
	m.settled(t)
	if got := m.get(t, "shop", "web", 1).Restarts; got.Count != 4 || !got.Since.Equal(first) {
		t.Errorf("after its node died %+v", got)
	}
	m.accept("shop", svc("web", "v2", 1))
	m.settled(t)
	if got := m.get(t, "shop", "web", 1).Restarts; got != (cluster.Restarts{}) {
		t.Errorf("a new version has %+v", got)
	}
}

func TestRebootsUseNoAttempts(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1, restarts(desired.Restart{Condition: desired.RestartOnFailure, MaxAttempts: 1})))
	m.run()
	for reboot := range 3 {
		m.sendReport(m.get(t, "shop", "web", 1), cluster.ReplicaReport{Phase: cluster.Failed, ExitCode: 255, Reason: "shutdown", ReasonCode: cluster.ReplicaShutdown})
		if m.rounds(20); Health(m.input())[0].Services[0].Healthy != 1 {
			t.Fatalf("the service is down after reboot %d:\n%s", reboot, tail(m.log.String()))
		}
	}
}
