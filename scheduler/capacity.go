package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// need is the set of node resources that a replica reserves exclusively.
type need struct {
	cpu, memory int64
	ports       []desired.Port // only ports with a fixed host port
}

// reservedBy returns the CPU and memory that a replica of s reserves. A preview reserves neither, so that it never keeps
// another deployment from being placed.
func reservedBy(s *service, spec *desired.Service) need {
	if isPreview(s) {
		return need{}
	}
	return need{cpu: spec.Container.Resources.CPUReservation, memory: spec.Container.Resources.MemoryReservation}
}

// needOf is like reservedBy, but adds the ports. The spec may be nil.
func needOf(s *service, spec *desired.Service) need {
	if spec == nil {
		return need{}
	}
	n := reservedBy(s, spec)
	for _, port := range spec.Container.Ports {
		if port.Host != 0 {
			n.ports = append(n.ports, port)
		}
	}
	return n
}

// reservation sets a node's resources aside for a slot whose old replica stops before the
// replacement starts. It prevents other slots from taking the freed resources.
type reservation struct {
	slot *slot
	need
	// held is the resources that the stopping replica still occupies.
	held need
}

// reserveFor reserves resources on the node of the stopped replica r for its replacement, unless the
// replacement may not run there.
func (ns *nodeSet) reserveFor(s *service, sl *slot, r *cluster.Replica) {
	n, spec := ns.named(r.Node), s.fallback()
	if !s.madeRoom(r) || n == nil || !n.status.keepsReplicas() || fixedRefusal(spec, n).kind != fits {
		return
	}
	k := reservation{slot: sl, need: needOf(s, spec)}
	if active(r) {
		k.held = needOf(s, s.likelySpecOf(r))
	}
	n.reservations, ns.hasReservations = append(n.reservations, k), true
}

// madeRoom reports whether the stopped replica r has an outdated spec, and so was stopped for an
// update.
func (s *service) madeRoom(r *cluster.Replica) bool { return r.SpecHash != s.spec.SpecHash }

// reserveFreed rebuilds, from the replica records, the reservations for the slots of s that are
// between a stopped replica and its replacement. It also marks each old replica that already has a
// replacement as ending.
func (ns *nodeSet) reserveFreed(s *service) {
	if s.triggered() {
		return
	}
	for i := range s.slots {
		sl := &s.slots[i]
		if sl.paired() {
			ns.markEnding(s, sl.old)
		}
		if sl.old != nil || sl.current != nil || sl.waits || len(sl.replicas) == 0 {
			continue
		}
		if r := sl.replicas[len(sl.replicas)-1]; r.Stop {
			ns.reserveFor(s, sl, r)
		}
	}
}

// dropReservations drops the reservations of a slot that has a replica again.
func (ns *nodeSet) dropReservations(sl *slot) {
	if !ns.hasReservations {
		return
	}
	for i := range ns.all {
		if n := &ns.all[i]; len(n.reservations) > 0 {
			n.reservations = slices.DeleteFunc(n.reservations, func(k reservation) bool { return k.slot == sl })
		}
	}
}

// markEnding records that a replica is ending, so its resources will soon be free.
func (ns *nodeSet) markEnding(s *service, r *cluster.Replica) {
	n := ns.named(r.Node)
	if n == nil || slices.Contains(n.ending, r.ID) {
		return
	}
	n.ending = append(n.ending, r.ID)
	leaves := needOf(s, s.likelySpecOf(r))
	n.endingCPU += leaves.cpu
	n.endingMemory += leaves.memory
}

// load returns the CPU and memory on n that are used or reserved, and so are not available to the
// replica being placed.
func (n *node) load(q *request) (cpu, memory int64) {
	cpu, memory = n.usedCPU, n.usedMemory
	if q.afterEnding {
		cpu, memory = cpu-n.endingCPU, memory-n.endingMemory
	}
	if q.stopsFirst && q.leaving != nil && q.leaving.Node == n.name && (!q.afterEnding || !slices.Contains(n.ending, q.leaving.ID)) {
		old := needOf(q.service, q.service.likelySpecOf(q.leaving))
		cpu, memory = cpu-old.cpu, memory-old.memory
	}
	for i := range n.reservations {
		k := &n.reservations[i]
		switch {
		case k.slot == q.slot:
		case q.afterEnding:
			cpu, memory = cpu+k.cpu, memory+k.memory
		default:
			cpu, memory = cpu+max(0, k.cpu-k.held.cpu), memory+max(0, k.memory-k.held.memory)
		}
	}
	return cpu, memory
}

// capacityRefusal rejects a node with less free CPU or memory than the spec reserves. A spec
// without reservations fits anywhere, even on a node whose capacity is not known yet.
func capacityRefusal(q *request, n *node) refusal {
	want := reservedBy(q.service, q.spec)
	if want.memory <= 0 && want.cpu <= 0 {
		return refusal{}
	}
	cpu, memory := n.load(q)
	if want.memory > 0 && memory+want.memory > n.memory {
		return refusal{kind: refusedMemory}
	}
	if want.cpu > 0 && cpu+want.cpu > n.cpu {
		return refusal{kind: refusedCPU}
	}
	return refusal{}
}

// portRefusal refuses a node on which one of the spec's host ports is in use or reserved.
func portRefusal(q *request, n *node) refusal {
	if len(n.ports)+len(n.reservations) == 0 {
		return refusal{}
	}
	for i, port := range q.spec.Container.Ports {
		if port.Host == 0 {
			continue
		}
		for _, use := range n.ports {
			freed := q.stopsFirst && q.leaving != nil && use.owner == q.leaving.ID || q.afterEnding && slices.Contains(n.ending, use.owner)
			if !freed && portsClash(port, use.port) {
				return refusal{kind: refusedPort, at: i}
			}
		}
		for j := range n.reservations {
			k := &n.reservations[j]
			if k.slot != q.slot && slices.ContainsFunc(k.ports, func(other desired.Port) bool { return portsClash(port, other) }) {
				return refusal{kind: refusedPort, at: i}
			}
		}
	}
	return refusal{}
}

// fitsLater reports whether some node can take the requested replica once the replicas that are
// stopping or being replaced have freed their resources.
func (pl *placer) fitsLater(q *request) bool {
	q.afterEnding = true
	defer func() { q.afterEnding = false }()
	for i := range pl.nodes.all {
		if pl.filterNode(q, i).kind == fits {
			return true
		}
	}
	return false
}

// handleUnplaced handles a replica that no node can take now. The slot waits if replicas that are
// stopping or being replaced will free enough resources.
//
// If only the slot's own old replica is in the way, waiting would never end. The slot then switches
// to a stop-first update, unless the compose file sets the update order explicitly.
func (p *pass) handleUnplaced(s *service, q *request) {
	sl := q.slot
	if sl.drains || s.isMoving(sl) && sl.old != nil { // the target has filled up, so the old replica keeps running
		s.addReason(reasonLimit, reasonf(cluster.ServiceAwaitingCapacity, "slot %d is waiting for free capacity on another node", sl.number))
		return
	}
	if p.placer.fitsLater(q) || sl.old != nil && !q.stopsFirst && !p.placer.fitsWithout(q, sl.old, false) && p.placer.fitsWithout(q, sl.old, true) {
		s.addCapacityWait(sl)
		return
	}
	sl.unplaced = sl.old == nil
	inTheWay := sl.old != nil && !q.stopsFirst && p.placer.fitsWithout(q, sl.old, false)
	if inTheWay && !s.spec.Update.OrderGiven {
		sl.stopsFirst = true
		return
	}
	sl.stuck = !inTheWay
	p.addUnplacedReason(s, q)
	if r := &s.reasons[reasonUnplaced]; inTheWay && r.text != "" && !r.hasAdvice {
		r.text, r.hasAdvice = r.text+orderAdvice, true
	}
}

// recheckStuck reports whether a slot for which no node had room will fit after all, because this
// pass has since stopped other replicas. If so, it clears sl.stuck.
func (pl *placer) recheckStuck(s *service, sl *slot) bool {
	q := pl.nodes.probe(s, sl.pin, sl, sl.old)
	if !pl.fitsLater(q) && (sl.old == nil || !pl.fitsWithout(q, sl.old, true)) {
		return false
	}
	sl.stuck, s.reasons[reasonUnplaced] = false, reason{}
	s.addCapacityWait(sl)
	return true
}

func (s *service) addCapacityWait(sl *slot) {
	s.addReason(reasonLimit, reasonf(cluster.ServiceAwaitingCapacity, "slot %d is waiting for stopping replicas to free their resources", sl.number))
}

// orderAdvice is appended to a service's reason when the node has no room for the old and the new
// replica at once.
const orderAdvice = "; the new replica would fit if the old replica stopped first: set `order: stop-first` in update_config"

// fitsWithout reports whether the requested replica fits on the old replica's node once the old
// replica has ended. If the parameter later is true, fitsWithout assumes that all other replicas
// that are stopping or being replaced have ended too.
func (pl *placer) fitsWithout(q *request, old *cluster.Replica, later bool) bool {
	i, known := pl.nodes.at[old.Node]
	if !known {
		return false
	}
	q.leaving, q.stopsFirst, q.afterEnding, q.stays = old, true, later, true
	defer func() { q.stopsFirst, q.afterEnding, q.stays = false, false, false }()
	return pl.filterNode(q, i).kind == fits
}

// addUnplacedReason adds the reason why a slot cannot be placed. Only the first such slot of a
// service is reported.
func (p *pass) addUnplacedReason(s *service, q *request) {
	if home := q.slot.home; home != nil && !p.nodes.isReady(home.Node) {
		s.addReason(reasonVolume, reasonf(cluster.ServiceVolumeUnavailable, "volume %s is on node %s, which is %s",
			home.DockerName, home.Node, p.nodes.named(home.Node).stateText()))
		return
	}
	if home := q.slot.home; home != nil {
		if d := p.volumes.conflictingCopy(q, p.nodes.named(home.Node)); d != nil && !d.GivenUp.IsZero() {
			s.addReason(reasonVolume, volumeReason(p.volumes.unavailableReason(d))) // one of the slot's volumes was given up, but not all
			return
		}
	}
	if s.reasons[reasonUnplaced].text == "" {
		r := reason{code: cluster.ServiceNoNode, text: "cannot place a replica: " + p.placer.describeRefusals(q, "")}
		if home := q.slot.path; home.path != "" {
			r.text += "; host path " + home.path + " keeps the replica on node " + home.node
		}
		s.addReason(reasonUnplaced, r)
	}
}
