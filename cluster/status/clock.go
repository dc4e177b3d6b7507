package status

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// refusalWarning returns the warning about data that the answering node has refused from a leader. A refused date can be
// the fault of either clock, so it is no reason to suspect the leader first.
func refusalWarning(in Input) (out causes) {
	if in.Soft.Misled == "" {
		return nil
	}
	refusal := fmt.Sprintf("node %s refused data from a leader: %s\n", in.Soft.Node, in.Soft.Misled)
	find := fmt.Sprintf("Run `jaco audit --type %s` to find it, then replace it. See docs/reference/trust-model.md.", cluster.EventLeaderMisbehaviour)
	switch self, _ := in.Snapshot.Node(in.Soft.Node); {
	case !in.Soft.RefusedDate:
		out.add(CodeLeaderRefused, refusal+"That leader may be compromised. "+find)
	case self.ClockWarning != "":
		out.add(CodeClockSkew, refusal+"The clock of node "+in.Soft.Node+" is wrong. The node recovers when you correct it.")
	default:
		out.add(CodeLeaderRefused, refusal+"One of the two clocks is or was wrong; see `jaco status nodes`. If both were right, the leader has lied. "+find)
	}
	return out
}

// lateClockWarning returns a warning if the answering node's clock is behind something that the node has stored, or "".
// A node with a late clock refuses the certificates of its peers.
func lateClockWarning(in Input) string {
	stored := in.Soft.CertifiedAt
	for e, err := range in.Snapshot.SearchAudit(cluster.AuditSearch{NewestFirst: true}) {
		if err == nil && e.ProposedAt().After(stored) {
			stored = e.ProposedAt()
		}
		break
	}
	if stored.Sub(in.Now) <= cluster.ClockTolerance || in.Now.IsZero() {
		return ""
	}
	return fmt.Sprintf("the clock of node %s shows %s, but the node has data from %s\nIf the clock is wrong, correct it, and do not recover the cluster.",
		in.Soft.Node, in.Now.UTC().Format(time.RFC3339), stored.UTC().Format(time.RFC3339))
}
