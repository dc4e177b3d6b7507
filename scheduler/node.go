package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// standing is what may be done with a node. It follows from the node's state,
// from what cluster.yaml says of it, and from how many are down at once.
type standing int

const (
	// nodeServes: the node is Ready and takes replicas.
	nodeServes standing = iota
	// nodeLeaves: it is Ready, but a commit removes it. It takes none, and what it
	// runs is moved while it still runs.
	nodeLeaves
	// nodeSilent: it is NotReady or Suspect, or it is Down and so many are that
	// nothing is concluded from it yet. It takes none and nothing moves.
	nodeSilent
	// nodeGone: it is Down, or it is removed and does not answer. What it ran is
	// lost, but for replicas that wait for a volume on a Down node.
	nodeGone
	// nodePaused: it is Ready, and a commit has it take nothing new. What it runs goes
	// on there.
	nodePaused
	// nodeDrains: it is Ready, and a commit has it run as little as can be. It takes
	// nothing new, and what has a place elsewhere moves (drain.go).
	nodeDrains
)

// keeps reports whether what a node runs may go on there.
func (s standing) keeps() bool { return s == nodeServes || s == nodePaused || s == nodeDrains }

// standing judges n by its state and settings.
func (p *pass) standing(n *node) standing {
	switch {
	case n.removed && n.state != cluster.NodeReady:
		return nodeGone
	case n.removed:
		return nodeLeaves
	case n.state == cluster.NodeReady && n.availability == desired.NodePause:
		return nodePaused
	case n.state == cluster.NodeReady && n.availability == desired.NodeDrain:
		return nodeDrains
	case n.state == cluster.NodeReady:
		return nodeServes
	case n.state == cluster.NodeDown && !p.paused():
		return nodeGone
	}
	return nodeSilent
}

// paused reports whether so many nodes went down at once that nothing is lost
// or moved for that. A node that a commit removes is not waited for: somebody
// has decided.
func (p *pass) paused() bool { return p.now.Before(p.in.MassLossUntil) }

// pauseReason says why nothing moves while the pass is paused.
func (p *pass) pauseReason() string {
	members := 0
	for i := range p.nodes {
		if !p.nodes[i].removed {
			members++
		}
	}
	are := "nodes are"
	if p.down == 1 {
		are = "nodes is"
	}
	until := p.in.MassLossUntil.UTC().Format("15:04:05")
	return fmt.Sprintf("%d of %d %s down: waiting until %s before moving replicas", p.down, members, are, until)
}

// down reports whether n is Down and still to come back: one that is removed
// is waited for by nobody.
func (n *node) down() bool { return n.state == cluster.NodeDown && !n.removed }

// stateText is n's state for a sentence: "which is down".
func (n *node) stateText() string {
	switch {
	case n.removed:
		return "removed"
	case n.state == cluster.NodeDown:
		return "down"
	}
	return string(n.state)
}

// stateOrder is n's place in an explanation, the worst state first.
func (n *node) stateOrder() int {
	switch {
	case n.state == cluster.NodeDown && !n.removed:
		return 0
	case n.removed:
		return 1
	case n.state == cluster.NodeSuspect:
		return 2
	case n.standing == nodePaused:
		return 4
	case n.standing == nodeDrains:
		return 5
	}
	return 3
}

// stateName names what stateOrder returned.
func stateName(order int) string {
	switch order {
	case 0:
		return string(cluster.NodeDown)
	case 1:
		return string(desired.NodeRemoved)
	case 2:
		return string(cluster.NodeSuspect)
	case 4:
		return "paused"
	case 5:
		return "drained"
	}
	return string(cluster.NodeNotReady)
}

// isDown reports whether the node of that name is Down.
func (p *pass) isDown(name string) bool {
	n := p.node(name)
	return n != nil && n.down()
}

// acts reports whether the node of that name does what the plan says: it is
// Ready.
func (p *pass) acts(name string) bool {
	n := p.node(name)
	return n != nil && n.state == cluster.NodeReady
}

// carries reports whether r is healthy as far as its node can be heard. One on
// a Suspect or Down node may be dead, and traffic avoids it already.
func (p *pass) carries(s *service, r *cluster.Replica) bool {
	if !s.healthy(r) {
		return false
	}
	n := p.node(r.Node)
	return n != nil && n.state.Alive()
}

// pinned reports whether r has data that its slot must come back to: a volume that
// both its own spec and the present one mount, or one that no file names.
func (p *pass) pinned(s *service, r *cluster.Replica) bool {
	if s.spec == nil || neverRan(r) {
		return false
	}
	had := s.usesOf(s.likelySpecOf(r))
	for _, u := range s.usesOf(s.spec) {
		d := p.setOn(u.Engine, r.Node)
		if d != nil && p.holdsData(d) && slices.ContainsFunc(had, func(h volumeUse) bool { return h.Engine == u.Engine }) {
			return true
		}
	}
	return slices.ContainsFunc(p.volumes.unnamed[s.key], func(d *dataSet) bool {
		return d.Slot == r.Slot && d.Node == r.Node && p.holdsData(d) && !d.CoveredBy(s.spec)
	})
}

// holdsData reports whether a data set has something in it, as far as that is known.
// Without records a replica that was assigned may have begun to write.
func (p *pass) holdsData(d *dataSet) bool {
	return d.Binds() || !p.volumes.records && d.GivenUp.IsZero()
}

// keeperOf is the replica whose record says where the slot's data is, the newest that
// had it: it is kept while nothing else says so.
func (p *pass) keeperOf(s *service, sl *slot) *cluster.Replica {
	if p.volumes.records || s.spec.Mode == desired.Global {
		return nil
	}
	var keeper *cluster.Replica
	for _, r := range sl.replicas {
		if p.pinned(s, r) {
			keeper = r
		}
	}
	return keeper
}

// isLost reports whether a replica that is not final must be marked as lost now. n is its node, or
// nil if that node is not a member. A replica that was told to stop is not waited for, because the
// volume's record outlives it.
func (p *pass) isLost(s *service, r *cluster.Replica, n *node) bool {
	return n == nil || n.standing == nodeGone && (n.removed || r.Stop || !p.pinned(s, r)) && p.pendingFenceOf(s, r, n) == nil
}

// markLost returns r as it is once the plan has ended it.
func (p *pass) markLost(r *cluster.Replica, n *node) *cluster.Replica {
	c := *r
	c.Phase, c.FinishedAt, c.Reason, c.ReasonCode = cluster.Lost, p.now, lossReason(r.Node, n), cluster.ReplicaOther
	if p.lost == nil {
		p.lost = map[*cluster.Replica]bool{}
	}
	p.lost[&c] = true
	return &c
}

func lossReason(name string, n *node) string {
	switch {
	case n == nil:
		return "node " + name + " is no member"
	case n.removed:
		return "node " + name + " is removed"
	}
	return "node " + name + " is down"
}

// lose ends the replicas of s whose node is gone.
func (p *pass) lose(s *service) {
	for _, r := range s.replicas {
		if p.lost[r] {
			p.out.lose(s, r, p.node(r.Node))
		}
	}
}

// noteWaits notes what s waits for: nodes that are down, and data.
func (p *pass) noteWaits(s *service) {
	if s.uprooted && p.paused() && slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool {
		return active(r) && p.isDown(r.Node) && !p.pinned(s, r)
	}) {
		s.addReason(reasonPause, reason{code: cluster.ServiceMassLossPause, text: p.pauseReason()})
	}
	for i := range s.slots {
		if sl := &s.slots[i]; sl.waits {
			s.addReason(reasonVolume, sl.why)
			return
		}
	}
	p.misfit(s)
}
