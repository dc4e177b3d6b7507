package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// When a node is drained, its replicas move to other nodes if they fit there. They are replaced as
// in an update: within the service's limits, and for start-first services only once the replacement
// serves. All other replicas keep running and count as normal replicas. Every pass checks again
// whether they fit elsewhere, so they move as soon as they can.

// drain marks the replicas that must leave a drained node for replacement. It must run after
// reserveFreed, so that resources reserved on other nodes are taken into account.
func (pl *placer) drain(services []*service) {
	for _, s := range services {
		if !s.needsWork || !s.onDisruptedNode {
			continue
		}
		for i := range s.slots {
			sl := &s.slots[i]
			switch {
			case sl.old != nil:
				sl.drains = sl.old.SpecHash == s.spec.SpecHash && !s.outdated(sl.old) && s.canDrain(sl, sl.old, pl.nodes)
			case sl.current != nil && s.canDrain(sl, sl.current, pl.nodes) && pl.hasPlaceElsewhere(s, sl):
				sl.old, sl.current, sl.drains = sl.current, nil, true
			}
		}
	}
}

// canDrain reports whether r is on a drained node and can move if another node has room. Replicas
// with data and replicas that run only once do not move. A replica that uses another service's
// network namespace is not drained on its own, but follows that service.
func (s *service) canDrain(sl *slot, r *cluster.Replica, nodes *nodeSet) bool {
	i, known := nodes.at[r.Node]
	return known && nodes.all[i].status == nodeDraining && sl.pin == "" && sl.home == nil && !sl.waits &&
		!hasVolume(s.spec) && !runsOnce(s.spec) && nodes.isEligible(s, i)
}

// runsOnce reports whether replicas of spec run to completion and are not restarted.
func runsOnce(spec *desired.Service) bool {
	return spec.Job || spec.Restart.Condition == desired.RestartNone
}

// replacedByDrain reports whether r is on a drained node and already has a replacement on a node
// that is not drained.
func (s *service) replacedByDrain(sl *slot, r *cluster.Replica, nodes *nodeSet) bool {
	return s.canDrain(sl, r, nodes) && slices.ContainsFunc(sl.replicas, func(o *cluster.Replica) bool {
		n := nodes.named(o.Node)
		return o != r && active(o) && !o.Stop && o.SpecHash == s.spec.SpecHash && n != nil && n.status != nodeDraining
	})
}

// hasPlaceElsewhere reports whether another node can take the slot's replica, together with the
// services that use its network namespace.
func (pl *placer) hasPlaceElsewhere(s *service, sl *slot) bool {
	q := pl.nodes.probe(s, "", sl, sl.current)
	q.colocated = pl.services.networkUserSpecs(s)
	defer func() { q.colocated = nil }()
	for i := range pl.nodes.all {
		if n := &pl.nodes.all[i]; n.status == nodeActive && pl.filterNode(q, i).kind == fits && n.hasAddresses(q) {
			return true
		}
	}
	return false
}

// hasAddresses reports whether the node is certain to have IP addresses for the requested replica.
// The scheduler never stops a replica to move it to a node that might have no addresses.
func (n *node) hasAddresses(q *request) bool {
	return len(q.networks) == 0 || n.freeSlices > cluster.FewSlices || n.slicesHaveRoom(q)
}

func (ss *serviceSet) networkUserSpecs(s *service) []*desired.Service {
	var specs []*desired.Service
	for _, joiner := range ss.networkUsers(s) {
		specs = append(specs, joiner.spec)
	}
	return specs
}

// placeSlot returns the index of the node for the slot's next replica, or -1. If the replica leaves
// a drained node, the new node must also fit the services that use its network namespace.
func (p *pass) placeSlot(q *request) int {
	switch s := q.service; {
	case q.slot.drains:
	case s.isMoving(q.slot) && q.slot.old != nil: // a rebalancing move accepts only its target node
		q.pin = s.move.To
		return p.placer.place(q, "")
	case s.isMoving(q.slot):
		return p.placer.place(q, s.move.To)
	default:
		return p.volumePlacer.placeColocated(q, cmp.Or(s.prefetchNode(q.slot), q.slot.node()))
	}
	if q.colocated = p.services.networkUserSpecs(q.service); len(q.colocated) == 0 {
		return p.placer.place(q, "")
	}
	q.ranking = nil
	defer func() { q.colocated, q.ranking = nil, nil }()
	return p.placer.place(q, "")
}

// staysOn reports whether n accepts the requested replica even if n is paused or drained. That is
// the case if the slot is pinned to n or is already on n.
func (q *request) staysOn(n *node) bool {
	return n.status.keepsReplicas() && (q.pin == n.name || q.stays)
}

// restartsOn reports whether q restarts a replica that exited on the paused node n. A paused node
// accepts no new replicas, but allows restarts.
func (q *request) restartsOn(n *node) bool {
	if n.status != nodePaused || q.slot == nil || q.slot.old != nil {
		return false
	}
	last := q.slot.last
	return last != nil && last.Node == n.name && !last.Stop && last.Phase != cluster.Lost && last.SpecHash == q.spec.SpecHash
}

// mayStay reports whether the i-th node can take the replica, given that the slot is already on
// that node.
func (pl *placer) mayStay(q *request, i int) bool {
	q.stays = true
	defer func() { q.stays = false }()
	return pl.filterNode(q, i).kind == fits
}

// fallbackNode is the last resort when no other node fits. It returns the index of the slot's
// current node if that node is paused or drained but can still take the replica. Otherwise it
// returns -1.
func (pl *placer) fallbackNode(q *request) int {
	if q.slot == nil || q.slot.drains {
		return -1
	}
	i, known := pl.nodes.at[q.slot.node()]
	if !known || pl.nodes.all[i].status == nodeActive || !pl.mayStay(q, i) {
		return -1
	}
	return i
}

// takesGlobal reports whether global services may add a slot on n. A drained node qualifies as long
// as it runs replicas of non-global services, which may depend on the global services. This matters
// when a drained node returns after being down.
func (n *node) takesGlobal() bool {
	return n.status == nodeActive || n.status == nodeDraining && n.nonGlobal > 0
}

// endingGlobals returns the slot numbers of a global service that must stop, or have stopped,
// because their node is drained and runs no non-global replicas. Global replicas stop last, because
// other replicas on the node may depend on them. The global replicas stop within the service's
// update parallelism, and the last serving replica never stops.
func (s *service) endingGlobals(groups []slot, nodes *nodeSet) map[int]bool {
	if !slices.ContainsFunc(nodes.all, func(n node) bool { return n.status == nodeDraining }) {
		return nil
	}
	ending := map[int]bool{}
	slots, serving := 0, 0
	var due []*slot
	for i := range groups {
		g := &groups[i]
		name, runs := slotNode(g.replicas)
		n, newest := nodes.named(name), g.replicas[len(g.replicas)-1]
		if n == nil || n.status == nodeGone {
			continue
		}
		if slices.ContainsFunc(g.replicas, active) {
			slots++
		}
		if s.servesIn(g, nodes) {
			serving++
		}
		switch {
		case n.status != nodeDraining || n.nonGlobal > 0:
		case !runs && (newest.Phase == cluster.Lost || newest.Stop && newest.SpecHash == s.spec.SpecHash):
			ending[g.number] = true
		default:
			due = append(due, g)
		}
	}
	parallel := s.spec.Update.Parallelism
	if parallel <= 0 {
		parallel = slots
	}
	for _, g := range due {
		switch {
		case !s.servesIn(g, nodes):
			ending[g.number] = serving > 0
		case serving-1 >= max(1, slots-parallel):
			ending[g.number] = true
			serving--
		}
	}
	return ending
}

// servesIn reports whether the slot has a replica that serves and is not being stopped.
func (s *service) servesIn(sl *slot, nodes *nodeSet) bool {
	return slices.ContainsFunc(sl.replicas, func(r *cluster.Replica) bool { return !r.Stop && nodes.isServing(s, r) })
}
