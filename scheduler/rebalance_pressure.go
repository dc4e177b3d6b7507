package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// anyPressure reports whether any node is under CPU or memory pressure.
func (rb *rebalancer) anyPressure() bool {
	for i := range rb.nodes.all {
		if rb.nodes.all[i].pressure.Short != "" {
			return true
		}
	}
	return false
}

// pressureMove returns a move that relieves a node under pressure, or nil. It chooses the replica
// that reserves the most of the scarce resource.
func (rb *rebalancer) pressureMove() *relocation {
	var best *relocation
	most := int64(-1)
	for _, s := range rb.services.all {
		if !rb.canRebalance(s) || !slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return rb.nodes.named(r.Node).pressure.Short != "" }) {
			continue
		}
		r := rb.rankMoves(s, func(n *node) bool { return n.pressure.Calm })
		for _, replica := range s.replicas {
			from := rb.nodes.at[replica.Node]
			n := &rb.nodes.all[from]
			reserved := s.spec.Container.Resources.CPUReservation
			if n.pressure.Short == liveness.ShortOfMemory {
				reserved = s.spec.Container.Resources.MemoryReservation
			}
			if n.pressure.Short == "" || n.status != nodeActive || n.replicas < 2 || reserved <= most {
				continue
			}
			r.shift(from, -1)
			if to := r.best(); to >= 0 {
				if there, here, _ := r.compare(to, from); there <= here {
					why := n.name + " was short of " + n.pressure.Short
					best, most = &relocation{service: s, replica: replica, from: from, to: to, why: why, forPressure: true}, reserved
				}
			}
			r.shift(from, 1)
		}
	}
	return best
}
