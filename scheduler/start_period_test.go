package scheduler

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestMoveAllowsForStartPeriod checks that a move waits for the start period that the node reports,
// which the spec does not show if it comes from the image.
func TestMoveAllowsForStartPeriod(t *testing.T) {
	m := lopsided(t, svc("web", "v1", 4))
	id := cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 5)
	m.fate[id] = hangs
	for i := 0; m.replicas[id] == nil || m.replicas[id].Phase != cluster.Running; i++ {
		if i == 100 {
			t.Fatalf("the move did not start:\n%s", tail(m.log.String()))
		}
		m.now = m.now.Add(time.Minute)
		m.round()
	}
	m.sendReport(m.replicas[id], cluster.ReplicaReport{Phase: cluster.Running, StartPeriod: time.Hour})
	started := m.now
	m.settled(t)
	if got, want := m.services["shop/web"].Rollout.Reason, "slot 1 did not move from n1 to n3: the new replica did not become healthy within 1h15m0s"; got != want || m.now.Sub(started) < time.Hour {
		t.Errorf("%q after %s, want %q", got, m.now.Sub(started), want)
	}
}

func TestClosedPortAllowsForStartPeriod(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80", Other: "3000"}
	m.push(80, svc("web", "v2", 1))
	m.run(10 * time.Second)
	for _, id := range m.byAge() {
		m.sendReport(m.replicas[id], cluster.ReplicaReport{StartPeriod: 3 * wrongPortTimeout})
	}
	m.run(2 * wrongPortTimeout)
	m.wantRolledBack(false)
	m.run(2 * wrongPortTimeout)
	m.wantRolledBack(true)
}
