package cluster

import "time"

// A leader that refused the newest claim cannot tell by itself who is wrong. Where the claim is
// forged, or dated by a wrong clock, the others refused it too, and the cluster goes on from what
// they all have. Where its own clock is wrong they accepted it, and a plan from its view would
// take every deployment back to what this one node saw last.

// AgreementPatience is how long such a leader waits for all nodes before most are enough. Its sync
// claims the repository's tip anew in that time, which ends the question.
const AgreementPatience = 30 * time.Second

// Agreement says how the members that are not Down stand to a claim that the leader refused.
type Agreement struct {
	With    int // judged it and are at the leader's commit, the leader included
	Against int // judged it and are at another commit
	Silent  int // have not said yet
}

// AgreementWith counts by the last heartbeats. A view that refused nothing needs nobody's word.
func AgreementWith(view *View, self string, members []Node, heard map[string]NodeSoft) Agreement {
	a := Agreement{With: 1}
	if view == nil || view.Refusal == nil {
		return a
	}
	for _, n := range members {
		switch said := heard[n.Name]; {
		case n.Name == self, n.State == NodeDown:
		case said.Claim < view.Claim:
			a.Silent++
		case said.Commit == view.Commit:
			a.With++
		default:
			a.Against++
		}
	}
	return a
}

// MayPlan reports whether a node that has led for so long may plan from its view. One node
// that lies, or stays silent, holds nothing up for longer than AgreementPatience.
func (a Agreement) MayPlan(led time.Duration) bool {
	others := a.Against + a.Silent
	return others == 0 || led >= AgreementPatience && a.With > others
}

// Outvoted reports whether another node should lead.
func (a Agreement) Outvoted(led time.Duration) bool {
	return led >= AgreementPatience && a.Against > 0 && !a.MayPlan(led)
}

// ClocksAgreeAgain reports whether a node that refused the newest claim for its time is to have the
// same claimed anew: another node accepted it, and the clocks of both agree with the leader's by now,
// so that all can take the next one. Else the two stay apart until somebody commits.
func ClocksAgreeAgain(view *View, self string, heard map[string]NodeSoft) bool {
	agrees := func(n NodeSoft) bool { return n.ClockOffset.Abs() < ClockTolerance/2 }
	if own, found := heard[self]; !view.Untimely() || !found || !agrees(own) {
		return false
	}
	for _, other := range heard {
		if other.Claim == view.Claim && other.Refusal == "" && agrees(other) {
			return true
		}
	}
	return false
}

// Untimely reports whether the newest claim stands refused for its time.
func (v *View) Untimely() bool {
	return v != nil && v.Refusal != nil && v.Refusal.Reason == ReasonWrongTime
}

// RejectedForTime reports whether r was rejected because of clock skew. Such a rejection does not
// count against its revision.
func (r *Replica) RejectedForTime() bool {
	return r.Phase == Rejected && r.Code() == ReplicaClockSkew
}
