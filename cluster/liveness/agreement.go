package liveness

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// A claim is a log entry that names an approved commit. A leader that has refused the newest claim
// needs the other nodes to find out whether refusing was right. If the claim is forged or has a
// wrong timestamp, the other nodes refused it too, and the cluster continues from the commit that
// they all accepted. If the leader's own clock is wrong, the other nodes accepted the claim.
// Scheduling from the leader's desired state would then revert every deployment to an older
// revision.

// AgreementTimeout is how long a leader that refused the newest claimed commit waits for all nodes
// to agree with it. After that, a majority is enough. Normally the leader's sync loop claims the
// repository's tip again within that time, which resolves the disagreement.
const AgreementTimeout = 30 * time.Second

// Agreement counts the members that agree and disagree with a leader that refused the newest
// claimed commit. Members that are Down are not counted.
type Agreement struct {
	With    int // verified the claim and are at the leader's commit; includes the leader
	Against int // verified the claim and are at another commit
	Silent  int // have not reported on the claim yet
}

// AgreementWith computes the Agreement from the latest heartbeats. If the leader has not refused a
// claim, no agreement is needed and only the leader is counted.
func AgreementWith(view *verified.View, self string, members []cluster.Node, heartbeats map[string]LastHeartbeat) Agreement {
	a := Agreement{With: 1}
	if view == nil || view.Refusal == nil {
		return a
	}
	for _, n := range members {
		switch last := heartbeats[n.Name]; {
		case n.Name == self, n.State == cluster.NodeDown:
		case last.Claim < view.Claim:
			a.Silent++
		case last.Commit == view.Commit:
			a.With++
		default:
			a.Against++
		}
	}
	return a
}

// MayPlan reports whether the leader may schedule from its own desired state. The parameter led is
// how long the node has been leader. A minority of lying or silent nodes cannot delay scheduling
// for longer than AgreementTimeout.
func (a Agreement) MayPlan(led time.Duration) bool {
	others := a.Against + a.Silent
	return others == 0 || led >= AgreementTimeout && a.With > others
}

// Outvoted reports whether the leader should hand leadership to another node.
func (a Agreement) Outvoted(led time.Duration) bool {
	return led >= AgreementTimeout && a.Against > 0 && !a.MayPlan(led)
}

// ClocksAgreeAgain reports whether the node that syncs the repository (self) should claim a commit
// again, after refusing the newest claim because of its timestamp. Two conditions must hold.
// Another node has accepted the claim, and the clocks of both nodes are now close to the leader's
// clock, so that both can accept a new claim. Without a new claim, the two nodes would disagree on
// the desired state until the next commit.
func ClocksAgreeAgain(view *verified.View, self string, heartbeats map[string]LastHeartbeat) bool {
	agrees := func(n LastHeartbeat) bool { return n.ClockOffset.Abs() < cluster.ClockTolerance/2 }
	if own, found := heartbeats[self]; !view.Untimely() || !found || !agrees(own) {
		return false
	}
	for _, other := range heartbeats {
		if other.Claim == view.Claim && other.Refusal == "" && agrees(other) {
			return true
		}
	}
	return false
}
