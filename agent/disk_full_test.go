package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// TestEngineMessageDoesNotMarkNode checks that ErrNoSpace, whose text a compose file can influence, does not mark
// a disk that accepts writes.
func TestEngineMessageDoesNotMarkNode(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.keepsImages()
		w.advance(time.Second)
		w.engine.set("every start fails", func() { w.engine.faults["start"] = slices.Repeat([]error{engine.ErrNoSpace}, 100) })
		w.state.assign(assigned("a")...)
		w.advance(2 * time.Minute)
		if strings.Contains(w.lastNodeState(), "disk-full") {
			t.Errorf("the node is marked: %s", w.lastNodeState())
		}
	})
}

func TestStopOutcomeOnFullDisk(t *testing.T) {
	now := time.Unix(1, 0)
	for name, tt := range map[string]struct {
		due, started time.Time
		container    *engine.Container
		phase        cluster.Phase
		code         cluster.ReplicaReason
	}{
		"replica":                 {phase: cluster.Stopped, code: cluster.ReplicaDiskFull},
		"run":                     {due: now, phase: cluster.Rejected, code: cluster.ReplicaDiskFull},
		"run with a container":    {due: now, container: &engine.Container{Status: engine.StatusCreated}, phase: cluster.Rejected, code: cluster.ReplicaDiskFull},
		"run that started late":   {due: now, started: now, phase: cluster.Stopped},
		"run that has just ended": {due: now, container: &engine.Container{Status: engine.StatusExited}, phase: cluster.Stopped},
	} {
		m := memory{startedAt: tt.started}
		r := cluster.Replica{Service: "backup", Due: tt.due, Stop: true, Reason: "no space", ReasonCode: cluster.ReplicaDiskFull}
		if o := m.stopOutcome(r, tt.container, outcome{phase: cluster.Stopped}); o.phase != tt.phase || o.code != tt.code {
			t.Errorf("%s: the outcome is %+v", name, o)
		}
	}
}
