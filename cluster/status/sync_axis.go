package status

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// syncAxis returns the sync state of a deployment whose accepted revision may be nil. Problems with the repository's
// content or approvals take precedence over an unfinished rollout.
func syncAxis(view *verified.View, a *verified.Accepted, recorded cluster.DeploymentStatus, isPending bool) SyncAxis {
	switch {
	case a != nil && a.Invalid != nil:
		return AxisInvalid
	case isPending:
		return AxisAwaitingApproval
	case a == nil:
		return AxisOutOfSync
	case a.Outdated != nil && a.Outdated.Suspect:
		return AxisSuspect
	case a.Outdated != nil:
		return AxisPolicyOutdated
	case a.Removed:
		return AxisHeld
	case a.Revision == recorded.Converged:
		return AxisSynced
	case a.RunsEarlierRevision(recorded) && !view.RetriesPull(recorded):
		return AxisHeld
	}
	return AxisOutOfSync
}

// addChangeReasons puts the reason of a later commit or of the trust policy into Deployment.Reason. The reason of the
// accepted revision follows if that revision has a problem. It must run after addOutcomes.
func addChangeReasons(in Input, status *Status) {
	pending := map[string]string{}
	for _, p := range pendingChanges(in) {
		pending[p.Unit] = approvalReason(reviewedStatus(in.View, p))
	}
	for i := range status.Deployments {
		d := &status.Deployments[i]
		var reason string
		switch d.Sync {
		case AxisInvalid:
			d.Code, reason = CodeInvalid, in.View.Deployments[d.Name].Invalid.Reason
		case AxisAwaitingApproval:
			d.Code, reason = CodeAwaitingApproval, pending[d.Name]
		case AxisPolicyOutdated:
			d.Code, reason = CodePolicyOutdated, in.View.Deployments[d.Name].Outdated.Reason
		case AxisSuspect:
			d.Code, reason = CodeSuspect, in.View.Deployments[d.Name].Outdated.Reason
		case AxisSynced, AxisOutOfSync, AxisHeld:
			continue
		}
		if d.IsFailing() || d.Outcome.State == OutcomeWithdrawn {
			reason = joinLines(reason, d.Reason)
		}
		d.Reason = reason
	}
}
