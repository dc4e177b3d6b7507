package node

import (
	"errors"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestExecsWaitForUpgrade checks that a node sends no docker-exec event to a cluster that may have
// an older leader, and that a current leader accepts the event from a worker.
func TestExecsWaitForUpgrade(t *testing.T) {
	r := newGuardRig(t)
	r.apply(guardGenesis(), &cluster.SetFormat{Format: cluster.FormatRelease2})
	events := []cluster.Event{{Type: cluster.EventManualExec, Node: "worker"}}
	if err := r.member.recordExecs(t.Context(), events); !errors.Is(err, cluster.ErrFormat) {
		t.Errorf("got error %v, want ErrFormat", err)
	}
	check(t, (&logGate{node: "n1", state: r.member.state}).permitEvents("worker", events))
}
