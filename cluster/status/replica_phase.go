package status

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// correctPhase replaces the phase and reason that status shows for a running replica if the replica
// cannot serve its clients, because its node has an outage or a routed port is closed.
func correctPhase(in Input, r *cluster.Replica, shown *Replica) {
	if !shown.Phase.Live() {
		return
	}
	if outage := outageOf(in.Snapshot, r.Node); outage != "" {
		shown.Phase, shown.Reason = cluster.Unknown, outage
		return
	}
	port := closedPort(in, r)
	if port == 0 || r.Phase == cluster.Unhealthy {
		return
	}
	shown.Phase, shown.Reason = cluster.Running, r.Ports.Describe(port)
	if r.Ports.Dropped.Has(port) {
		shown.Phase = cluster.Unhealthy
	}
}

// outageOf returns the outage of the named node, or ""; see cluster.Node.Outage.
func outageOf(s *cluster.Snapshot, name string) string {
	if n, known := s.Node(name); known {
		return n.Outage()
	}
	return ""
}

// closedPort returns a routed port on which r refuses connections, or 0.
func closedPort(in Input, r *cluster.Replica) uint16 {
	if r.Ports.Closed == "" || in.View == nil {
		return 0
	}
	return verified.ScheduledView(in.Snapshot, in.View).Deployments[r.Deployment].ClosedPort(r)
}
