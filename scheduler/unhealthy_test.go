package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// hangAll lets every replica stay unhealthy. The result counts those that have been stopped since.
func (m *rollbackSim) hangAll() (stopped func() int) {
	ids := m.byAge()
	for _, id := range ids {
		m.fate[id] = turnsUnhealthy
		m.sendReport(m.replicas[id], cluster.ReplicaReport{Phase: cluster.Unhealthy, Reason: "hangs", ReasonCode: cluster.ReplicaStaysUnhealthy})
	}
	return func() (count int) {
		for _, id := range ids {
			if r := m.replicas[id]; r == nil || r.Stop {
				count++
			}
		}
		return count
	}
}

func TestUnhealthyReplicaIsReplaced(t *testing.T) {
	type changes = []func(*desired.Service)
	setting := func(enabled bool) func(*desired.Service) {
		return func(s *desired.Service) { s.ReplaceUnhealthy = &desired.ReplaceUnhealthy{Enabled: enabled} }
	}
	for name, tt := range map[string]struct {
		changes  changes
		replaced bool
	}{
		"default":       {nil, true},
		"host port":     {changes{hostPort(8083)}, true},
		"global":        {changes{global}, true},
		"disabled":      {changes{setting(false)}, false},
		"data":          {changes{volume("data")}, false},
		"data, enabled": {changes{volume("data"), setting(true)}, true},
		"restart: no":   {changes{restarts(desired.Restart{Condition: desired.RestartNone})}, false},
		"on-failure":    {changes{restarts(desired.Restart{Condition: desired.RestartOnFailure})}, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.commit("", svc("web", "v1", 1, tt.changes...))
			m.run()
			stopped := m.hangAll()
			reason := Health(m.input())[0].Reason
			if !strings.Contains(reason, "jaco audit review shop/web --restart --sign") || strings.Contains(reason, "are replaced") != tt.replaced {
				t.Errorf("status: %s", reason)
			}
			if m.run(); (stopped() == 1) != tt.replaced {
				t.Fatalf("%d replicas were stopped:\n%s", stopped(), tail(m.log.String()))
			}
			isAnnounced := slices.ContainsFunc(m.emitted, func(e cluster.Event) bool {
				return e.Type == cluster.EventReplicaReplaced && strings.HasSuffix(e.Message, "stays unhealthy: hangs")
			})
			if isAnnounced != tt.replaced {
				t.Errorf("events = %+v", m.emitted)
			}
			if r := m.get(t, "shop", "web", 1); !tt.replaced {
				m.pushTag(signing.ActionRestart, "web")
				m.run()
			} else if r.Attempt != 1 || r.Restarts.Count != 1 || r.Restarts.Reason != "hangs" {
				t.Errorf("the replacement has attempt %d and restarts %+v", r.Attempt, r.Restarts)
			}
			if h := Health(m.input())[0]; h.State != status.HealthHealthy {
				t.Errorf("shop is %s: %s", h.State, h.Reason)
			}
		})
	}
}

func TestUnhealthyReplicasAreReplacedOneAtATime(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", svc("web", "v1", 3))
	m.run()
	m.fate["v1-web"] = turnsUnhealthy
	stopped := m.hangAll()
	if m.rounds(120); stopped() != 1 {
		t.Fatalf("%d replicas were stopped before a replacement was healthy", stopped())
	}
	delete(m.fate, "v1-web")
	if m.run(); stopped() != 3 {
		t.Errorf("%d replicas were replaced, want 3", stopped())
	}
}

func TestUnhealthyReplicaStaysIfNoneWouldFollow(t *testing.T) {
	for name, prepare := range map[string]func(*rollbackSim){
		"no attempt is left": func(m *rollbackSim) { m.hangAll() },
		"the node is paused": func(m *rollbackSim) { m.setAvailability("n1", desired.NodePause) },
	} {
		m := newRollbackSim(t, "n1")
		m.commit("", svc("web", "v1", 1, restarts(desired.Restart{Condition: desired.RestartAny, MaxAttempts: 1})))
		m.run()
		prepare(m)
		m.rounds(20)
		stopped := m.hangAll()
		if m.rounds(20); stopped() != 0 {
			t.Errorf("%s: the replica was stopped", name)
		}
	}
}

func TestUpgradeReplacesNoUnhealthyReplica(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1))
	m.run()
	m.services["shop/web"].Heals = false // as release 0.4 stored it
	stopped := m.hangAll()
	if m.run(); stopped() != 0 {
		t.Fatal("the upgrade replaced a replica")
	}
	m.commit("", svc("web", "v2", 1))
	m.run()
	stopped = m.hangAll()
	if m.run(); stopped() != 1 {
		t.Error("the replica was not replaced after the service's next change")
	}
}

// newSharedFault returns a service with three replicas that all respond to their check with errors. The function
// counts those that have been stopped since.
func newSharedFault(t *testing.T) (m *rollbackSim, stopped func() int) {
	m = newRollbackSim(t, "n1")
	usesDatabase := func(s *desired.Service) { s.DependsOn = []desired.Dependency{{Service: "db"}} }
	m.commit("", svc("db", "v1", 1), svc("web", "v1", 3, nodeCheck("/"), usesDatabase))
	m.run()
	var ids []string
	for slot := 1; slot <= 3; slot++ {
		r := m.get(t, "shop", "web", slot)
		ids = append(ids, r.ID)
		m.fate[r.ID] = turnsUnhealthy
		m.sendReport(r, cluster.ReplicaReport{
			Phase: cluster.Unhealthy, Reason: "GET /: 503", ReasonCode: cluster.ReplicaStaysUnhealthy,
			Check: cluster.CheckState{Responds: true},
		})
	}
	return m, func() int {
		return len(slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
			return m.replicas[id] != nil && !m.replicas[id].Stop
		}))
	}
}

// planAfter lets time pass, and applies one plan.
func (m *rollbackSim) planAfter(d time.Duration) {
	m.now = m.now.Add(d)
	m.plan()
}

func TestSharedFaultReplacesOneReplicaLate(t *testing.T) {
	m, stopped := newSharedFault(t)
	m.fate["v1-web/"] = turnsUnhealthy
	if reason := Health(m.input())[0].Reason; !strings.Contains(reason, "a service that it uses, such as db.") {
		t.Errorf("status: %s", reason)
	}
	if m.planAfter(sharedFaultTimeout - time.Minute); stopped() != 0 {
		t.Fatalf("%d replicas were stopped early", stopped())
	}
	m.run()
	if m.planAfter(24 * time.Hour); stopped() != 1 {
		t.Errorf("%d replicas were stopped within a day, want 1", stopped())
	}
}

func TestReplicasMayRecoverAfterSharedFault(t *testing.T) {
	m, stopped := newSharedFault(t)
	m.planAfter(3 * time.Minute)
	m.sendReport(m.get(t, "shop", "web", 1), cluster.ReplicaReport{Phase: cluster.Healthy})
	if m.planAfter(5 * time.Second); stopped() != 0 {
		t.Fatal("a replica was stopped before its next check")
	}
	if m.planAfter(time.Minute); stopped() != 1 {
		t.Errorf("%d replicas were stopped while another had served for a minute, want 1", stopped())
	}
}

func TestHungReplicaIsReplacedDuringSharedFault(t *testing.T) {
	m, stopped := newSharedFault(t)
	hung := m.get(t, "shop", "web", 3)
	m.sendReport(hung, cluster.ReplicaReport{Phase: cluster.Unhealthy, Reason: "no answer",
		ReasonCode: cluster.ReplicaStaysUnhealthy})
	if m.planAfter(time.Second); stopped() != 1 || !m.replicas[hung.ID].Stop {
		t.Errorf("%d replicas were stopped, want only the hung replica", stopped())
	}
}
