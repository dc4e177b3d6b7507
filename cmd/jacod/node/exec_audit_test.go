package node

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestWorkerMayRecordAnExec(t *testing.T) {
	r := newGuardRig(t)
	r.apply(guardGenesis())
	events := []cluster.Event{{Type: cluster.EventManualExec, Node: "worker"}}
	check(t, (&logGate{node: "n1", state: r.member.state}).permitEvents("worker", events))
}
