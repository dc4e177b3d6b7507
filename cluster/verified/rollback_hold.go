package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A requested rollback also holds back the later revisions that would only bring the withdrawn change
// back. Each node derives that from the revisions in its own view, so no such revision starts while
// the node waits for the leader's next plan.

// EndsRollback reports whether the revision next ends a requested rollback from the revision withdrawn to
// the revision target. A change of any setting does. A new image does only if the rollback withdrew
// nothing but images, and the new image replaces one of them.
func EndsRollback(target, withdrawn, next *desired.Deployment) bool {
	since, undone := differenceOf(withdrawn, next), differenceOf(target, withdrawn)
	switch {
	case since.settings:
		return true
	case undone.settings:
		return false
	case len(undone.images) == 0: // the rollback has only cancelled the move of a volume
		return true
	}
	return slices.ContainsFunc(since.images, func(service string) bool { return slices.Contains(undone.images, service) })
}

// withdrawn returns the revision that was rolled back last, or nil if a later revision has converged since.
func (a *Accepted) withdrawn(s cluster.DeploymentStatus) *Accepted {
	if r := a.Find(s.RolledBack); r != nil && r.Previous.Find(s.Converged) != nil {
		return r
	}
	return nil
}

// staysRolledBack reports whether a requested rollback from an earlier revision, which may be nil, to the
// revision target also applies to revision a. Under earlier rules, every revision ends a rollback.
func (a *Accepted) staysRolledBack(withdrawn *Accepted, target signing.Hash) bool {
	if withdrawn == nil || a.Desired == nil || a.Rules < signing.RulesRelease5 {
		return false
	}
	back := withdrawn.Previous.Find(target)
	return back != nil && !EndsRollback(back.Desired, withdrawn.Desired, a.Desired)
}

// HoldAdvice explains which change ends the requested rollback of revision a.
func (a *Accepted) HoldAdvice(s cluster.DeploymentStatus) string {
	if differenceOf(a.LastConverged(s).Desired, a.Find(s.RolledBack).Desired).settings {
		return "New images are not deployed. The next approved change of a setting ends the rollback, so revert or fix the faulty commit first."
	}
	return "The rollback ends when an approved change replaces a withdrawn image, or changes a setting."
}
