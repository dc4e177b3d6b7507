package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// fenceDeadline returns when a replica on a node that is down has certainly been stopped by that
// node. It returns zero if there is nothing to wait for: the node does not fence the replica's
// volumes, or a failover has already waited for it.
//
// A commit can switch a service to other data while its node is unreachable. Until the deadline
// the old replica is not considered lost, which keeps its replacement from starting beside it.
func (p *pass) fenceDeadline(s *service, r *cluster.Replica, n *node) time.Time {
	if !n.down() || n.removed {
		return time.Time{}
	}
	uses := p.usesOfReplica(s, r)
	var wait time.Duration
	for _, v := range p.fencedOn(n.name) {
		owned := v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot
		if !owned && !slices.ContainsFunc(uses, func(u volumeUse) bool { return u.Engine == v.Engine }) {
			continue
		}
		if v.FailingOver() {
			return time.Time{}
		}
		wait = max(wait, p.accepted.FencedAfter(r.Deployment, v.Name))
	}
	if wait == 0 {
		return time.Time{}
	}
	return n.since.Add(wait)
}

// fencedOn returns the records of the existing volumes that a node fences.
func (p *pass) fencedOn(node string) []*cluster.Volume {
	if p.volumes.fenced == nil {
		p.volumes.fenced = map[string][]*cluster.Volume{}
		for i := range p.in.Volumes {
			if v := &p.in.Volumes[i]; v.Fenced && v.State != cluster.VolumePlanned {
				p.volumes.fenced[v.Node] = append(p.volumes.fenced[v.Node], v)
			}
		}
	}
	return p.volumes.fenced[node]
}

// noteFenceWait reports a replica that is being replaced but may still be running.
func (p *pass) noteFenceWait(s *service) {
	for _, r := range s.replicas {
		n := p.node(r.Node)
		if !active(r) || n == nil || !p.endsWithNode(s, r, n) {
			continue
		}
		if deadline := p.fenceDeadline(s, r, n); p.now.Before(deadline) {
			s.say(reasonVolume, fmt.Sprintf("replica %s may still be running on node %s, which is unreachable; that node stops it by %s, and the replacement starts then",
				r.ID, r.Node, deadline.UTC().Format(time.TimeOnly)))
			return
		}
	}
}
