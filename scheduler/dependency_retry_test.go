package scheduler

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func notRestarted(s *desired.Service) {
	noCheck(s)
	s.Restart.Condition = desired.RestartNone
}

// TestRetryWaitsForDependencies fixes a failed service with a commit that changes only its database.
func TestRetryWaitsForDependencies(t *testing.T) {
	for kind, change := range map[string][]func(*desired.Service){
		"job": {job}, "job without restarts": {job, notRestarted}, "one-shot service": {notRestarted}, "server": {},
	} {
		for history, rolledBack := range map[string]bool{"first revision": false, "after a rollback": true} {
			for _, name := range []string{"app", "task"} { // before and after db
				t.Run(kind+"/"+history+"/"+name, func(t *testing.T) {
					task := func(version string) desired.Service {
						return svc(name, version, 1, append(change, needs("db", desired.Healthy))...)
					}
					m, spec := newRollbackSim(t, "n1"), "v2-"+name
					if kind != "server" {
						m.fate["v1-"+name] = succeedsF
					}
					if rolledBack {
						m.commit("", dbService("v1"), task("v1"))
						m.run()
					}
					m.fate[spec] = exitsAfterStart
					m.commit("", dbService("v1"), task("v2"))
					m.run()
					m.runUntil("the last attempt to end", func() bool { return m.get(t, "shop", name, 1).Phase.Final() || rolledBack })
					failures, earlier := m.startsOf(spec), m.startsOf("v1-"+name)

					m.fate[spec], m.fate["v2-db"] = m.fate["v1-"+name], hangs
					fixed := m.commit("", dbService("v2", sameImage), task("v2"))
					m.run()
					m.wantStarts(spec, failures)
					m.wantStarts("v1-"+name, earlier)
					if got := m.services["shop/"+name].Reason; got != "waiting for dependency db to be healthy" {
						t.Errorf("the reason is %q", got)
					}
					delete(m.fate, "v2-db")
					m.run()
					m.wantStarts(spec, failures+1)
					if m.statuses["shop"].Converged != fixed {
						t.Errorf("recorded %+v", m.statuses["shop"])
					}
				})
			}
		}
	}
}

func TestLostRunWaitsForDependencies(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", svc("db", "v1", 1, hosts("n1")), svc("task", "v1", 1, job, needs("db", desired.Healthy), hosts("n1")))
	m.await("v1-task", cluster.Running)
	m.fate["v1-db"] = hangs
	m.powerOff("n1")
	m.run()
	m.reboot("n1")
	m.run()
	m.wantRunning("v1-db:1")
	delete(m.fate, "v1-db")
	m.run()
	m.wantRunning("v1-db:1 v1-task:1")
}

func TestScheduledRunWaitsForUpdatedDependency(t *testing.T) {
	report := svc("report", "v1", 1, every("*/5 * * * *"), needs("db", desired.Healthy))
	m := newJobSim(t, svc("db", "v1", 1, stopFirst), report)
	m.elapse(6 * time.Minute)
	m.want("before the update", "12:05")
	m.fate["v2-db"] = hangs
	m.accept("shop", svc("db", "v2", 1, stopFirst), report)
	m.elapse(5 * time.Minute)
	m.want("while db starts")
	delete(m.fate, "v2-db")
	m.elapse(time.Minute)
	m.want("after the update", "12:10")
}

func TestScheduledRunIgnoresBlockedUpdate(t *testing.T) {
	report := svc("report", "v1", 1, every("*/5 * * * *"), restartsWith("db"))
	m := newJobSim(t, svc("db", "v1", 1), report)
	m.elapse(time.Minute)
	m.accept("shop", svc("db", "v2", 1, memory(100*gib)), report)
	m.elapse(10 * time.Minute)
	m.want("while no node can take the new db", "12:05", "12:10")
}
