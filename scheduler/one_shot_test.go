package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// newAssetsShop returns a converged deployment in which web waits for the job assets, and a function
// that commits a version of both services.
func newAssetsShop(t *testing.T) (*rollbackSim, func(version string)) {
	m := newRollbackSim(t, "n1")
	m.fate["v1-assets"], m.fate["v2-assets"], m.fate["v2-web"] = succeedsF, succeedsF, exitsAfterStart
	commit := func(version string) {
		m.commit("", svc("assets", version, 1, job, notRestarted), svc("web", version, 1, stopFirst, needs("assets", desired.Completed)))
	}
	commit("v1")
	m.run()
	return m, commit
}

func (m *rollbackSim) wantConverged() {
	if want := m.view.Deployments["shop"].Revision; m.statuses["shop"].Converged != want {
		m.t.Fatalf("revision %s has not converged: %+v\n%s", want.Short(), Health(m.input())[0], tail(m.log.String()))
	}
}

func TestOneShotRunsAgainAfterRollback(t *testing.T) {
	for outcome, runs := range map[fate]int{succeedsF: 2, exitsAfterStart: 2, crashes: 1} {
		t.Run(string(outcome), func(t *testing.T) {
			m, commit := newAssetsShop(t)
			m.fate["v2-assets"] = outcome
			commit("v2")
			m.run()
			m.wantRunning("v1-web:1")
			m.wantStarts("v1-assets", runs)
			if outcome == succeedsF && !slices.Equal(m.created[len(m.created)-2:], []string{"v1-assets", "v1-web"}) {
				t.Errorf("web did not wait for the new run: %v", m.created)
			}
			commit("v1")
			m.run()
			m.wantStarts("v1-assets", runs)
			m.wantConverged()
		})
	}
}

// TestOneShotRunsAgainAfterEarlyRevert reverts a commit before its run has started.
func TestOneShotRunsAgainAfterEarlyRevert(t *testing.T) {
	m, commit := newAssetsShop(t)
	commit("v2")
	m.await("v2-assets", cluster.Preparing)
	commit("v1")
	m.run()
	m.wantStarts("v1-assets", 2)
	m.wantConverged()
}

func TestRollbackSurvivesFailedRerun(t *testing.T) {
	m, commit := newAssetsShop(t)
	m.fate["v1-assets"] = exitsAfterStart
	commit("v2")
	m.run()
	m.wantRunning("v1-web:1")
	m.wantStarts("v1-assets", 2)
	m.fate["v1-assets"] = succeedsF
	commit("v1")
	m.run()
	m.wantStarts("v1-assets", 3)
	m.wantConverged()
}

func TestPausedJobDoesNotRunPreviousSpec(t *testing.T) {
	pauses := updates(func(u *desired.Update) { u.FailureAction = desired.Pause })
	m := newRollbackSim(t, "n1")
	m.fate["v1-task"], m.fate["v2-task"] = succeedsF, exitsAfterStart
	for _, version := range []string{"v1", "v2"} {
		m.commit("", svc("task", version, 1, job, pauses))
		m.run()
	}
	m.wantStarts("v1-task", 1)
	m.wantStarts("v2-task", maxStarts)
	m.commit("", svc("task", "v1", 1, job, pauses))
	m.run()
	m.wantStarts("v1-task", 2)
}

// TestCommitWaitsForOneShot changes a one-shot service that has no dependents, and its database,
// during a run.
func TestCommitWaitsForOneShot(t *testing.T) {
	for kind, change := range map[string]func(*desired.Service){"job": job, "not restarted": notRestarted} {
		for end, code := range map[string]int{"completes": 0, "is stopped manually": 143} {
			t.Run(kind+" "+end, func(t *testing.T) {
				m := newRollbackSim(t, "n1")
				m.fate["v1-task"], m.fate["v3-task"] = succeedsF, succeedsF
				commit := func(db, task string) {
					m.commit("", dbService(db), svc("task", task, 1, change, needs("db", desired.Healthy)))
					m.run()
				}
				commit("v1", "v1")
				commit("v1", "v2")
				commit("v3", "v3")
				m.now = m.now.Add(time.Hour)
				m.run()
				m.wantRunning("v1-db:1 v2-task:1")
				m.wantStatus("waiting for the job task of revision ")
				m.report(m.inPhase("v2-task", cluster.Running), cluster.Failed, "", code)
				m.run()
				m.wantStarts("v2-task", 1)
				m.wantStarts("v3-task", 1)
				m.wantConverged()
			})
		}
	}
}

func TestNextVersionWaitsForAllSlots(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", svc("task", "v1", 2, job))
	m.run()
	m.commit("", svc("task", "v2", 2, job))
	m.report(m.get(t, "shop", "task", 1), cluster.Failed, "", 0)
	m.run()
	m.wantRunning("v1-task:1")
	m.report(m.get(t, "shop", "task", 2), cluster.Failed, "", 0)
	m.run()
	m.wantRunning("v2-task:2")
}

func TestServerWithoutRestartsIsUpdated(t *testing.T) {
	for name, tt := range map[string]struct {
		first  fate
		change func(*desired.Service)
	}{
		"never completed":         {"", func(*desired.Service) {}},
		"completed, with a port":  {succeedsF, hostPort(80)},
		"completed, with a check": {succeedsF, func(s *desired.Service) { s.Container.Healthcheck = svc("", "", 0).Container.Healthcheck }},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.fate["v1-web"] = tt.first
			for _, version := range []string{"v1", "v2", "v3"} {
				m.commit("", svc("web", version, 1, notRestarted, tt.change))
				m.run()
			}
			m.wantRunning("v3-web:1")
		})
	}
}

// TestTimedOutRunFails checks that the reason of a run that its node has stopped reaches the status.
func TestTimedOutRunFails(t *testing.T) {
	const why = "stopped after exceeding its time limit of 10m (x-jaco-timeout)"
	for kind, change := range map[string]func(*desired.Service){"one-shot": notRestarted, "scheduled": every("0 13 1 3 *")} {
		m := newRollbackSim(t, "n1")
		m.commit("", svc("task", "v1", 1, job, change))
		m.report(m.await("v1-task", cluster.Running), cluster.Failed, why, 143)
		m.plan()
		if got := m.services["shop/task"].Reason; !strings.HasSuffix(got, why) || m.startsOf("v1-task") != 1 {
			t.Errorf("%s: the reason is %q after %v", kind, got, m.created)
		}
	}
}
