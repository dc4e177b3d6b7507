package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// job makes a service run to completion.
func job(s *desired.Service) {
	noCheck(s)
	s.Job, s.Restart.Condition, s.Update.Parallelism = true, desired.RestartOnFailure, 0
}

// startsOf counts all replicas that were ever created for a spec.
func (m *sim) startsOf(spec string) int {
	n := 0
	for _, line := range m.created {
		if line == spec {
			n++
		}
	}
	return n
}

// TestJobGate updates a service that depends on a migration that outlasts the monitoring period. A
// failed migration must change nothing else. Each rollback runs the previous migration again.
func TestJobGate(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	migrate := func(version string) desired.Service { return svc("migrate", version, 1, job) }
	web := func(version string) desired.Service {
		return svc("web", version, 3, needs("migrate", desired.Completed))
	}
	m.fate["v1-migrate"] = succeedsF
	good := m.accept("shop", migrate("v1"), web("v1"))
	m.settled(t)
	if m.runs() != "v1-web:3" || m.statuses["shop"].Converged != good {
		t.Fatalf("after the start: %s, %+v", m.runs(), m.statuses["shop"])
	}

	bad := m.accept("shop", migrate("v2"), web("v2"))
	for m.statuses["shop"].RolledBack != bad {
		m.plan()
		if r := m.get(t, "shop", "migrate", 1); r.SpecHash == "v2-migrate" && !r.Phase.Final() {
			m.report(r, cluster.Running, "", 0)
			m.now = m.now.Add(time.Minute)
			m.plan()
			if m.statuses["shop"].Converged == bad || Health(m.input())[0].State == status.HealthHealthy {
				t.Fatal("a job that still runs counts as done")
			}
			m.report(r, cluster.Failed, "", 1)
		}
		m.now = m.now.Add(time.Minute)
	}
	m.settled(t)
	if m.runs() != "v1-web:3" || m.startsOf("v2-migrate") != maxStarts || m.startsOf("v1-migrate") != 2 || m.startsOf("v2-web") != 0 {
		t.Errorf("after a failed migration: %s, created %v", m.runs(), m.created)
	}

	m.fate["v3-migrate"], m.fate["v3-web"] = succeedsF, crashes
	m.accept("shop", migrate("v3"), web("v3"))
	m.settled(t)
	if m.runs() != "v1-web:3" || m.startsOf("v3-migrate") != 1 || m.startsOf("v1-migrate") != 3 {
		t.Errorf("after a successful migration and a failed service: %s, created %v", m.runs(), m.created)
	}

	m.fate["v4-migrate"] = succeedsF
	next := m.accept("shop", migrate("v4"), web("v4"))
	m.settled(t)
	if m.runs() != "v4-web:3" || m.statuses["shop"].Converged != next {
		t.Errorf("after a successful revision: %s, %+v", m.runs(), m.statuses["shop"])
	}
	m.fate["v1-migrate"] = succeedsF
	m.accept("shop", migrate("v1"), web("v1"))
	m.settled(t)
	if m.startsOf("v1-migrate") != 4 {
		t.Errorf("reverting the job did not run it: created %v", m.created)
	}
}

// TestJobNeverTwice checks that a running job ends before its next version starts.
func TestJobNeverTwice(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("migrate", "v1", 1, job))
	for range 20 {
		m.round()
	}
	m.fate["v2-migrate"] = succeedsF
	m.accept("shop", svc("migrate", "v2", 1, job))
	for i := range 100 {
		if i == 50 {
			m.report(m.get(t, "shop", "migrate", 1), cluster.Failed, "", 0)
		}
		m.round()
		if n := len(slices.DeleteFunc(byValue(m.replicas), func(r *cluster.Replica) bool { return r.Phase.Final() })); n > 1 {
			t.Fatalf("%d concurrent runs", n)
		}
	}
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.runs() != "" {
		t.Errorf("health %+v, runs %q", h, m.runs())
	}
}

// TestGlobalJob checks that a global job runs once on each node, including a node that joins later,
// and does not run again on a node that returns.
func TestGlobalJob(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.fate["v1-setup"] = succeedsF
	m.accept("shop", svc("setup", "v1", 0, job, global))
	m.settled(t)
	m.join("n3")
	m.settled(t)
	m.powerOff("n2")
	m.settled(t)
	m.reboot("n2")
	m.settled(t)
	if n := m.startsOf("v1-setup"); n != 3 {
		t.Errorf("%d starts on 3 nodes: %v", n, m.created)
	}
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || h.Services[0].Desired != 3 {
		t.Errorf("health %+v", h)
	}
}
