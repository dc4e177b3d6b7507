package scheduler

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// daemonRestartTimeout is how long the replicas of a node count as healthy after its jacod has
// stopped. A restart takes less time. Afterwards the last reports are too old to rely on.
const daemonRestartTimeout = 20 * time.Second

// hasOutage reports whether the replicas of the named node cannot be assumed to run.
func (ns *nodeSet) hasOutage(name string) bool {
	n := ns.named(name)
	return n != nil && !n.removed && n.record.Outage() != ""
}

// outageReason describes a slot whose replica is on a node with an outage, or returns "".
func (s *service) outageReason(nodes *nodeSet) string {
	for _, r := range s.replicas {
		if r.Phase.Live() && !r.Stop && nodes.hasOutage(r.Node) {
			return fmt.Sprintf("slot %d is not known to be running, because %s", r.Slot, nodes.named(r.Node).record.Outage())
		}
	}
	return ""
}

// silenceReason describes a slot whose replica may have stopped unnoticed, because its node has
// stopped reporting. It returns "" if there is no such slot.
func (s *service) silenceReason(nodes *nodeSet, now time.Time) string {
	for _, r := range s.replicas {
		switch n := nodes.named(r.Node); {
		case n == nil || !r.Phase.Live() || r.Stop:
		case n.state == cluster.NodeSuspect:
			return fmt.Sprintf("slot %d gets no traffic, because node %s is %s", r.Slot, n.name, n.state)
		case n.record.Cause == cluster.NodeStopping && now.Sub(n.since) > daemonRestartTimeout:
			return fmt.Sprintf("slot %d is not known to be running, because jacod on node %s is stopped", r.Slot, n.name)
		}
	}
	return ""
}
