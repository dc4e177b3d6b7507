package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// deadlockResolver stops old replicas together if their rollouts wait for each other's resources.
type deadlockResolver struct {
	nodes        *nodeSet
	services     *serviceSet
	placer       *placer
	volumes      *volumePlacer
	images       *imageChecker
	dependencies *dependencies
	rollouts     rolloutStepper
}

// rolloutStepper finds the slots that a rollout may replace next, and stops their old replicas.
type rolloutStepper interface {
	progress(s *service) progress
	updateQueue(s *service) []*slot
	makeRoom(s *service, sl *slot)
}

// mover is a slot that takes part in resolving a resource deadlock. Its old replica stops to free
// resources for its own replacement and for other slots. The first mover of a group is the slot
// that needs the room, and may have no old replica.
type mover struct {
	service *service
	slot    *slot
}

// movers holds the slots that wait for resources held by other replicas. The slots are indexed by
// the node of their old replica.
type movers struct {
	on    map[string][]mover
	spare map[*service]int // how many more slots of each service may be replaced at once
	// extraNeed caches the additional resources that a node's movers need after their update, by
	// node index. It is cleared whenever a mover stops.
	extraNeed map[int]need
}

// resolveDeadlocks resolves resource deadlocks between rollouts. For example, two services swap
// their host ports, or a service waits for a dependency that needs the service's resources. Neither
// can go first, so the old replicas stop together, provided that all their replacements then fit.
func (dr *deadlockResolver) resolveDeadlocks() {
	var others *movers
	for _, s := range dr.services.all {
		hopeless := false // set once no room can be made for a new slot; all new slots are alike
		for i := range s.slots {
			sl := &s.slots[i]
			isNew := len(sl.replicas) == 0 && sl.pin == ""
			if !sl.stuck || s.fallback() != s.spec || isNew && hopeless || dr.placer.recheckStuck(s, sl) {
				continue
			}
			if others == nil {
				others = dr.movers()
			}
			if sl.old == nil || others.spare[s] > 0 && slices.Contains(others.on[sl.old.Node], mover{s, sl}) {
				hopeless = !dr.exchangeFor(mover{s, sl}, others) && isNew
			}
		}
	}
}

func (dr *deadlockResolver) movers() *movers {
	all := &movers{on: map[string][]mover{}, spare: map[*service]int{}, extraNeed: map[int]need{}}
	for _, s := range dr.services.all {
		if s.spec == nil || !s.needsWork || s.rec.Rollout.State != cluster.RolloutProgressing || s.order() == desired.StartFirst && s.spec.Update.OrderGiven {
			continue
		}
		blocked := dr.dependsOnStuck(s, map[*service]bool{})
		if !blocked && !slices.ContainsFunc(s.slots, func(sl slot) bool { return sl.stuck }) {
			continue
		}
		all.spare[s] = len(s.slots)
		if s.spec.Update.Parallelism > 0 {
			all.spare[s] = s.spec.Update.Parallelism - dr.rollouts.progress(s).inFlight
		}
		for _, sl := range dr.rollouts.updateQueue(s) {
			if why, _ := dr.images.imageWait(s, sl.old); why == "" && (blocked || sl.stuck) && dr.volumes.refreshDataPin(s, sl, s.spec) {
				all.on[sl.old.Node] = append(all.on[sl.old.Node], mover{s, sl})
			}
		}
	}
	return all
}

// groupWith returns the given mover, followed by the other movers on the node that may stop at the
// same time. The group stays within the update parallelism of each service.
func (all *movers) groupWith(first mover, node string) []mover {
	group, taken := []mover{first}, map[*service]int{}
	if first.slot.old != nil {
		taken[first.service]++
	}
	for _, m := range all.on[node] {
		if m.slot != first.slot && taken[m.service] < all.spare[m.service] {
			group = append(group, m)
			taken[m.service]++
		}
	}
	return group
}

// markStopped records that a mover's old replica is being stopped.
func (all *movers) markStopped(m mover) {
	node := m.slot.old.Node
	clear(all.extraNeed)
	all.spare[m.service]--
	all.on[node] = slices.DeleteFunc(all.on[node], func(o mover) bool { return o == m })
}

// dependsOnStuck reports whether s depends, directly or indirectly, on a service that has no room
// for a replica.
func (dr *deadlockResolver) dependsOnStuck(s *service, seen map[*service]bool) bool {
	if seen[s] || s.spec == nil || dr.dependencies.unreadyDependency(s) == "" {
		return false
	}
	seen[s] = true
	return slices.ContainsFunc(s.spec.DependsOn, func(d desired.Dependency) bool {
		on := dr.services.find(s.key.Deployment, d.Service)
		return d.Required && on != nil && (slices.ContainsFunc(on.slots, func(sl slot) bool { return sl.stuck }) || dr.dependsOnStuck(on, seen))
	})
}

// exchangeFor makes room for the given mover's replica. It searches for a node on which stopping
// the old replicas of some movers frees enough resources, and stops a minimal set of those
// replicas. It reports whether it found a node.
func (dr *deadlockResolver) exchangeFor(first mover, others *movers) bool {
	for i := range dr.nodes.all {
		n := &dr.nodes.all[i]
		if len(others.on[n.name]) == 0 || first.slot.old != nil && first.slot.old.Node != n.name {
			continue
		}
		if first.slot.old == nil && !dr.fitsAfterExchange(first, others, i) {
			continue // a cheap check, because thousands of slots may lack room
		}
		group := others.groupWith(first, n.name)
		if len(group) == 1 || !dr.fitTogether(group, i) {
			continue
		}
		for at := len(group) - 1; at > 0; at-- {
			if fewer := slices.Delete(slices.Clone(group), at, at+1); dr.fitTogether(fewer, i) {
				group = fewer
			}
		}
		for _, m := range group {
			m.slot.stuck, m.service.reasons[reasonUnplaced] = false, reason{}
			if m.slot.old != nil {
				others.markStopped(m)
				dr.rollouts.makeRoom(m.service, m.slot)
			}
		}
		return true
	}
	return false
}

// fitsAfterExchange reports whether the i-th node has enough CPU and memory for a new slot once the
// movers on that node have replaced their old replicas.
func (dr *deadlockResolver) fitsAfterExchange(first mover, others *movers, i int) bool {
	n := &dr.nodes.all[i]
	more, known := others.extraNeed[i]
	if !known {
		for _, m := range others.groupWith(first, n.name)[1:] {
			had, wants := needOf(m.service, m.service.likelySpecOf(m.slot.old)), needOf(m.service, m.service.spec)
			more.cpu, more.memory = more.cpu+wants.cpu-had.cpu, more.memory+wants.memory-had.memory
		}
		others.extraNeed[i] = more
	}
	wants := needOf(first.service, first.service.spec)
	return n.usedCPU-n.endingCPU+more.cpu+wants.cpu <= n.cpu && n.usedMemory-n.endingMemory+more.memory+wants.memory <= n.memory
}

// fitTogether reports whether the new replicas of all slots in the group fit on the i-th node. It
// assumes that the group's old replicas have ended, as have all replicas that are already stopping
// or being replaced.
func (dr *deadlockResolver) fitTogether(group []mover, i int) bool {
	n := &dr.nodes.all[i]
	cpu, memory := n.usedCPU-n.endingCPU, n.usedMemory-n.endingMemory
	gone, ports := slices.Clone(n.ending), []desired.Port{}
	for _, k := range n.reservations {
		if !slices.ContainsFunc(group, func(m mover) bool { return m.slot == k.slot }) {
			cpu, memory, ports = cpu+k.cpu, memory+k.memory, append(ports, k.ports...)
		}
	}
	for _, m := range group {
		if old := m.slot.old; old != nil {
			had := needOf(m.service, m.service.likelySpecOf(old))
			cpu, memory, gone = cpu-had.cpu, memory-had.memory, append(gone, old.ID)
		}
		wants := reservedBy(m.service, m.service.spec)
		cpu, memory = cpu+wants.cpu, memory+wants.memory
	}
	if cpu > n.cpu || memory > n.memory {
		return false
	}
	for _, use := range n.ports {
		if !slices.Contains(gone, use.owner) {
			ports = append(ports, use.port)
		}
	}
	for _, m := range group {
		if !dr.fitsIgnoringResources(m, i) {
			return false
		}
		for _, port := range needOf(m.service, m.service.spec).ports {
			if slices.ContainsFunc(ports, func(other desired.Port) bool { return portsClash(port, other) }) {
				return false
			}
			ports = append(ports, port)
		}
	}
	return true
}

// fitsIgnoringResources reports whether the i-th node can take the slot's next replica, apart from
// CPU, memory and host ports.
func (dr *deadlockResolver) fitsIgnoringResources(m mover, i int) bool {
	q := dr.nodes.probe(m.service, m.slot.pin, m.slot, m.slot.old)
	q.stopsFirst = m.slot.old != nil
	switch r := dr.placer.filterNode(q, i); r.kind {
	case fits:
		return true
	case refusedMemory, refusedCPU, refusedPort:
		return !m.slot.drains && dr.nodes.all[i].status.keepsReplicas() && meshRefusal(q, &dr.nodes.all[i]).kind == fits
	default:
		return false
	}
}
