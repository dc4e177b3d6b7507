package diagnosis

import (
	"fmt"
	"sort"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func syncStatus(in Input) status.Sync {
	stored := in.Snapshot.Sync()
	s := status.Sync{
		State: stored.State, Reason: stored.Reason, Code: codeIf(stored.Reason, syncCode(in.Snapshot)), Head: hashText(stored.Head),
		Signers: []string{}, Refused: []status.Refusal{},
	}
	if meta := in.Snapshot.Meta(); meta != nil {
		s.Repo, s.Branch = meta.Repo.URL, meta.Repo.Branch
	}
	head, at, fetching := in.Soft.Head, in.Soft.FetchedAt, in.Soft.Fetching
	if l := in.Soft.FromLeader; l != nil {
		fetching = fetching || l.Fetching
		if !l.FetchedAt.Before(at) {
			at = l.FetchedAt
			if !l.Head.IsZero() {
				head = l.Head
			}
		}
	}
	if fetching && s.State != cluster.SyncStalled && s.State != cluster.SyncUnreachable {
		s.State = cluster.SyncFetching
	}
	if !head.IsZero() {
		s.Head = hashText(head)
	}
	if !at.IsZero() {
		s.FetchedAt = &at
	}
	if v := in.View; v != nil {
		s.Accepted, s.Claim, s.Anchor = hashText(v.Commit), v.Claim, hashText(v.Anchor)
		s.Signers, s.ImageTagsBy = append(s.Signers, v.Signers...), v.ImageTagRules
		if v.ClusterInvalid != nil {
			s.Invalid = &status.Invalid{Revision: hashText(v.ClusterInvalid.Revision), Reason: v.ClusterInvalid.Reason, Code: status.CodeInvalid}
		}
		s.Tags = tagStatuses(in)
		isStuck := in.Soft.Problem != "" || in.Soft.Fault != ""
		last, _ := in.Snapshot.LastClaim()
		s.Verifying = last.Number > v.Claim && !isStuck
	}
	s.Pending, s.Outdated = reviewStatuses(in.View, stored)
	refused := refusedHead(in.Snapshot)
	for _, r := range in.Snapshot.Refusals() {
		if r.Head != refused {
			r.Advice = "" // the branch has a different head now, so following the advice could do harm
		}
		s.Refused = append(s.Refused, status.Refusal{
			Revision: hashText(r.Commit), Reason: r.Detail, At: r.Time,
			Head: hashText(r.Head), Code: string(r.Reason), Advice: r.Advice,
		})
	}
	sort.SliceStable(s.Refused, func(i, j int) bool { return s.Refused[i].At.After(s.Refused[j].At) })
	return s
}

// refusedHead returns the branch head that is currently refused, or zero if there is none.
func refusedHead(snapshot *cluster.Snapshot) signing.Hash {
	stored := snapshot.Sync()
	if last, ok := snapshot.LastRefusal(); ok && last.CreateIndex > stored.ModifyIndex {
		return last.Head // the entry that updates the sync state has not been applied yet
	}
	if stored.State == cluster.SyncStalled {
		return stored.Head
	}
	return signing.Hash{}
}

func pendingChanges(in Input) []signing.Pending { return in.View.WaitingChanges(in.Snapshot.Sync()) }

// reviewStatuses returns the changes that await approval, and the revisions that need a new approval. The
// view may be nil.
func reviewStatuses(view *verified.View, stored cluster.Sync) (pending []status.Pending, outdated []status.Outdated) {
	pending = []status.Pending{}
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

func pendingStatus(p signing.Pending) status.Pending {
	var unsigned []string
	for _, commit := range p.Unsigned {
		unsigned = append(unsigned, hashText(commit))
	}
	code := status.CodeAwaitingApproval
	if p.Invalid {
		code = status.CodeInvalid
	}
	return status.Pending{
		Deployment: p.Unit, Revision: hashText(p.Revision), Have: emptyNotNil(p.Have), Need: p.Need,
		Eligible: emptyNotNil(p.Eligible), Command: p.Command, Reason: p.Reason, ProposedBy: p.ProposedBy,
		Unsigned: unsigned, Invalid: p.Invalid, Code: code,
	}
}

// reviewedStatus returns the status of a waiting change, with the fields for its review.
func reviewedStatus(view *verified.View, p signing.Pending) status.Pending {
	document, base := pendingStatus(p), view.Approved[p.Unit]
	document.Patchable = p.Unit == signing.TrustUnit && p.Invalid && view.TrustVersionForgotten
	if p.Unit == signing.ReanchorUnit || base.Removed {
		return document
	}
	document.Base, document.BaseEnvironment = hashText(base.Commit), base.Environment
	if !p.Invalid && len(p.Paths)+len(p.Unsigned) > 0 && len(p.Eligible) > 0 {
		document.Review = verified.ApproveCommand(view.DisplayName(p.Unit))
	}
	document.Withdrawal = NewWithdrawal(view.DisplayName(p.Unit), view.BlockingPromotions[p.Unit])
	return document
}

// approvalReason returns the reason shown for a deployment that is waiting for approval. It names
// the change and the missing approvals, followed by the approval command on its own line.
func approvalReason(p status.Pending) string {
	return strings.TrimSpace(fmt.Sprintf("commit %.12s is waiting for approval: %s\n%s", p.Revision, p.Reason,
		p.NamedStep()))
}

// NewWithdrawal returns the offer for a result of signing.BlockingPromotions, or nil if that is empty.
func NewWithdrawal(displayName string, promotions []signing.Change) *status.Withdrawal {
	if len(promotions) == 0 {
		return nil
	}
	w := &status.Withdrawal{Command: "jaco audit review " + status.ShellName(displayName) + " --withdraw --sign"}
	for _, c := range promotions {
		w.Promotions = append(w.Promotions, status.Promotion{Base: hashText(c.Parent), Revision: hashText(c.Commit)})
	}
	return w
}

func outdatedStatuses(view *verified.View) []status.Outdated {
	var list []status.Outdated
	for _, r := range view.Outdated {
		document := status.Outdated{Sync: status.AxisPolicyOutdated, Pending: pendingStatus(r.Pending)}
		document.Code = status.CodePolicyOutdated
		if r.Command != "" {
			document.Review = verified.ApproveCommand(view.DisplayName(r.Unit))
		}
		if r.Suspect {
			document.Sync, document.Code = status.AxisSuspect, status.CodeSuspect
		}
		list = append(list, document)
	}
	return list
}

// clusterFileWarnings reports missing approvals of cluster.yaml. Unlike a deployment, cluster.yaml
// has no row in the status output that could show them.
func clusterFileWarnings(view *verified.View) causes {
	if view == nil {
		return nil
	}
	var warnings causes
	for _, r := range view.Outdated {
		if r.Unit != signing.ClusterUnit {
			continue
		}
		text := "cluster.yaml needs a new approval: " + r.Reason
		if r.Command != "" {
			text += "\n" + verified.ApproveCommand(view.DisplayName(r.Unit))
		}
		warnings.add(status.CodePolicyOutdated, text)
	}
	return warnings
}
