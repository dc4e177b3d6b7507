package scheduler

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// quota tracks the number of a service's assigned replicas, including this plan's changes, and the
// limit that its spec sets. Agents refuse replicas beyond verified.LimitOf and treat them as
// misbehaviour of the leader, so a plan must never exceed that limit.
type quota struct {
	limit  verified.Limit
	total  int
	on     []int          // replicas by node index; only for a global service
	nodeAt map[string]int // the index of each node
	// pairs is the number of slots that have both an old and a current replica. surge is the
	// maximum for pairs. A higher number would use up the quota that empty slots need.
	pairs, surge int
}

// newQuota counts the active replicas of s that are not being stopped.
func (s *service) newQuota(nodes *nodeSet) quota {
	q := quota{limit: verified.LimitOf(s.spec), nodeAt: nodes.at}
	q.surge = q.limit.Replicas - len(s.slots)
	if q.limit.Global {
		q.on = make([]int, len(nodes.all))
		q.surge = len(s.slots)
	}
	if q.limit.Slot < 2 || s.order() == desired.StopFirst {
		q.surge = 0 // LimitOf does not know about volumes that only the image declares
	}
	for i := range s.slots {
		if s.slots[i].paired() {
			q.pairs++
		}
	}
	for _, r := range s.replicas {
		if !r.Stop && active(r) {
			q.charge(r.Node, 1)
		}
	}
	return q
}

// paired reports whether the slot has both an old replica and its replacement.
func (sl *slot) paired() bool { return sl.old != nil && sl.current != nil }

// charge adds n replicas on a node to the quota.
func (q *quota) charge(node string, n int) {
	q.total += n
	if i, ok := q.nodeAt[node]; ok && q.on != nil {
		q.on[i] += n
	}
}

// release subtracts from the quota a replica that this plan stops or marks as lost. It also records
// that the replica's resources will soon be free.
func (ns *nodeSet) release(s *service, r *cluster.Replica) {
	ns.markEnding(s, r)
	if s.spec != nil && !r.Stop && active(r) {
		s.quota.charge(r.Node, -1)
	}
}

// withinQuota reports whether the quota allows the slot another replica. If not, it adds a reason
// to s.
func (s *service) withinQuota(sl *slot) bool {
	q := &s.quota
	have, where := q.total, ""
	if i, ok := q.nodeAt[sl.pin]; ok && q.on != nil {
		have, where = q.on[i], " on node "+sl.pin
	}
	switch {
	case have >= q.limit.Replicas:
		s.addReason(reasonLimit, reasonf(cluster.ServiceAwaitingCapacity, "slot %d is waiting for other replicas to stop: the service has %d%s, and its limit is %d",
			sl.number, have, where, q.limit.Replicas))
	case sl.old != nil && q.pairs >= q.surge:
		s.addReason(reasonLimit, reasonf(cluster.ServiceAwaitingCapacity, "slot %d is waiting for other slots to be updated: %d in progress, and the limit is %d at a time",
			sl.number, q.pairs, q.surge))
	default:
		return true
	}
	return false
}

// stopExcessReplacements stops excess replacements after a commit has lowered the limits during a
// rollout, starting with the highest slot. Those slots are updated again later.
func (p *pass) stopExcessReplacements(s *service) {
	for i := len(s.slots) - 1; i >= 0 && s.quota.pairs > s.quota.surge; i-- {
		if sl := &s.slots[i]; sl.paired() {
			p.stopReplica(s, sl, sl.current, "update_config now allows fewer replacements at a time")
		}
	}
}
