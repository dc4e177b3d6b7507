package scheduler

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// TestJobWaitsForIndirectDependency updates a database that a job reaches through a connection pool.
func TestJobWaitsForIndirectDependency(t *testing.T) {
	for kind, first := range map[string]struct {
		version string
		fate    fate
	}{"new version": {"v1", succeedsF}, "retry": {"v2", exitsAfterStart}} {
		for _, name := range []string{"app", "task"} { // before and after db
			t.Run(kind+"/"+name, func(t *testing.T) {
				m, spec := newRollbackSim(t, "n1"), "v2-"+name
				commit := func(db, task string) {
					m.commit("", dbService(db), svc("pool", "v1", 1, needs("db", desired.Healthy)), svc(name, task, 1, job, notRestarted, needs("pool", desired.Healthy)))
					m.run()
				}
				m.fate[first.version+"-"+name] = first.fate
				commit("v1", first.version)
				before := m.startsOf(spec)
				m.fate[spec], m.fate["v2-db"] = succeedsF, hangs
				commit("v2", "v2")
				m.wantStarts(spec, before)
				if got := m.services["shop/"+name].Reason; got != "waiting for dependency db to be healthy" {
					t.Errorf("the reason is %q", got)
				}
				delete(m.fate, "v2-db")
				m.run()
				m.wantStarts(spec, before+1)
				m.wantConverged()
			})
		}
	}
}

// TestJobWaitsForRestartOfDependency runs a smoke test through a proxy that restarts with api.
func TestJobWaitsForRestartOfDependency(t *testing.T) {
	smoke := func(version string) desired.Service {
		return svc("smoke", version, 1, job, notRestarted, needs("front", desired.Healthy))
	}
	m := newProxySim(t, svc("api", "v1", 1))
	m.fate["v2-smoke"] = succeedsF
	m.commit("", svc("api", "v2", 1), proxy("v1"), smoke("v2"))
	m.run()
	if got := fmt.Sprint(m.created[3:]); got != "[v2-api v1-front v1-front v2-smoke]" {
		t.Errorf("created %s", got)
	}
	m.wantConverged()
}
