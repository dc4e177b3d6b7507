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

// nodeCheck gives a service an x-jaco-healthcheck, which changes its hash.
func nodeCheck(path string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.NodeCheck = &desired.NodeCheck{Path: path, Port: 80, Interval: 5 * time.Second, Retries: 3}
		s.SpecHash += path
	}
}

// reportTrial reports the result of another spec's check for the running replica of a slot of web.
func (m *rollbackSim) reportTrial(t *testing.T, slot int, spec, failure string) {
	t.Helper()
	m.sendReport(m.get(t, "shop", "web", slot),
		cluster.ReplicaReport{Check: cluster.CheckState{Tried: spec, Failure: failure}})
}

// expectReplicas checks the specs that run, and that the replicas are still those with the given IDs.
func (m *rollbackSim) expectReplicas(t *testing.T, ids []string, runs string) {
	t.Helper()
	isStopping := slices.ContainsFunc(byValue(m.replicas), func(r *cluster.Replica) bool { return r.Stop })
	if !slices.Equal(m.byAge(), ids) || m.runs() != runs || isStopping {
		t.Fatalf("%s runs, want %s with the same replicas:\n%s", m.runs(), runs, tail(m.log.String()))
	}
}

func TestChangedCheckKeepsReplicas(t *testing.T) {
	for name, change := range map[string]func(*desired.Service){
		"start-first": pack, "stop-first": stopFirst, "data": volume("data"), "no check": noCheck,
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			dependent := svc("worker", "v1", 1, func(s *desired.Service) {
				s.DependsOn = []desired.Dependency{{Service: "web", Restart: true}}
			})
			m.commit("", svc("web", "v1", 1, change), dependent)
			m.run()
			ids := m.byAge()

			next := m.commit("", svc("web", "v1", 1, change, nodeCheck("/a")), dependent)
			m.run()
			m.expectReplicas(t, ids, "v1-web:1 v1-worker:1")
			if h := Health(m.input())[0]; h.State != status.HealthProgressing ||
				!strings.Contains(h.Reason, "trying the new healthcheck") {
				t.Errorf("during the trial, shop is %s: %s", h.State, h.Reason)
			}

			m.reportTrial(t, 1, "v1-web/a", "")
			m.run()
			m.expectReplicas(t, ids, "v1-web/a:1 v1-worker:1")
			if m.statuses["shop"].Converged != next {
				t.Errorf("the revision has not converged: %+v", m.statuses["shop"])
			}
		})
	}
}

func TestFailedCheckFailsRevision(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", svc("web", "v1", 2, stopFirst))
	m.run()
	ids := m.byAge()

	bad := m.commit("", svc("web", "v1", 2, stopFirst, nodeCheck("/a")))
	m.reportTrial(t, 1, "v1-web/a", "")
	m.run()
	m.expectReplicas(t, ids, "v1-web:1 v1-web/a:1")
	m.reportTrial(t, 2, "v1-web/a", "GET /a: 403 Forbidden")
	m.run()
	m.expectReplicas(t, ids, "v1-web:2")
	if st := m.statuses["shop"]; st.RolledBack != bad ||
		!strings.HasSuffix(st.Failure, "keeps its old check: GET /a: 403 Forbidden") {
		t.Errorf("recorded: %+v", st)
	}
}

func TestChangedCheckOfUnhealthyReplica(t *testing.T) {
	for failure, isReplaced := range map[string]bool{"": false, "no answer": true} {
		m := newRollbackSim(t, "n1")
		m.commit("", svc("web", "v1", 1, nodeCheck("/login")))
		m.run()
		m.commit("", svc("web", "v1", 1, nodeCheck("/")))
		stopped := m.hangAll()
		m.reportTrial(t, 1, "v1-web/", failure)
		m.run()
		if h := Health(m.input())[0]; (stopped() == 1) != isReplaced || h.State != status.HealthHealthy {
			t.Errorf("after the result %q, %d replicas were stopped, and shop is %s", failure, stopped(), h.State)
		}
	}
}

func TestChangedCheckDuringSharedFault(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1, volume("data"), nodeCheck("/a")))
	m.run()
	ids := m.byAge()
	next := m.commit("", svc("web", "v1", 1, volume("data"), nodeCheck("/b")))
	r := m.get(t, "shop", "web", 1)
	m.fate[r.ID] = turnsUnhealthy
	m.sendReport(r, cluster.ReplicaReport{
		Phase: cluster.Unhealthy, Reason: "GET /a: 503", ReasonCode: cluster.ReplicaStaysUnhealthy,
		Check: cluster.CheckState{Responds: true, Tried: "v1-web/b", Failure: "GET /b: 503"},
	})
	m.run()
	if !slices.Equal(m.byAge(), ids) || m.replicas[r.ID].Stop || m.statuses["shop"].RolledBack != next {
		t.Errorf("the replica must stay, and the revision must fail:\n%s", tail(m.log.String()))
	}
}
