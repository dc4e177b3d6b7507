package status

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func pendingChanges(in Input) []signing.Pending { return in.View.WaitingChanges(in.Snapshot.Sync()) }

// reviewStatuses returns the changes that await approval, and the revisions that need a new approval. The
// view may be nil.
func reviewStatuses(view *verified.View, stored cluster.Sync) (pending []Pending, outdated []Outdated) {
	pending = []Pending{}
	for _, p := range view.WaitingChanges(stored) {
		pending = append(pending, reviewedStatus(view, p))
	}
	if stored.WaitsFor != nil && stored.State == cluster.SyncStalled {
		pending = append(pending, pendingStatus(*stored.WaitsFor))
	}
	if view != nil {
		outdated = outdatedStatuses(view)
	}
	return pending, outdated
}

func pendingStatus(p signing.Pending) Pending {
	var unsigned []string
	for _, commit := range p.Unsigned {
		unsigned = append(unsigned, hashText(commit))
	}
	code := CodeAwaitingApproval
	if p.Invalid {
		code = CodeInvalid
	}
	return Pending{
		Deployment: p.Unit, Revision: hashText(p.Revision), Have: emptyNotNil(p.Have), Need: p.Need,
		Eligible: emptyNotNil(p.Eligible), Command: p.Command, Reason: p.Reason, ProposedBy: p.ProposedBy,
		Unsigned: unsigned, Invalid: p.Invalid, Code: code,
	}
}

// reviewedStatus returns the status of a waiting change, with the fields for its review.
func reviewedStatus(view *verified.View, p signing.Pending) Pending {
	status, base := pendingStatus(p), view.Approved[p.Unit]
	status.Patchable = p.Unit == signing.TrustUnit && p.Invalid && view.TrustVersionForgotten
	if p.Unit == signing.ReanchorUnit || base.Removed {
		return status
	}
	status.Base, status.BaseEnvironment = hashText(base.Commit), base.Environment
	if !p.Invalid && len(p.Paths)+len(p.Unsigned) > 0 && len(p.Eligible) > 0 {
		status.Review = verified.ApproveCommand(view.DisplayName(p.Unit))
	}
	status.Withdrawal = NewWithdrawal(view.DisplayName(p.Unit), view.BlockingPromotions[p.Unit])
	return status
}

// NextStep returns the command that a signer should run for a waiting change, or "".
func (p *Pending) NextStep() string {
	if p.Patchable {
		return patchCommand("")
	}
	return cmp.Or(p.Review, p.Command)
}

// approvalReason returns the reason shown for a deployment that is waiting for approval. It names
// the change and the missing approvals, followed by the approval command on its own line.
func approvalReason(p Pending) string {
	return strings.TrimSpace(fmt.Sprintf("commit %.12s is waiting for approval: %s\n%s", p.Revision, p.Reason, p.NextStep()))
}
