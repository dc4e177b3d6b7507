package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestUpgradeRepeatsNoRun starts from the records of a rollback by a version of JACO that did not
// repeat the older job.
func TestUpgradeRepeatsNoRun(t *testing.T) {
	m, commit := newAssetsShop(t)
	first := *m.get(t, "shop", "assets", 1)
	commit("v2")
	m.run()
	delete(m.replicas, m.get(t, "shop", "assets", 1).ID)
	m.replicas[first.ID], m.created = &first, nil
	m.run()
	m.wantStarts("v1-assets", 0)
	commit("v1")
	m.run()
	m.wantStarts("v1-assets", 1)
	m.wantConverged()
}

func TestCompletedJobDoesNotWaitForDependency(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.fate["v1-task"] = succeedsF
	m.commit("", dbService("v1"), svc("task", "v1", 1, job, needs("db", desired.Healthy)))
	m.run()
	m.fate["v1-db"] = hangs
	m.report(m.get(t, "shop", "db", 1), cluster.Failed, "panic", 2)
	m.run()
	if got := m.services["shop/task"].Reason; got != "" {
		t.Errorf("the reason of the completed job is %q", got)
	}
}

// TestRestartPolicyMarksServer fixes a worker whose first version exited with status 0.
func TestRestartPolicyMarksServer(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.fate["v1-worker"] = succeedsF
	for _, version := range []string{"v1", "v2"} {
		m.commit("", svc("worker", version, 1, notRestarted))
		m.run()
	}
	m.commit("", svc("worker", "v3", 1, noCheck))
	m.run()
	m.wantRunning("v3-worker:1")
}
