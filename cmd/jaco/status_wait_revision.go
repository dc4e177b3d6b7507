package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// awaitedRevision tracks the commit of "status DEPLOYMENT --wait --revision". Once the cluster has
// accepted that commit, the wait no longer depends on the branch head.
type awaitedRevision struct {
	client interface {
		CommitsSince(ctx context.Context, revision, deployment string) ([]verified.BranchCommit, error)
	}
	revision string
	// commits holds the revision and its accepted descendants, oldest first. It is empty until the
	// revision is accepted, and for a revision that was merged from a side branch.
	commits  []verified.BranchCommit
	accepted string // the accepted commit when commits was read
}

// index returns the position of a commit in a.commits, or -1.
func (a *awaitedRevision) index(id string) int {
	return slices.IndexFunc(a.commits, func(c verified.BranchCommit) bool { return c.ID == id })
}

// check decides whether the wait is over. The result "accepted" is false if the status does not
// show the revision as accepted. The branch head then decides.
func (a *awaitedRevision) check(ctx context.Context, st *status.Status, t target) (outcome waitOutcome, accepted bool, err error) {
	d, err := selectTarget(st, target{deployment: t.deployment})
	if err != nil || a.revision == "" {
		return waitOutcome{}, false, nil //nolint:nilerr // checkConvergence handles a missing deployment
	}
	if a.accepted != st.Sync.Accepted {
		if a.commits, err = a.client.CommitsSince(ctx, a.revision, d.Name); err != nil {
			return waitOutcome{}, false, err
		}
		a.accepted = st.Sync.Accepted
	}
	if a.index(st.Sync.Accepted) < 0 {
		return waitOutcome{}, false, nil
	}
	runs := a.index(d.Target)
	if runs >= 0 && d.Sync == status.AxisAwaitingApproval && d.Revision == d.Target {
		// The revision is approved and rolled out, so the pending change is from a later commit.
		d.Sync = status.AxisSynced
		synced := *st
		synced.Deployments = []status.Deployment{*d}
		st = &synced
	}
	outcome = checkConvergence(st, st.Sync.Accepted, t)
	for _, c := range a.commits[:runs+1] {
		if c.Supersedes {
			outcome.note = fmt.Sprintf("Superseded: commit %s (%q) replaced an image of commit %s. The result is for the newer image.", shortID(c.ID), c.Subject, shortID(a.commits[0].ID))
		}
	}
	return outcome, true, nil
}
