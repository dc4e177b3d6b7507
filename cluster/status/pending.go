package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// pendingChanges returns the changes that wait for approval, sorted by unit. They include the
// changes of unsigned commits at the head, which are newer than the view.
func pendingChanges(in Input) []signing.Pending {
	if in.View == nil {
		return nil
	}
	stored := in.Snapshot.Sync()
	if len(stored.Unsigned) == 0 || stored.State != cluster.SyncSynced || stored.Head == in.View.Commit {
		return in.View.Pending
	}
	all := slices.Concat(stored.Unsigned, in.View.Pending)
	slices.SortStableFunc(all, func(a, b signing.Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return slices.CompactFunc(all, func(a, b signing.Pending) bool { return a.Unit == b.Unit })
}

func pendingStatus(p signing.Pending) Pending {
	var unsigned []string
	for _, commit := range p.Unsigned {
		unsigned = append(unsigned, hashText(commit))
	}
	return Pending{
		Deployment: p.Unit, Revision: hashText(p.Revision), Have: emptyNotNil(p.Have), Need: p.Need,
		Eligible: emptyNotNil(p.Eligible), Command: p.Command, Reason: p.Reason, ProposedBy: p.ProposedBy,
		Unsigned: unsigned, Invalid: p.Invalid,
	}
}

// approvalReason returns the reason shown for a deployment that is waiting for approval. It names
// the change and the missing approvals, followed by the approval command on its own line.
func approvalReason(p signing.Pending) string {
	text := fmt.Sprintf("commit %s is waiting for approval: %s", p.Revision.Short(), p.Reason)
	if p.Command != "" {
		text += "\n" + p.Command
	}
	return text
}
