package scheduler

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// When the cluster is idle, replicas without data are moved one at a time. A replica moves off a
// node under pressure, or to a node that ranks better for new replicas.
//
// Rebalancing terminates, because no move can undo another:
//   - A move that improves the spread lowers the sum of the squared replica counts at the outermost
//     topology level that it changes. The service's own replicas are compared first, and then the
//     replicas of all services.
//   - A move that relieves pressure never worsens the spread of its service, and that service is
//     not moved again until its next rollout.

const (
	// nodeReadyDelay is how long all nodes must have been Ready before a replica moves.
	nodeReadyDelay = 5 * time.Minute
	// rebalanceDelay is the minimum delay between a rollout or move and the next move.
	rebalanceDelay = time.Minute
	// pressureDelay replaces rebalanceDelay after a move that relieves CPU or memory pressure,
	// because the effect of that move takes time to show.
	pressureDelay = 15 * time.Minute
	// failedMoveBackoff is how long a service is not rebalanced after a failed move.
	failedMoveBackoff = 24 * time.Hour
)

// rebalancer chooses and begins rebalancing moves.
type rebalancer struct {
	in       *Input
	nodes    *nodeSet
	services *serviceSet
	volumes  *volumeSet
	placer   *placer
	out      *builder

	least *int // cache of leastLoad; nil until first used
}

// relocation is a candidate move of one replica.
type relocation struct {
	service     *service
	replica     *cluster.Replica
	from, to    int // node indexes
	why         string
	forPressure bool
}

// rebalance starts one move if the cluster is idle and a move would help.
func (rb *rebalancer) rebalance() {
	if rb.in.DryRun || rb.in.View.Cluster.NoRebalance || rb.out.more || !rb.out.empty() || !rb.atRest() {
		return
	}
	rb.discountRuns()
	if !rb.anyPressure() && !slices.ContainsFunc(rb.services.all, rb.uneven) {
		return
	}
	if rb.out.waitUntil(rb.nextMoveTime()) {
		return
	}
	m := rb.pressureMove()
	if m == nil {
		m = rb.spreadMove()
	}
	if m != nil {
		rb.beginMove(m)
	}
}

// atRest reports whether all nodes are Ready, no rollout is in progress and no replica is stopping.
func (rb *rebalancer) atRest() bool {
	for i := range rb.nodes.all {
		if n := &rb.nodes.all[i]; !n.removed && n.state != cluster.NodeReady {
			return false
		}
	}
	for _, s := range rb.services.all {
		ends := s.spec == nil && !s.untouchable
		if s.spec != nil && rb.rolloutActive(s) || slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return active(r) && (ends || r.Stop) }) {
			return false
		}
	}
	return true
}

// rolloutActive reports whether a rollout of s is making progress. A rollout that waits for a node
// or for data does not count, because it could block rebalancing indefinitely.
func (rb *rebalancer) rolloutActive(s *service) bool {
	ro := &s.rec.Rollout
	if ro.State != cluster.RolloutProgressing || IsFault(s.rec.Code()) {
		return false
	}
	m := ro.Move()
	return m != nil && m.State != cluster.Prepares || slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool {
		ok, _ := s.isStable(r, rb.in.Now)
		return active(r) && (r.SpecHash != s.spec.SpecHash || !ok)
	})
}

// discountRuns subtracts the runs of triggered jobs from the nodes' replica counts, because they
// are short-lived.
func (rb *rebalancer) discountRuns() {
	for _, s := range rb.services.all {
		if !s.triggered() {
			continue
		}
		for _, r := range s.replicas {
			if n := rb.nodes.named(r.Node); n != nil && active(r) {
				n.replicas--
			}
		}
	}
}

// nextMoveTime returns the earliest time for the next move. It ignores future timestamps, which
// come from a wrong clock.
func (rb *rebalancer) nextMoveTime() time.Time {
	var from time.Time
	after := func(t time.Time, pause time.Duration) {
		if !t.After(rb.in.Now) && t.Add(pause).After(from) {
			from = t.Add(pause)
		}
	}
	for i := range rb.nodes.all {
		if !rb.nodes.all[i].removed {
			after(rb.nodes.all[i].since, nodeReadyDelay)
		}
	}
	for _, s := range rb.services.all {
		ro := &s.rec.Rollout
		after(ro.StartedAt, rebalanceDelay)
		switch m := ro.Move(); {
		case m == nil:
		case m.ForPressure:
			after(ro.StepAt, pressureDelay)
		default:
			after(ro.StepAt, rebalanceDelay)
		}
	}
	return from
}

// canRebalance reports whether the replicas of s may be rebalanced. The service must be steady,
// have no data on its nodes, and stay available during the move. The move must not restart other
// services.
func (rb *rebalancer) canRebalance(s *service) bool {
	if s.spec == nil || s.needsWork || s.spec.NoRebalance || s.restartsOthers || s.spec.Mode == desired.Global || s.spec.Placement.Strategy == desired.Pack ||
		runsOnce(s.spec) || s.triggered() || s.unnamed || rb.volumes.unnamed[s.key] != nil ||
		s.order() == desired.StopFirst && len(s.replicas) < 2 {
		return false
	}
	if slices.ContainsFunc(s.spec.Container.Mounts, func(m desired.Mount) bool {
		return m.Kind == desired.VolumeMount || m.Kind == desired.BindMount
	}) {
		return false
	}
	switch m := s.rec.Rollout.Move(); {
	case m == nil:
	case m.State != cluster.Moved:
		return !rb.in.Now.Before(s.rec.Rollout.StepAt.Add(failedMoveBackoff))
	default:
		return !m.ForPressure
	}
	return true
}

// uneven reports whether moving a replica of s might improve the spread. It is a cheap check that
// does not run the placement filters.
func (rb *rebalancer) uneven(s *service) bool {
	if len(s.replicas) == 0 || !rb.canRebalance(s) {
		return false
	}
	t := rb.nodes.topology(s.spec.Placement)
	count := make([]int, len(t.sizes))
	rb.nodes.countReplicas(s)
	for _, r := range s.replicas {
		i := rb.nodes.at[r.Node]
		if n := &rb.nodes.all[i]; n.serviceReplicas > 1 || n.replicas > rb.leastLoad()+1 {
			return true
		}
		for g := t.parent[i]; g >= 0; g = t.parent[len(rb.nodes.all)+g] {
			count[g]++
		}
	}
	most := make([]int, len(t.sizes)) // by group: the highest count among its subgroups
	for g := 1; g < len(count); g++ {
		whole := t.parent[len(rb.nodes.all)+g]
		most[whole] = max(most[whole], count[g])
	}
	for g := 1; g < len(count); g++ {
		if most[t.parent[len(rb.nodes.all)+g]] > count[g]+1 {
			return true
		}
	}
	return false
}

// leastLoad returns the lowest replica count among the nodes that accept replicas.
func (rb *rebalancer) leastLoad() int {
	if rb.least == nil {
		least := math.MaxInt - 1
		for i := range rb.nodes.all {
			if n := &rb.nodes.all[i]; n.status == nodeActive {
				least = min(least, n.replicas)
			}
		}
		rb.least = &least
	}
	return *rb.least
}

// spreadMove returns a move that improves the spread, or nil. It prefers the source node with the
// most replicas.
func (rb *rebalancer) spreadMove() *relocation {
	var best *relocation
	for _, s := range rb.services.all {
		if !rb.uneven(s) {
			continue
		}
		r := rb.rankMoves(s, func(n *node) bool { return n.pressure.Short == "" })
		for _, replica := range s.replicas {
			from := rb.nodes.at[replica.Node]
			if rb.nodes.all[from].status != nodeActive || best != nil && rb.nodes.all[from].replicas <= rb.nodes.all[best.from].replicas {
				continue
			}
			r.shift(from, -1)
			if to := r.best(); to >= 0 {
				if why := r.gain(from, to); why != "" {
					best = &relocation{service: s, replica: replica, from: from, to: to, why: why}
				}
			}
			r.shift(from, 1)
		}
	}
	return best
}

// gain describes how moving a replica between two nodes would improve the spread, or returns "" if
// the move would not help. The caller must already have subtracted the replica from its node.
func (r *ranking) gain(from, to int) string {
	a, b := &r.nodes[from], &r.nodes[to]
	here, there, label := r.compare(from, to)
	switch {
	case here > there && label < len(r.labels):
		return fmt.Sprintf("the %[1]s of %[2]s had %[3]d replicas of the service, and the %[1]s of %[4]s had %[5]d", r.labels[label], a.name, here+1, b.name, there)
	case here > there:
		return fmt.Sprintf("%s had %d replicas of the service, and %s had %d", a.name, here+1, b.name, there)
	case here == there && a.replicas > b.replicas:
		return fmt.Sprintf("%s had %d replicas in total, and %s had %d", a.name, a.replicas+1, b.name, b.replicas)
	}
	return ""
}

// rankMoves ranks the possible target nodes for moving a replica of s.
func (rb *rebalancer) rankMoves(s *service, suits func(*node) bool) *ranking {
	q := rb.nodes.probe(s, "", nil, nil)
	return rb.placer.rank(q, func(i int) bool {
		n := &rb.nodes.all[i]
		return rb.placer.filterNode(q, i).kind == fits && suits(n) && n.hasAddresses(q)
	})
}

// beginMove records a move in the service's rollout. Later plans replace the replica as they would
// for a new spec.
func (rb *rebalancer) beginMove(m *relocation) {
	s, to := m.service, &rb.nodes.all[m.to]
	move := cluster.SlotMove{State: cluster.Moving, Slot: m.replica.Slot, From: m.replica.Node, To: to.name, Why: m.why, ForPressure: m.forPressure}
	s.rec.Rollout = cluster.Rollout{
		State: cluster.RolloutProgressing, Revision: s.accepted.Revision, SpecHash: s.spec.SpecHash, StartedAt: rb.in.rolloutStartTime(),
	}
	s.rec.Rollout.SetMove(move)
	rb.out.record(s)
	rb.out.dependOn(m.replica)
	rb.out.dependOnNode(to.name, to)
	rb.out.events = append(rb.out.events, cluster.Event{
		Type: cluster.EventMoved, Deployment: s.key.Deployment, Service: s.key.Service, Node: to.name, Revision: s.accepted.Revision,
		Message: "rebalancing " + s.key.Deployment + "/" + s.key.Service + ": " + move.String(),
	})
}

// anyPressure reports whether any node is under CPU or memory pressure.
func (rb *rebalancer) anyPressure() bool {
	for i := range rb.nodes.all {
		if rb.nodes.all[i].pressure.Short != "" {
			return true
		}
	}
	return false
}

// pressureMove returns a move that relieves a node under pressure, or nil. It moves a preview if it can.
func (rb *rebalancer) pressureMove() *relocation {
	if move := rb.largestPressureMove(true); move != nil {
		return move
	}
	return rb.largestPressureMove(false)
}

// largestPressureMove chooses the replica that reserves the most of the scarce resource, either among the previews or
// among the other services.
func (rb *rebalancer) largestPressureMove(previews bool) *relocation {
	var best *relocation
	most := int64(-1)
	for _, s := range rb.services.all {
		if isPreview(s) != previews {
			continue
		}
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
