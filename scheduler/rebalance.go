package scheduler

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Once everything else has come to rest, replicas without data move one at a time: to a node
// that is better by the ranking of new replicas, and away from a node that is under pressure.
//
// This ends. A move for the spread lowers, at the first level at which anything changes, the
// sum of squares of what the groups and nodes hold: of the service, then of all. One for
// pressure makes the spread of its own service no worse, and that service stays then until
// something else happens to it. So none can undo another.

const (
	// nodeProbation is for how long every node has to be Ready before something moves.
	nodeProbation = 5 * time.Minute
	// spreadPause is between two rollouts or moves, pressurePause beside one for pressure:
	// what it brought has to show first.
	spreadPause   = time.Minute
	pressurePause = 15 * time.Minute
	// failedMovePause is for how long a service stays whose replica could not move.
	failedMovePause = 24 * time.Hour
)

// relocation is a move that would be worth it.
type relocation struct {
	service     *service
	replica     *cluster.Replica
	from, to    int // nodes
	why         string
	forPressure bool
}

// rebalance begins the next move, when it is time for one.
func (p *pass) rebalance() {
	if p.in.Still || p.in.View.Cluster.NoRebalance || p.out.more || !p.out.empty() || !p.atRest() {
		return
	}
	p.discountRuns()
	if !p.pressed() && !slices.ContainsFunc(p.services, p.uneven) {
		return
	}
	if at := p.quietFrom(); p.now.Before(at) {
		p.out.wakeAt(at)
		return
	}
	m := p.relief()
	if m == nil {
		m = p.betterPlace()
	}
	if m != nil {
		p.beginMove(m)
	}
}

// atRest reports whether nothing is on its way, and no node is missing.
func (p *pass) atRest() bool {
	for i := range p.nodes {
		if n := &p.nodes[i]; !n.removed && n.state != cluster.NodeReady {
			return false
		}
	}
	for _, s := range p.services {
		ends := s.spec == nil && !s.untouchable
		if s.spec != nil && p.rolls(s) || slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return active(r) && (ends || r.Stop) }) {
			return false
		}
	}
	return true
}

// rolls reports whether a rollout of s goes on. One that waits for a place or for data may do
// so for ever, and nothing waits for it.
func (p *pass) rolls(s *service) bool {
	ro := &s.rec.Rollout
	if ro.State != cluster.RolloutProgressing || lasting(s.rec.Code()) {
		return false
	}
	m := ro.Move()
	return m != nil && m.State != cluster.Prepares || slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool {
		ok, _ := p.settled(s, r)
		return active(r) && (r.SpecHash != s.spec.SpecHash || !ok)
	})
}

// discountRuns takes the runs of jobs out of the count: they are over soon.
func (p *pass) discountRuns() {
	for _, s := range p.services {
		if !s.triggered() {
			continue
		}
		for _, r := range s.replicas {
			if n := p.node(r.Node); n != nil && active(r) {
				n.replicas--
			}
		}
	}
}

// quietFrom is from when on something may move, if nothing else happens until then. What is
// dated ahead was written by a clock that was wrong.
func (p *pass) quietFrom() time.Time {
	var from time.Time
	after := func(t time.Time, pause time.Duration) {
		if !t.After(p.now) && t.Add(pause).After(from) {
			from = t.Add(pause)
		}
	}
	for i := range p.nodes {
		if !p.nodes[i].removed {
			after(p.nodes[i].since, nodeProbation)
		}
	}
	for _, s := range p.services {
		ro := &s.rec.Rollout
		after(ro.StartedAt, spreadPause)
		switch m := ro.Move(); {
		case m == nil:
		case m.ForPressure:
			after(ro.StepAt, pressurePause)
		default:
			after(ro.StepAt, spreadPause)
		}
	}
	return from
}

// free reports whether the replicas of s may move for the sake of others: all is well with it,
// it leaves nothing behind, and somebody serves meanwhile.
func (p *pass) free(s *service) bool {
	if s.spec == nil || s.needsWork || s.spec.NoRebalance || s.spec.Mode == desired.Global || s.spec.Placement.Strategy == desired.Pack ||
		runsOnce(s.spec) || s.triggered() || s.unnamed || p.volumes.unnamed[s.key] != nil ||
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
		return !p.now.Before(s.rec.Rollout.StepAt.Add(failedMovePause))
	default:
		return !m.ForPressure
	}
	return true
}

// uneven reports whether a replica of s might have a better place. It is a quick look, which no
// filter takes part in.
func (p *pass) uneven(s *service) bool {
	if !p.free(s) {
		return false
	}
	t := p.topology(s.spec.Placement)
	count := make([]int, len(t.sizes))
	p.hand(s)
	for _, r := range s.replicas {
		i := p.nodeAt[r.Node]
		if n := &p.nodes[i]; n.here > 1 || n.replicas > p.leastLoad()+1 {
			return true
		}
		for g := t.within[i]; g >= 0; g = t.within[len(p.nodes)+g] {
			count[g]++
		}
	}
	most := make([]int, len(t.sizes)) // of the parts of each group
	for g := 1; g < len(count); g++ {
		whole := t.within[len(p.nodes)+g]
		most[whole] = max(most[whole], count[g])
	}
	for g := 1; g < len(count); g++ {
		if most[t.within[len(p.nodes)+g]] > count[g]+1 {
			return true
		}
	}
	return false
}

// leastLoad is how many replicas the emptiest node has that takes any.
func (p *pass) leastLoad() int {
	if p.least == nil {
		least := math.MaxInt - 1
		for i := range p.nodes {
			if n := &p.nodes[i]; n.standing == nodeServes {
				least = min(least, n.replicas)
			}
		}
		p.least = &least
	}
	return *p.least
}

// betterPlace finds a replica that would be placed on a better node now, on the fullest node
// that has one.
func (p *pass) betterPlace() *relocation {
	var best *relocation
	for _, s := range p.services {
		if !p.uneven(s) {
			continue
		}
		r := p.rankMoves(s, func(n *node) bool { return n.pressure.Short == "" })
		for _, replica := range s.replicas {
			from := p.nodeAt[replica.Node]
			if p.nodes[from].standing != nodeServes || best != nil && p.nodes[from].replicas <= p.nodes[best.from].replicas {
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

// gain says what is better about another node for a replica that is not counted on its own
// now; "" when nothing is.
func (r *ranking) gain(from, to int) string {
	a, b := &r.nodes[from], &r.nodes[to]
	here, there, label := r.compare(from, to)
	switch {
	case here > there && label < len(r.labels):
		return fmt.Sprintf("the %s of %s had %d of its replicas, that of %s %d", r.labels[label], a.name, here+1, b.name, there)
	case here > there:
		return fmt.Sprintf("%s had %d of its replicas, %s %d", a.name, here+1, b.name, there)
	case here == there && a.replicas > b.replicas:
		return fmt.Sprintf("%s had %d replicas, %s %d", a.name, a.replicas+1, b.name, b.replicas)
	}
	return ""
}

// rankMoves ranks the nodes for replicas of s that run already.
func (p *pass) rankMoves(s *service, suits func(*node) bool) *ranking {
	q := p.request(s, s.spec)
	q.pin, q.slot, q.leaving, q.frees = "", nil, nil, false
	p.hand(s)
	return p.rank(q, func(i int) bool {
		n := &p.nodes[i]
		return p.refuse(q, i).kind == fits && suits(n) && n.hasAddresses(q)
	})
}

// beginMove records the move. The plans that follow replace the replica as they would for a
// new spec.
func (p *pass) beginMove(m *relocation) {
	s, to := m.service, &p.nodes[m.to]
	move := cluster.SlotMove{State: cluster.Moving, Slot: m.replica.Slot, From: m.replica.Node, To: to.name, Why: m.why, ForPressure: m.forPressure}
	s.rec.Rollout = cluster.Rollout{
		State: cluster.RolloutProgressing, Revision: s.accepted.Revision, SpecHash: s.spec.SpecHash, StartedAt: p.begins(),
	}
	s.rec.Rollout.SetMove(move)
	p.out.record(s)
	p.out.dependOn(m.replica)
	p.out.dependOnNode(to.name, to)
	p.out.events = append(p.out.events, cluster.Event{
		Type: cluster.EventMoved, Deployment: s.key.Deployment, Service: s.key.Service, Node: to.name, Revision: s.accepted.Revision,
		Message: move.String(),
	})
}
