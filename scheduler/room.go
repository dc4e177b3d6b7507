package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// need is what a replica takes of a node and no other replica can have.
type need struct {
	cpu, memory int64
	ports       []desired.Port // with a fixed host port
}

func needOf(spec *desired.Service) need {
	if spec == nil {
		return need{}
	}
	r := spec.Container.Resources
	n := need{cpu: r.CPUReservation, memory: r.MemoryReservation}
	for _, port := range spec.Container.Ports {
		if port.Host != 0 {
			n.ports = append(n.ports, port)
		}
	}
	return n
}

// keptRoom is what a slot whose replica made room for another spec is to get. No other
// slot gets it meanwhile.
type keptRoom struct {
	slot *slot
	need
	// held is what of it the replica that ends still has.
	held need
}

// keepRoom keeps the place of the replica that made room in sl, unless the next one may
// not run there.
func (p *pass) keepRoom(s *service, sl *slot, r *cluster.Replica) {
	n, spec := p.node(r.Node), s.fallback()
	if !s.madeRoom(r) || n == nil || !n.standing.keeps() || fixedRefusal(spec, n).kind != fits {
		return
	}
	k := keptRoom{slot: sl, need: needOf(spec)}
	if active(r) {
		k.held = needOf(s.likelySpecOf(r))
	}
	n.kept, p.keeps = append(n.kept, k), true
}

// madeRoom reports whether r was stopped for another spec than its own.
func (s *service) madeRoom(r *cluster.Replica) bool { return r.SpecHash != s.spec.SpecHash }

// keepRooms finds what the state says of room: which slots a replica made room in, and
// where an old replica is about to go.
func (p *pass) keepRooms(s *service) {
	if s.triggered() {
		return
	}
	for i := range s.slots {
		sl := &s.slots[i]
		if sl.paired() {
			p.ends(s, sl.old)
		}
		if sl.old != nil || sl.current != nil || sl.waits || len(sl.replicas) == 0 {
			continue
		}
		if r := sl.replicas[len(sl.replicas)-1]; r.Stop {
			p.keepRoom(s, sl, r)
		}
	}
}

// useRoom ends what is kept for a slot that has a replica again.
func (p *pass) useRoom(sl *slot) {
	if !p.keeps {
		return
	}
	for i := range p.nodes {
		if n := &p.nodes[i]; len(n.kept) > 0 {
			n.kept = slices.DeleteFunc(n.kept, func(k keptRoom) bool { return k.slot == sl })
		}
	}
}

// ends books that a replica is on its way out: what it has will be free.
func (p *pass) ends(s *service, r *cluster.Replica) {
	n := p.node(r.Node)
	if n == nil || slices.Contains(n.ending, r.ID) {
		return
	}
	n.ending = append(n.ending, r.ID)
	leaves := needOf(s.likelySpecOf(r))
	n.endingCPU += leaves.cpu
	n.endingMemory += leaves.memory
}

// load is what is reserved on n for others than the replica that q asks for.
func (n *node) load(q *request) (cpu, memory int64) {
	cpu, memory = n.usedCPU, n.usedMemory
	if q.later {
		cpu, memory = cpu-n.endingCPU, memory-n.endingMemory
	}
	if q.frees && q.leaving != nil && q.leaving.Node == n.name && (!q.later || !slices.Contains(n.ending, q.leaving.ID)) {
		old := needOf(q.service.likelySpecOf(q.leaving))
		cpu, memory = cpu-old.cpu, memory-old.memory
	}
	for i := range n.kept {
		k := &n.kept[i]
		switch {
		case k.slot == q.slot:
		case q.later:
			cpu, memory = cpu+k.cpu, memory+k.memory
		default:
			cpu, memory = cpu+max(0, k.cpu-k.held.cpu), memory+max(0, k.memory-k.held.memory)
		}
	}
	return cpu, memory
}

// roomRefusal asks whether the reservations fit. A service that reserves
// nothing fits anywhere, also on a node whose capacity is not known yet.
func roomRefusal(q *request, n *node) refusal {
	want := &q.spec.Container.Resources
	if want.MemoryReservation <= 0 && want.CPUReservation <= 0 {
		return refusal{}
	}
	cpu, memory := n.load(q)
	if want.MemoryReservation > 0 && memory+want.MemoryReservation > n.memory {
		return refusal{kind: refusedMemory}
	}
	if want.CPUReservation > 0 && cpu+want.CPUReservation > n.cpu {
		return refusal{kind: refusedCPU}
	}
	return refusal{}
}

// portRefusal asks whether the host ports are free, whoever holds them.
func portRefusal(q *request, n *node) refusal {
	if len(n.ports)+len(n.kept) == 0 {
		return refusal{}
	}
	for i, port := range q.spec.Container.Ports {
		if port.Host == 0 {
			continue
		}
		for _, use := range n.ports {
			freed := q.frees && q.leaving != nil && use.owner == q.leaving.ID || q.later && slices.Contains(n.ending, use.owner)
			if !freed && portsClash(port, use.port) {
				return refusal{kind: refusedPort, at: i}
			}
		}
		for j := range n.kept {
			k := &n.kept[j]
			if k.slot != q.slot && slices.ContainsFunc(k.ports, func(other desired.Port) bool { return portsClash(port, other) }) {
				return refusal{kind: refusedPort, at: i}
			}
		}
	}
	return refusal{}
}

// fitsLater reports whether a node can take the replica once all has ended that is on its
// way out.
func (p *pass) fitsLater(q *request) bool {
	q.later = true
	defer func() { q.later = false }()
	for i := range p.nodes {
		if p.refuse(q, i).kind == fits {
			return true
		}
	}
	return false
}

// noPlace decides what follows when no node can take the replica that q asks for. What is
// on its way out may make room. Where updates start first and only the old replica is in
// the way, that one yields, unless the file asks for the order: to wait for room that its
// own end alone can give would be to wait for ever.
func (p *pass) noPlace(s *service, q *request) {
	sl := q.slot
	if sl.drains || s.moves(sl) && sl.old != nil { // another one took the room; it runs on where it is
		s.addReason(reasonLimit, reasonf(cluster.ServiceOther, "slot %d waits for room on another node", sl.number))
		return
	}
	if p.fitsLater(q) || sl.old != nil && !q.frees && !p.fitsWithout(q, sl.old, false) && p.fitsWithout(q, sl.old, true) {
		s.sayRoomComes(sl)
		return
	}
	sl.homeless = sl.old == nil
	inTheWay := sl.old != nil && !q.frees && p.fitsWithout(q, sl.old, false)
	if inTheWay && !s.spec.Update.OrderGiven {
		sl.yields = true
		return
	}
	sl.stuck = !inTheWay
	p.unplaced(s, q)
	if r := &s.reasons[reasonUnplaced]; inTheWay && r.text != "" && !r.hasAdvice {
		r.text, r.hasAdvice = r.text+orderAdvice, true
	}
}

// roomComes looks once more at a slot that is stuck: who has its room may have been told to
// end since.
func (p *pass) roomComes(s *service, sl *slot) bool {
	q := p.request(s, s.spec)
	q.pin, q.slot, q.leaving, q.frees = sl.pin, sl, sl.old, false
	p.hand(s)
	if !p.fitsLater(q) && (sl.old == nil || !p.fitsWithout(q, sl.old, true)) {
		return false
	}
	sl.stuck, s.reasons[reasonUnplaced] = false, reason{}
	s.sayRoomComes(sl)
	return true
}

func (s *service) sayRoomComes(sl *slot) {
	s.addReason(reasonLimit, reasonf(cluster.ServiceOther, "slot %d waits for replicas that are ending to make room", sl.number))
}

// orderAdvice follows the reason of a replica that has no room beside the old one.
const orderAdvice = " beside the replica that it replaces: with `order: stop-first` in update_config that one makes room"

// fitsWithout reports whether the replica fits on the node of the old one once that is gone;
// later, once all has ended that is on its way out.
func (p *pass) fitsWithout(q *request, old *cluster.Replica, later bool) bool {
	i, known := p.nodeAt[old.Node]
	if !known {
		return false
	}
	q.leaving, q.frees, q.later, q.stays = old, true, later, true
	defer func() { q.frees, q.later, q.stays = false, false, false }()
	return p.refuse(q, i).kind == fits
}

// unplaced says why a slot has no node, for the first such slot of a service.
func (p *pass) unplaced(s *service, q *request) {
	if home := q.slot.home; home != nil && !p.acts(home.Node) {
		s.addReason(reasonVolume, reasonf(cluster.ServiceVolumeUnavailable, "%s%s is on node %s, which is %s", itsVolume, home.Engine, home.Node, p.node(home.Node).stateText()))
		return
	}
	if home := q.slot.home; home != nil {
		if d := p.othersData(q, p.node(home.Node)); d != nil && !d.GivenUp.IsZero() {
			s.addReason(reasonVolume, volumeReason(p.awayReason(d))) // beside data that were not
			return
		}
	}
	if s.reasons[reasonUnplaced].text == "" {
		s.addReason(reasonUnplaced, p.explain(q))
	}
}
