package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// A replica that is rebalanced (rebalance.go) is replaced as in an update. The service's rollout
// record names the slot and the target node. The move is optional, so it is abandoned at the first
// problem and the replica stays on its original node.

// moveDeadline is how long the replacement may take to become healthy on the target node, in
// addition to the start period of its healthcheck.
const moveDeadline = progressDeadline

// readMove loads the move in progress from the rollout record. A commit that changes the spec ends
// the move.
func (s *service) readMove() {
	if ro := &s.rec.Rollout; ro.State == cluster.RolloutProgressing && ro.SpecHash == s.spec.SpecHash {
		if s.move = ro.Move(); s.move != nil && s.move.State == cluster.Prepares {
			s.move = nil // an ordinary rollout that prefetches an image (prefetch.go)
		}
	}
}

// isMoving reports whether rebalancing is moving the slot to another node.
func (s *service) isMoving(sl *slot) bool { return s.move != nil && s.move.Slot == sl.number }

// isMoveSource reports whether r is the original replica of the slot being moved.
func (s *service) isMoveSource(sl *slot, r *cluster.Replica) bool {
	return s.isMoving(sl) && sl.home == nil && r.Node == s.move.From && r.CreatedAt.Before(s.rec.Rollout.StartedAt)
}

// checkMove ends the rebalancing move in progress if the move has failed, or if the slot's node is
// now being drained.
func (p *pass) checkMove(s *service) {
	if s.move == nil {
		return
	}
	for i := range s.slots {
		sl := &s.slots[i]
		if !s.isMoving(sl) {
			continue
		}
		if sl.drains { // the drain may choose any node
			s.move = nil
			s.rec.Rollout.SetReason("")
			return
		}
		if why := p.moveFailure(s, sl); why != "" {
			p.abandonMove(s, sl, why)
		}
		return
	}
}

// moveFailure returns why the slot's rebalancing move has failed. It returns "" if the move has
// succeeded or may still succeed.
func (p *pass) moveFailure(s *service, sl *slot) string {
	ro, to, last := &s.rec.Rollout, s.move.To, sl.last
	ended := last != nil && !last.Stop && last.Node == to && !last.CreatedAt.Before(ro.StartedAt)
	switch r := sl.current; {
	case r != nil && r.Phase == cluster.Unhealthy:
		return "the new replica is unhealthy" + causeSuffix(r)
	case r != nil:
		if ok, _ := s.isStable(r, p.now); ok {
			return ""
		}
	case ended:
		return "the new replica failed" + causeSuffix(last)
	case sl.old == nil:
		return "" // the old replica has already been stopped
	case !p.placer.canMoveTo(s, sl, to):
		return "the target node can no longer run the replica"
	}
	timeout := moveDeadline
	if sl.current != nil {
		timeout += sl.current.StartPeriod
	}
	if p.out.waitUntil(p.in.deadline(ro.StartedAt, timeout+s.spec.Update.Monitor)) {
		return ""
	}
	why := ""
	if sl.current != nil {
		why = causeSuffix(sl.current)
	} else if text, _ := p.images.targetImageWait(s, s.move.To); text != "" {
		why = ": " + text
	}
	return fmt.Sprintf("the new replica did not become healthy within %s%s", timeout, why)
}

// canMoveTo reports whether the named node can take the replacement for the slot's old replica.
func (pl *placer) canMoveTo(s *service, sl *slot, name string) bool {
	i, known := pl.nodes.at[name]
	if !known {
		return false
	}
	q := pl.nodes.probe(s, "", sl, sl.old)
	return pl.filterNode(q, i).kind == fits && pl.nodes.all[i].hasAddresses(q)
}

// abandonMove abandons a failed rebalancing move and keeps the old replica. If the old replica has
// already been stopped, the slot moves back to its original node. If the replica fails there too,
// the move was not the cause of the failure, and the move ends.
func (p *pass) abandonMove(s *service, sl *slot, why string) {
	ro, m := &s.rec.Rollout, *s.move
	m.Why, m.ForPressure = why, false
	switch {
	case sl.old != nil:
		if sl.current != nil {
			p.stopReplica(s, sl, sl.current, "the move failed: "+why)
		}
		sl.current, sl.old = sl.old, nil
		m.State = cluster.NotMoved
	case m.State == cluster.Moving:
		m = cluster.SlotMove{State: cluster.MovingBack, Slot: m.Slot, From: m.To, To: m.From, Why: why}
		ro.SetMove(m)
		ro.StartedAt, s.move = p.in.rolloutStartTime(), &m
		sl.current, sl.old = nil, sl.current
		return
	default:
		m.State = cluster.MovedBack
	}
	ro.SetMove(m)
	ro.State, ro.StepAt, s.move = cluster.RolloutDone, p.now, nil
}

// finishMove records the result of a rebalancing move at the end of a rollout. If there was no
// move, or the replica did not end up on the target node, it clears the rollout's reason.
func (s *service) finishMove(now time.Time) {
	i := slices.IndexFunc(s.slots, func(sl slot) bool { return s.isMoving(&sl) && sl.current != nil && sl.current.Node == s.move.To })
	if i < 0 {
		s.rec.Rollout.SetReason("")
		return
	}
	m := *s.move
	if m.State = cluster.Moved; s.move.State == cluster.MovingBack {
		m.State = cluster.MovedBack
	}
	s.rec.Rollout.StepAt = now
	s.rec.Rollout.SetMove(m)
}
