package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// runs lists the running specs with their replica counts.
func (m *sim) runs() string {
	count := map[string]int{}
	for _, r := range m.replicas {
		if !r.Phase.Final() {
			count[r.SpecHash]++
		}
	}
	var all []string
	for _, spec := range slices.Sorted(maps.Keys(count)) {
		all = append(all, fmt.Sprintf("%s:%d", spec, count[spec]))
	}
	return strings.Join(all, " ")
}

// TestRollback checks that a failed revision is rolled back completely. Services that were already
// updated revert, and new services are removed.
func TestRollback(t *testing.T) {
	for _, fate := range []fate{crashes, turnsUnhealthy, exitsAfterStart} {
		t.Run(fmt.Sprint(fate), func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			good := m.accept("shop", svc("api", "v1", 2), svc("db", "v1", 1, volume("data")), svc("web", "v1", 3))
			m.settled(t)
			m.fate["v2-web"] = fate
			bad := m.accept("shop", svc("api", "v2", 2), svc("db", "v2", 1, volume("data"), sameImage), svc("new", "v2", 1), svc("web", "v2", 3))
			m.settled(t)
			if got := m.runs(); got != "v1-api:2 v1-db:1 v1-web:3" {
				t.Errorf("after the failure: %s", got)
			}
			if st := m.statuses["shop"]; st.RolledBack != bad || st.Converged != good || !strings.HasPrefix(st.Failure, "web: slot ") {
				t.Errorf("recorded: %+v", st)
			}
			h := Health(m.input())[0]
			if h.State != status.HealthDegraded || !strings.Contains(h.Reason, "revision "+bad.Short()+" was rolled back to "+good.Short()+": web: slot") || !strings.Contains(h.Reason, "push a commit that changes a file in deployments/shop (an empty commit has no effect)\nTo retry it unchanged, run: jaco audit review shop --retry --sign") {
				t.Errorf("health %+v", h)
			}
			if !strings.HasSuffix(h.Problem.Running, "; all services have their replicas") {
				t.Errorf("beside Degraded, the problem has %q", h.Problem.Running)
			}
			if !slices.ContainsFunc(byValue(m.replicas), func(r *cluster.Replica) bool { return r.SpecHash == "v2-web" }) {
				t.Error("no record of the failed replica is left")
			}
			m.powerOff("n2") // lost replicas return with the old spec
			m.settled(t)
			if got := m.runs(); got != "v1-api:2 v1-db:1 v1-web:3" && !strings.Contains(m.services["shop/db"].Reason, "is down") {
				t.Errorf("after a node died: %s", got)
			}
			m.reboot("n2")
			next := m.accept("shop", svc("api", "v3", 2), svc("db", "v3", 1, volume("data")), svc("web", "v3", 3))
			m.settled(t)
			if h := Health(m.input())[0]; h.State != status.HealthHealthy {
				t.Errorf("health after the next commit %+v", h)
			}
			if got := m.runs(); got != "v3-api:2 v3-db:1 v3-web:3" || m.statuses["shop"].Converged != next {
				t.Errorf("after the next commit: %s, %+v", got, m.statuses["shop"])
			}
		})
	}
}

// TestWrongClockCausesNoRollback checks that a good revision is not rolled back when a node that
// has not accepted it yet rejects its replicas.
func TestWrongClockCausesNoRollback(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	next := m.accept("shop", svc("web", "v2", 1))
	rejected := 0
	for range 20 * maxStarts {
		m.plan()
		for _, r := range byValue(m.replicas) {
			switch {
			case r.Stop && !r.Phase.Final():
				m.report(r, cluster.Stopped, "", 0)
			case r.Phase == cluster.Assigned:
				m.report(r, cluster.Rejected, "no such spec", 0)
				r.ReasonCode = cluster.ReplicaClockSkew
				rejected++
			}
		}
		m.now = m.now.Add(time.Second)
	}
	if rejected <= maxStarts || rejected > 7 {
		t.Errorf("the replica was assigned %d times in a minute", rejected)
	}
	m.settled(t)
	if got := m.runs(); got != "v2-web:1" || m.statuses["shop"].Converged != next {
		t.Errorf("after the clock was corrected: %s, %+v", got, m.statuses["shop"])
	}
}

// TestRepeatedRollback checks that the last good revision runs, however many revisions fail in a
// row.
func TestRepeatedRollback(t *testing.T) {
	m := newSim(t, "n1", "n2")
	good := m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	for _, version := range []string{"v2", "v3", "v4"} {
		m.fate[version+"-web"] = crashes
		rev := m.accept("shop", svc("web", version, 2))
		m.settled(t)
		if st := m.statuses["shop"]; m.runs() != "v1-web:2" || st.RolledBack != rev || st.Converged != good {
			t.Errorf("after %s: %s, %+v", version, m.runs(), st)
		}
	}
}

// TestRollbackAtDeadline checks that a replica that keeps trying to start causes a rollback at its
// deadline.
func TestRollbackAtDeadline(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 1))
	m.plan()
	for _, r := range byValue(m.replicas) {
		if r.SpecHash == "v2-web" {
			m.report(r, cluster.Preparing, "pull web:v2: not found", 0)
		}
	}
	r := m.plan()
	if want := m.now.Add(progressDeadline); r.Wake.Before(want.Add(-time.Second)) || r.Wake.After(want) {
		t.Fatalf("wrong wake-up at %s: %s", r.Wake, r)
	}
	m.now = r.Wake
	m.plan()
	if st := m.statuses["shop"]; !strings.HasSuffix(st.Failure, " did not start within 15m0s: pull web:v2: not found") {
		t.Errorf("recorded %+v", st)
	}
	m.settled(t)
	if got := m.runs(); got != "v1-web:1" {
		t.Errorf("running: %s", got)
	}
}

// TestRollbackWithinMonitor checks that a healthy replica that exits within an explicit monitoring
// period counts as failed, and that its old replica keeps running.
func TestRollbackWithinMonitor(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 3))
	m.settled(t)
	bad := m.accept("shop", svc("web", "v2", 3, updates(func(u *desired.Update) { u.Monitor, u.MonitorGiven = 30*time.Second, true })))
	for range maxStarts {
		for m.get(t, "shop", "web", 1).SpecHash != "v2-web" || m.get(t, "shop", "web", 1).Phase != cluster.Healthy {
			m.round()
		}
		if got := m.runs(); got != "v1-web:3 v2-web:1" {
			t.Errorf("during the monitor period: %s", got)
		}
		m.now = m.now.Add(20 * time.Second)
		m.report(m.get(t, "shop", "web", 1), cluster.Failed, "exited with code 1", 1)
	}
	m.settled(t)
	if st := m.statuses["shop"]; m.runs() != "v1-web:3" || st.RolledBack != bad || !strings.Contains(st.Failure, "did not stay up for 30s in 3 attempts: exited with code 1") {
		t.Errorf("afterwards: %s, %+v", m.runs(), st)
	}
}

// TestRollbackConfig checks that a rollback follows the rollback_config of its target revision, or
// else that revision's update_config.
func TestRollbackConfig(t *testing.T) {
	for name, test := range map[string]struct {
		good, bad func(*desired.Service)
		most      int // replicas of v1 that start at once during the rollback
	}{
		"one at a time":               {func(*desired.Service) {}, rollbackConfig(func(u *desired.Update) { u.Parallelism = 0 }), 1},
		"all at once":                 {rollbackConfig(func(u *desired.Update) { u.Parallelism = 0 }), func(*desired.Service) {}, 3},
		"all at once, but stop first": {rollbackConfig(func(u *desired.Update) { u.Parallelism, u.Order = 0, desired.StopFirst }), func(*desired.Service) {}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3", "n4")
			m.accept("shop", svc("api", "v1", 3, test.good), svc("web", "v1", 1))
			m.settled(t)
			m.fate["v2-web"] = hangs
			m.accept("shop", svc("api", "v2", 3, test.bad), svc("web", "v2", 1))
			for m.runs() != "v1-web:1 v2-api:3 v2-web:1" {
				m.round()
			}
			m.report(m.get(t, "shop", "web", 1), cluster.Unhealthy, "connection refused", 0)
			most, stamped := 0, len(m.created)
			for range 100 {
				m.round()
				m.stamp()
				m.checkLimits(t)
				begin := 0
				for _, r := range m.replicas {
					if r.SpecHash == "v1-api" && !r.Phase.Final() && r.Phase != cluster.Healthy {
						begin++
					}
				}
				most = max(most, begin)
			}
			if got := m.runs(); most != test.most || got != "v1-api:3 v1-web:1" || len(m.created) != stamped+3 {
				t.Errorf("%d started at a time, want %d; %d were created; running: %s", most, test.most, len(m.created)-stamped, got)
			}
		})
	}
}

// TestRollbackOfNewService checks that a new service that fails is removed, and that its log is
// kept.
func TestRollbackOfNewService(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.fate["v2-new"] = exitsAfterStart
	m.accept("shop", svc("new", "v2", 1), svc("web", "v1", 2))
	m.settled(t)
	if got := m.runs(); got != "v1-web:2" {
		t.Errorf("after the failure: %s", got)
	}
	if r := m.get(t, "shop", "new", 1); r.Phase != cluster.Failed {
		t.Errorf("the replica that should have failed is %+v", r)
	}
	m.accept("shop", svc("web", "v1", 2), svc("other", "v1", 1))
	m.settled(t)
	if got := m.runs(); got != "v1-other:1 v1-web:2" || len(m.replicas) != 3 || m.services["shop/new"] != nil {
		t.Errorf("after the next commit: %s of %d records", got, len(m.replicas))
	}
}

// TestPauseInsteadOfRollback checks that a failed rollout pauses if the previous revision may not
// run again or never converged, or if the compose file asks for a pause.
func TestPauseInsteadOfRollback(t *testing.T) {
	tests := map[string]func(t *testing.T, m *sim) desired.Service{
		"failure_action: pause": func(*testing.T, *sim) desired.Service {
			return svc("web", "v2", 2, updates(func(u *desired.Update) { u.FailureAction = desired.Pause }))
		},
		"the trust policy": func(_ *testing.T, m *sim) desired.Service {
			m.view.Deployments["shop"].NoReturn = "a rollback floor"
			return svc("web", "v2", 2)
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("web", "v1", 2))
			m.settled(t)
			m.fate["v2-web"] = turnsUnhealthy
			next := prepare(t, m)
			rev := m.accept("shop", next)
			m.settled(t)
			if got := m.services["shop/web"].Rollout.State; got != cluster.RolloutPaused || m.statuses["shop"].RolledBack == rev {
				t.Errorf("rollout %s, status %+v", got, m.statuses["shop"])
			}
			if !slices.ContainsFunc(byValue(m.replicas), func(r *cluster.Replica) bool { return r.SpecHash == "v1-web" && !r.Phase.Final() }) {
				t.Error("no replica of the previous version is left")
			}
		})
	}
}

func byValue[V any](all map[string]V) (out []V) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[key])
	}
	return out
}

// inForce returns the view with each held revision replaced by its rollback target.
func (m *sim) inForce() *verified.View { return m.view.InForce(m.input().Deployments) }

// spec looks up a replica's spec as a pass does, first in the revision in force and in its fallback.
func (m *sim) spec(deployment, service, hash string) (*desired.Service, *verified.Accepted) {
	var statuses []cluster.DeploymentStatus // only this deployment's status, because spec is called for each of 10,000 replicas
	if s := m.statuses[deployment]; s != nil {
		statuses = append(statuses, *s)
	}
	a := m.view.InForce(statuses).Deployments[deployment]
	for n := 0; a != nil && n < 2; a, n = a.Fallback(), n+1 {
		if s := a.Desired.Service(service); s != nil && s.SpecHash == hash {
			return s, a
		}
	}
	return m.view.Spec(deployment, service, hash)
}
