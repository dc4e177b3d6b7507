package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// restartsWith adds a dependency with restart: true.
func restartsWith(name string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.DependsOn = append(s.DependsOn, desired.Dependency{Service: name, Condition: desired.Started, Required: true, Restart: true})
	}
}

func proxy(version string) desired.Service { return svc("front", version, 2, restartsWith("api")) }

// newProxySim returns a converged deployment with two replicas of front, which restarts with api.
func newProxySim(t *testing.T, more ...desired.Service) *rollbackSim {
	m := newRollbackSim(t, "n1", "n2", "n3")
	m.commit("", append(more, proxy("v1"))...)
	m.run()
	m.wantConverged()
	m.wantStarts("v1-front", 2)
	return m
}

// restarts runs the cluster until it is idle. Meanwhile a replica of the dependent must always serve,
// and the deployment must not be Healthy before the dependent's spec has had the given number of
// starts.
func (m *rollbackSim) restarts(spec string, starts int) {
	for i := 0; i < 300 && m.step(); i++ {
		if m.startsOf(spec) < starts && Health(m.input())[0].State == status.HealthHealthy {
			m.t.Fatalf("the deployment is Healthy after %d starts of %s\n%s", m.startsOf(spec), spec, tail(m.log.String()))
		}
		if m.inPhase(spec, cluster.Healthy) == nil {
			m.t.Fatalf("no replica of %s serves\n%s", spec, tail(m.log.String()))
		}
	}
	m.wantStarts(spec, starts)
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || Compute(m.input()).Plan != nil {
		m.t.Fatalf("the deployment is %s: %s\n%s", h.State, h.Reason, tail(m.log.String()))
	}
}

func TestDependentRestartsAfterUpdate(t *testing.T) {
	for name, change := range map[string]func(*desired.Service){
		"start-first": func(*desired.Service) {}, "stop-first": stopFirst, "without a healthcheck": noCheck,
		"with a delay": updates(func(u *desired.Update) { u.Delay = time.Minute }),
	} {
		t.Run(name, func(t *testing.T) {
			m := newProxySim(t, svc("api", "v1", 3, change))
			m.commit("", svc("api", "v2", 3, change), proxy("v1"))
			m.restarts("v1-front", 4)
			m.wantConverged()
			if got := fmt.Sprint(m.created[5:]); got != "[v2-api v2-api v2-api v1-front v1-front]" {
				t.Errorf("created %s", got)
			}
		})
	}
}

func TestDependentIsReplacedOnceWhenBothChange(t *testing.T) {
	m := newProxySim(t, svc("api", "v1", 2))
	m.commit("", svc("api", "v2", 2), proxy("v2"))
	m.runUntil("front to be updated", func() bool { return m.startsOf("v2-front") > 0 })
	if r := m.inPhase("v1-api", cluster.Healthy); r != nil && !r.Stop {
		t.Error("the new front starts while the old api is in DNS")
	}
	m.run()
	m.wantStarts("v2-front", 2)
	m.wantConverged()
}

func TestDependentRestartsForNewAddress(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2", "n3")
	m.commit("", svc("api", "v1", 1, hosts("n1", "n2")), svc("front", "v1", 2, restartsWith("api"), hosts("n3")))
	m.run()
	m.report(m.get(t, "shop", "api", 1), cluster.Failed, "panic", 2) // the next replica gets the same address
	m.restarts("v1-front", 2)
	m.powerOff(m.get(t, "shop", "api", 1).Node)
	m.restarts("v1-front", 4)
}

func TestDependentsRestartInChain(t *testing.T) {
	for _, names := range nameOrders {
		m := newRollbackSim(t, "n1")
		for _, version := range []string{"v1", "v2"} {
			m.commit("", svc(names[0], version, 1), svc(names[1], "v1", 1, restartsWith(names[0])), svc(names[2], "v1", 1, restartsWith(names[0]), restartsWith(names[1])))
			m.run()
		}
		if got, want := fmt.Sprint(m.created[3:]), fmt.Sprintf("[v2-%s v1-%s v1-%s]", names[0], names[1], names[2]); got != want {
			t.Errorf("created %s, want %s", got, want)
		}
		m.wantConverged()
	}
}

func TestDependentRestartsAfterJob(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.fate["v1-api"], m.fate["v2-api"] = succeedsF, succeedsF
	for _, version := range []string{"v1", "v2"} {
		m.commit("", svc("api", version, 1, job), proxy("v1"), svc("task", "v1", 1, job, restartsWith("api")))
		m.fate["v1-task"] = succeedsF
		m.run()
	}
	m.wantStarts("v1-front", 4)
	m.wantStarts("v1-task", 1)
	m.wantConverged()
}

func TestDependentDoesNotRestart(t *testing.T) {
	t.Run("upgrade", func(t *testing.T) {
		m := newRollbackSim(t, "n1")
		m.commit("", svc("api", "v1", 1), proxy("v1"))
		m.run()
		m.services["shop/front"].Dependencies = nil // as release 0.2 stored it
		m.restarts("v1-front", 2)
		m.commit("", svc("api", "v3", 1), proxy("v1"))
		m.restarts("v1-front", 4)
	})
	t.Run("the setting is added", func(t *testing.T) {
		m := newProxySim(t, svc("api", "v1", 1), svc("db", "v1", 1))
		m.commit("", svc("api", "v1", 1), svc("db", "v1", 1), svc("front", "v1", 2, restartsWith("api"), restartsWith("db")))
		m.restarts("v1-front", 2)
	})
	t.Run("the update fails", func(t *testing.T) {
		m := newProxySim(t, svc("api", "v1", 1))
		m.fate["v2-api"] = turnsUnhealthy
		m.commit("", svc("api", "v2", 1), proxy("v1"))
		m.run()
		m.wantStarts("v1-front", 2)
	})
	t.Run("zero replicas", func(t *testing.T) {
		m := newProxySim(t, svc("api", "v1", 1))
		m.commit("", svc("api", "v1", 0), proxy("v1"))
		m.restarts("v1-front", 2)
	})
	t.Run("cycle", func(t *testing.T) {
		m := newProxySim(t, svc("api", "v1", 1))
		m.commit("", svc("api", "v2", 1, restartsWith("front")), proxy("v1"))
		m.restarts("v1-front", 2)
		m.wantStarts("v2-api", 1)
	})
}

func TestDependentFollowsRollback(t *testing.T) {
	m := newProxySim(t, svc("api", "v1", 1), svc("web", "v1", 1))
	m.fate["v2-web"] = hangs
	m.commit("", svc("api", "v2", 1), proxy("v1"), svc("web", "v2", 1))
	m.run()
	m.wantStarts("v1-front", 4)
	m.fate["v2-web"] = turnsUnhealthy
	m.run()
	m.wantRunning("v1-api:1 v1-front:2 v1-web:1")
	m.wantStarts("v1-front", 6)
}

// TestFailedRestartRollsBack updates api to a version with which front cannot start.
func TestFailedRestartRollsBack(t *testing.T) {
	m := newProxySim(t, svc("api", "v1", 1))
	m.fate["v1-front"] = crashes
	m.commit("", svc("api", "v2", 1), proxy("v1"))
	m.runUntil("the rollback", func() bool { return m.startsOf("v1-api") == 2 })
	delete(m.fate, "v1-front")
	m.run()
	m.wantRunning("v1-api:1 v1-front:2")
	if front, api := m.get(t, "shop", "front", 2), m.get(t, "shop", "api", 1); !front.CreatedAt.After(api.CreatedAt) {
		t.Error("front was not replaced after the rollback")
	}
}

func TestDependentFollowsBlockedDependency(t *testing.T) {
	pauses := updates(func(u *desired.Update) { u.FailureAction = desired.Pause })
	m := newProxySim(t, svc("api", "v1", 2, pauses))
	m.commit("", svc("api", "v2", 2, pauses), proxy("v1"))
	m.await("v2-api", cluster.Healthy)
	m.fate["v2-api"] = crashes
	m.run()
	m.wantRunning("v1-api:1 v1-front:2 v2-api:1")
	m.wantStarts("v1-front", 4)
}

// TestDependentSawFailedUpdate restarts a replica of front while DNS has the address of an api that
// is later rolled back.
func TestDependentSawFailedUpdate(t *testing.T) {
	m := newProxySim(t, svc("api", "v1", 1))
	m.fate["v2-api"] = hangs
	m.commit("", svc("api", "v2", 1), proxy("v1"))
	m.run()
	m.report(m.get(t, "shop", "front", 1), cluster.Failed, "panic", 2)
	m.run()
	m.wantStarts("v1-front", 3)
	m.fate["v2-api"] = turnsUnhealthy
	m.run()
	m.wantStarts("v1-front", 5)
}
