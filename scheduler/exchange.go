package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// mover is a slot whose old replica makes room on its node for others and for its own
// successor. The one that an exchange is for may be empty.
type mover struct {
	service *service
	slot    *slot
}

// movers are the slots that wait for the room of others, by the node of their old replica.
type movers struct {
	on    map[string][]mover
	spare map[*service]int // how many more of each service may be replaced at a time
	// more is what all movers of a node together will take more than they have, by the node's
	// index. It is worked out when it is first asked for, and forgotten when one moves.
	more map[int]need
}

// exchange ends standstills: slots whose replicas have what the others are to get, such as
// two services that swap their host ports, and one that waits for a service that waits for
// its room. None could begin without another; so the old replicas stop together, and only
// where all that follows them fits.
func (p *pass) exchange() {
	var others *movers
	for _, s := range p.services {
		hopeless := false // for slots that are new: they are all alike
		for i := range s.slots {
			sl := &s.slots[i]
			isNew := len(sl.replicas) == 0 && sl.pin == ""
			if !sl.stuck || s.fallback() != s.spec || isNew && hopeless || p.roomComes(s, sl) {
				continue
			}
			if others == nil {
				others = p.movers()
			}
			if sl.old == nil || others.spare[s] > 0 && slices.Contains(others.on[sl.old.Node], mover{s, sl}) {
				hopeless = !p.exchangeFor(mover{s, sl}, others) && isNew
			}
		}
	}
}

func (p *pass) movers() *movers {
	all := &movers{on: map[string][]mover{}, spare: map[*service]int{}, more: map[int]need{}}
	for _, s := range p.services {
		if s.spec == nil || !s.needsWork || s.rec.Rollout.State != cluster.RolloutProgressing || s.order() == desired.StartFirst && s.spec.Update.OrderGiven {
			continue
		}
		blocked := p.blocked(s, map[*service]bool{})
		if !blocked && !slices.ContainsFunc(s.slots, func(sl slot) bool { return sl.stuck }) {
			continue
		}
		all.spare[s] = len(s.slots)
		if s.spec.Update.Parallelism > 0 {
			all.spare[s] = s.spec.Update.Parallelism - p.progress(s).inFlight
		}
		for _, sl := range p.waiting(s) {
			if why, _ := p.awaitsImage(s, sl.old); why == "" && (blocked || sl.stuck) && p.findHome(s, sl, s.spec) {
				all.on[sl.old.Node] = append(all.on[sl.old.Node], mover{s, sl})
			}
		}
	}
	return all
}

// beside are first and the movers on a node that may stop with it.
func (all *movers) beside(first mover, node string) []mover {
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

// moved notes that a mover's old replica stops.
func (all *movers) moved(m mover) {
	node := m.slot.old.Node
	clear(all.more)
	all.spare[m.service]--
	all.on[node] = slices.DeleteFunc(all.on[node], func(o mover) bool { return o == m })
}

// blocked reports whether s waits for a service that has no room for a replica.
func (p *pass) blocked(s *service, seen map[*service]bool) bool {
	if seen[s] || s.spec == nil || p.unreadyDependency(s) == "" {
		return false
	}
	seen[s] = true
	return slices.ContainsFunc(s.spec.DependsOn, func(d desired.Dependency) bool {
		on := p.byKey[cluster.ServiceKey{Deployment: s.key.Deployment, Service: d.Service}]
		return d.Required && on != nil && (slices.ContainsFunc(on.slots, func(sl slot) bool { return sl.stuck }) || p.blocked(on, seen))
	})
}

// exchangeFor stops as few of the movers as make room for first, on one node. It reports
// whether there is such a node.
func (p *pass) exchangeFor(first mover, others *movers) bool {
	for i := range p.nodes {
		n := &p.nodes[i]
		if len(others.on[n.name]) == 0 || first.slot.old != nil && first.slot.old.Node != n.name {
			continue
		}
		if first.slot.old == nil && !p.roomBeside(first, others, i) {
			continue // as for thousands of slots that nobody has room for
		}
		group := others.beside(first, n.name)
		if len(group) == 1 || !p.fitTogether(group, i) {
			continue
		}
		for at := len(group) - 1; at > 0; at-- {
			if fewer := slices.Delete(slices.Clone(group), at, at+1); p.fitTogether(fewer, i) {
				group = fewer
			}
		}
		for _, m := range group {
			m.slot.stuck, m.service.reasons[reasonUnplaced] = false, reason{}
			if m.slot.old != nil {
				others.moved(m)
				p.makeRoom(m.service, m.slot)
			}
		}
		return true
	}
	return false
}

// roomBeside reports whether the i-th node has the processors and the memory for a slot that is
// new, once all movers there have moved.
func (p *pass) roomBeside(first mover, others *movers, i int) bool {
	n := &p.nodes[i]
	more, known := others.more[i]
	if !known {
		for _, m := range others.beside(first, n.name)[1:] {
			had, wants := needOf(m.service.likelySpecOf(m.slot.old)), needOf(m.service.spec)
			more.cpu, more.memory = more.cpu+wants.cpu-had.cpu, more.memory+wants.memory-had.memory
		}
		others.more[i] = more
	}
	wants := needOf(first.service.spec)
	return n.usedCPU-n.endingCPU+more.cpu+wants.cpu <= n.cpu && n.usedMemory-n.endingMemory+more.memory+wants.memory <= n.memory
}

// fitTogether reports whether the i-th node holds the new replicas of a group once the old
// ones are gone, and all that is on its way out.
func (p *pass) fitTogether(group []mover, i int) bool {
	n := &p.nodes[i]
	cpu, memory := n.usedCPU-n.endingCPU, n.usedMemory-n.endingMemory
	gone, ports := slices.Clone(n.ending), []desired.Port{}
	for _, k := range n.kept {
		if !slices.ContainsFunc(group, func(m mover) bool { return m.slot == k.slot }) {
			cpu, memory, ports = cpu+k.cpu, memory+k.memory, append(ports, k.ports...)
		}
	}
	for _, m := range group {
		if old := m.slot.old; old != nil {
			had := needOf(m.service.likelySpecOf(old))
			cpu, memory, gone = cpu-had.cpu, memory-had.memory, append(gone, old.ID)
		}
		wants := m.service.spec.Container.Resources
		cpu, memory = cpu+wants.CPUReservation, memory+wants.MemoryReservation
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
		if !p.mayMoveOn(m, i) {
			return false
		}
		for _, port := range needOf(m.service.spec).ports {
			if slices.ContainsFunc(ports, func(other desired.Port) bool { return portsClash(port, other) }) {
				return false
			}
			ports = append(ports, port)
		}
	}
	return true
}

// mayMoveOn reports whether nothing but room keeps the next replica of a slot off a node.
func (p *pass) mayMoveOn(m mover, i int) bool {
	q := p.request(m.service, m.service.spec)
	q.pin, q.slot, q.leaving, q.frees = m.slot.pin, m.slot, m.slot.old, m.slot.old != nil
	p.hand(m.service)
	switch r := p.refuse(q, i); r.kind {
	case fits:
		return true
	case refusedMemory, refusedCPU, refusedPort:
		return !m.slot.drains && p.nodes[i].standing.keeps() && meshRefusal(q, &p.nodes[i]).kind == fits
	default:
		return false
	}
}
