package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// This file checks assignments, so that the agent does not have to trust the leader (guarantee G1).
// Only accepted revisions determine which specs run and how many replicas they have. A job without
// a schedule runs only if a signed tag requests it.

// excessAssignments finds the new assignments that exceed a service's cluster-wide limit, which is
// the declared replica count plus the surge of an update. The second result is the subset that an
// honest leader would never make. Assignments that this node has already started are counted first,
// so that a running replica is not rejected because the leader is slow to scale down.
func (d *differ) excessAssignments() (excess, wrong map[string]bool) {
	if d.view == nil {
		return nil, nil
	}
	groups := map[cluster.ServiceKey][]cluster.Replica{}
	for _, r := range d.peers {
		if d.memory[r.ID].outcome != nil {
			continue // the replica has ended, but the state does not show that yet
		}
		key := cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service}
		groups[key] = append(groups[key], r)
	}
	excess, wrong = map[string]bool{}, map[string]bool{}
	for key, rs := range groups {
		slices.SortFunc(rs, func(a, b cluster.Replica) int {
			return cmp.Or(cmp.Compare(d.rank(a), d.rank(b)), cmp.Compare(a.CreateIndex, b.CreateIndex), cmp.Compare(a.ID, b.ID))
		})
		over, never := d.view.Excess(key.Deployment, key.Service, rs)
		for _, r := range rs {
			excess[r.ID] = over[r.ID] && d.rank(r) > 0
			wrong[r.ID] = never[r.ID] && d.rank(r) > 0
		}
	}
	return excess, wrong
}

// rank returns 0 for an assignment that this node has already begun, and 1 otherwise. It ignores
// the recorded phase, which the leader could forge.
func (d *differ) rank(r cluster.Replica) int {
	m := d.memory[r.ID]
	if d.own[r.ID] != nil || m.busy != "" || m.tries > 0 {
		return 0
	}
	return 1
}

// mayStart reports whether this node may start r now. It rejects r if r will never be allowed to
// start.
func (d *differ) mayStart(r cluster.Replica) bool {
	if d.view == nil || d.isRemoved {
		return false
	}
	s, _ := specOf(d.view, r)
	run, unasked := d.refused[r.ID]
	superseded := d.superseded(r)
	if s != nil && superseded == "" && !d.excess[r.ID] && !unasked {
		return true
	}
	if d.nextClaim != 0 && d.nextClaim <= r.CreateIndex {
		// The assignment may be based on a commit that this node has not verified yet. Wait: the
		// verification will trigger another pass.
		return false
	}
	if s == nil {
		d.reject(r, d.unknownSpecReason(r), r.CreateIndex > d.view.KnownFrom(r.Deployment))
		return false
	}
	if superseded != "" {
		d.reject(r, superseded, r.CreateIndex > d.view.ClaimIndex)
		return false
	}
	if run.early {
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Preparing, Reason: run.reason})
		d.wakeAt(d.now.Add(earlyRetryDelay))
		return false
	}
	if unasked {
		d.reject(r, run.reason, run.misbehaviour)
		return false
	}
	since := d.memory[r.ID].waitingSince
	if since.IsZero() {
		since = d.now
	}
	if due := since.Add(d.rejectAfter); d.now.Before(due) || !d.illegitimate[r.ID] {
		d.plan.waiting[r.ID] = since
		if d.illegitimate[r.ID] {
			d.wakeAt(due)
		}
		return false
	}
	d.reject(r, fmt.Sprintf("more replicas of %s/%s than the accepted revision allows: at most %s",
		r.Deployment, r.Service, describeLimits(d.view.Limits(r.Deployment, r.Service))), true)
	return false
}

// clockSkewReason is the prefix of a rejection's reason while this node refuses the newest commit
// because of a clock difference with the leader.
const clockSkewReason = "synchronize the clocks: this node refused the newest commit because its clock differs from the leader's; "

// reject ends an assignment as Rejected. It reports leader misbehaviour only if the parameter wrong
// is true, because an honest leader may have acted on older information.
//
// No misbehaviour is reported while this node refuses a commit because of the leader's timestamp.
// This node's own clock may be wrong, and the refusal is already recorded.
func (d *differ) reject(r cluster.Replica, reason string, wrong bool) {
	o := outcome{phase: cluster.Rejected, reason: reason}
	switch {
	case d.view.Untimely():
		o.reason, o.code = clockSkewReason+reason, cluster.ReplicaClockSkew
	case wrong:
		o.event = cluster.EventLeaderMisbehaviour
	}
	d.setOutcome(r, nil, o)
}

// unknownSpecReason returns the reason for rejecting an assignment whose spec or service this node
// never accepted.
func (d *differ) unknownSpecReason(r cluster.Replica) string {
	for a := d.view.Deployments[r.Deployment]; a != nil; a = a.Previous {
		if a.Desired == nil || a.Desired.Service(r.Service) == nil {
			continue
		}
		return fmt.Sprintf("this node has not accepted the assigned definition of %s/%s (spec %.12s, revision %s)",
			r.Deployment, r.Service, r.SpecHash, r.Revision.Short())
	}
	return fmt.Sprintf("service %s/%s is not in any revision that this node has accepted", r.Deployment, r.Service)
}

// describeLimits describes the highest replica counts among a service's limits.
func describeLimits(limits []verified.Limit) string {
	var most verified.Limit
	for _, l := range limits {
		most.Replicas, most.Slot, most.Global = max(most.Replicas, l.Replicas), max(most.Slot, l.Slot), l.Global
	}
	where := "in the cluster"
	if most.Global {
		where = "per node"
	}
	return fmt.Sprintf("%d %s, and %d per slot", most.Replicas, where, most.Slot)
}

// cancelObsolete cancels the starts and traffic drains of replicas that have ended or are no longer
// assigned, because a replacement may already run on another node. A replica that ended because of
// drift keeps draining alongside its replacement.
func (d *differ) cancelObsolete(assigned []cluster.Replica) {
	wanted, drifted := make(map[string]bool, len(assigned)), map[string]bool{}
	for _, r := range assigned {
		wanted[r.ID], drifted[r.ID] = !r.Phase.Final(), r.Drift
	}
	if d.view == nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(d.memory)) {
		m := d.memory[key]
		leaves := drifted[key] || m.outcome != nil && m.outcome.event == cluster.EventDriftCorrected
		if !wanted[key] && (m.busy == actStart || m.busy == actDrain && !leaves) {
			d.plan.cancel = append(d.plan.cancel, key)
		}
	}
}

// specOf looks up r's spec and its revision in the desired state that this node has verified. It
// prefers the revision that the assignment names, and otherwise uses the newest revision with the
// same spec hash. It returns nil if this node has accepted no such spec. The spec of a one-off
// command lacks the command, which only the verified tags supply.
func specOf(v *verified.View, r cluster.Replica) (*desired.Service, *verified.Accepted) {
	if v == nil {
		return nil, nil
	}
	if cluster.IsExecService(r.Service) {
		r.Service = cluster.DeclaredService(r.Service)
		s, a := declaredSpecOf(v, r)
		if s == nil {
			return nil, nil
		}
		return verified.ExecSpec(a.Desired, s), a
	}
	return declaredSpecOf(v, r)
}

// declaredSpecOf is specOf for a service of a compose file.
func declaredSpecOf(v *verified.View, r cluster.Replica) (*desired.Service, *verified.Accepted) {
	for a := v.Deployments[r.Deployment]; a != nil; a = a.Previous {
		if a.Revision != r.Revision || a.Desired == nil {
			continue
		}
		if s := a.Desired.Service(r.Service); s != nil && s.SpecHash == r.SpecHash {
			return s, a
		}
	}
	return v.Spec(r.Deployment, r.Service, r.SpecHash)
}
