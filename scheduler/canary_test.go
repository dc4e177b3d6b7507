package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// canaryWeb returns the service web with a canary of two minutes.
func canaryWeb(version string, replicas int, change ...func(*desired.Service)) desired.Service {
	return svc("web", version, replicas, append(change, func(s *desired.Service) { s.Canary = 2 * time.Minute })...)
}

// compared sets the leader's comparison for the current rollout of shop/web. Each side has had 20 requests.
func (m *rollbackSim) compared(newErrors int64) {
	m.canaries = map[cluster.ServiceKey]traffic.Canary{{Deployment: "shop", Service: "web"}: {
		StartedAt: m.services["shop/web"].Rollout.StartedAt, Failed: newErrors > 0, Nodes: []string{"n1"},
		New: traffic.Counts{Requests: 20, Errors: newErrors}, Old: traffic.Counts{Requests: 20},
	}}
}

// canaryNote returns what status reports about the last canary of shop/web.
func (m *rollbackSim) canaryNote() string {
	m.storeEdits()
	return Status(diagnosis.Input{Snapshot: m.state.Read(), View: m.view,
		Now: m.now}).Deployments[0].Services[0].CanaryNote
}

func TestCanaryPasses(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(canaryWeb("v1", 1))
	m.wantConverged() // the first revision has nothing to compare with

	m.ship(canaryWeb("v2", 1))
	m.wantRunning("v1-web:1 v2-web:1")
	m.wantStatus("canary for 2m0s, no requests counted yet")
	m.rounds(80)
	m.wantRunning("v2-web:1")
	if note := m.canaryNote(); !strings.Contains(note, "too few requests to compare") {
		t.Errorf("without traffic, the note is %q", note)
	}

	m.ship(canaryWeb("v3", 1))
	m.compared(0)
	m.wantStatus("errors: new 0 of 20, old 0 of 20")
	m.rounds(80)
	m.wantRunning("v3-web:1")
	if note := m.canaryNote(); note != "" {
		t.Errorf("with traffic, the note is %q", note)
	}
}

func TestNewLeaderRepeatsTheCanary(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(canaryWeb("v1", 2))
	m.ship(canaryWeb("v2", 2))
	runUntil := func(end time.Time) {
		for m.now.Before(end) {
			m.rounds(1)
		}
	}
	runUntil(m.inPhase("v2-web", cluster.Healthy).HealthyAt.Add(100 * time.Second))
	m.elected = m.now
	runUntil(m.elected.Add(110 * time.Second))
	m.wantRunning("v1-web:2 v2-web:1")
	runUntil(m.elected.Add(6 * time.Minute))
	m.wantRunning("v2-web:2")
}

func TestFailedCanaryRollsBack(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.ship(canaryWeb("v1", 3))
	m.ship(canaryWeb("v2", 3))
	m.compared(20)
	m.rounds(20)
	m.wantRunning("v1-web:3")
	m.wantStarts("v1-web", 3)
	m.wantStatus("the previous release is serving; ")
	m.wantStatus("the new replicas failed 20 of 20 requests, and the old replicas 0 of 20 (counted by n1)")

	m.ship(canaryWeb("v3", 3)) // the leader still has the old result
	m.wantRunning("v1-web:3 v3-web:1")
	m.compared(20)
	m.rounds(20)
	m.pushTag(signing.ActionRetry, "")
	m.rounds(60)
	m.wantRunning("v3-web:3")
}

func TestFailedCanaryPauses(t *testing.T) {
	m := newRollbackSim(t, "n1")
	pauses := updates(func(u *desired.Update) { u.FailureAction = desired.Pause })
	m.ship(canaryWeb("v1", 1, pauses))
	m.ship(canaryWeb("v2", 1, pauses))
	m.compared(20)
	m.rounds(5)
	m.canaries = nil // the leader forgets the comparison of a paused rollout
	m.rounds(200)
	m.wantStatus("the new replicas failed 20 of 20 requests")
	if m.inPhase("v1-web", cluster.Healthy) == nil {
		t.Errorf("the old replica has stopped: %s", m.runs())
	}
}

func TestCanaryDelaysNoOtherChange(t *testing.T) {
	m := newRollbackSim(t, "n1")
	first := m.ship(canaryWeb("v1", 1))
	m.ship(canaryWeb("v2", 1))
	m.rounds(80)
	m.ship(canaryWeb("v2", 2))
	m.wantConverged()
	m.pushTag(signing.ActionRestart, "web")
	m.rounds(40)
	m.wantAction(status.TagDone, "")
	m.requestRollback("alice", first, 1)
	m.wantRunning("v1-web:1")
}
