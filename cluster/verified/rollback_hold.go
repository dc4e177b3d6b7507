package verified

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A requested rollback also holds back the later revisions that would only bring the withdrawn change
// back. Each node derives that from the revisions in its own view, so no such revision starts while
// the node waits for the leader's next plan.

// EndsRollback reports whether the revision next ends a requested rollback from the revision withdrawn to
// the revision target. A change of any setting does. New images do only if the rollback withdrew
// nothing but images, and none of those would return. The services in kept were not rolled back.
func EndsRollback(target, withdrawn, next *desired.Deployment, kept []string) bool {
	since, undone := differenceOf(withdrawn, next), differenceOf(target, withdrawn)
	returns := func(service string) bool {
		return !slices.Contains(since.images, service) && !slices.Contains(kept, service)
	}
	return since.settings || !undone.settings && !slices.ContainsFunc(undone.images, returns)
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
func (a *Accepted) staysRolledBack(withdrawn *Accepted, target signing.Hash, kept []string) bool {
	if withdrawn == nil || a.Desired == nil || a.Rules < signing.RulesRelease5 {
		return false
	}
	back := withdrawn.Previous.Find(target)
	return back != nil && !EndsRollback(back.Desired, withdrawn.Desired, a.Desired, kept)
}

// keptServices lists the services that stay on a newer revision in a rollback of revision a, which must be possible.
func (a *Accepted) keptServices(s cluster.DeploymentStatus) []string {
	if len(s.Kept) == 0 {
		return nil
	}
	return slices.Collect(maps.Keys(a.RollbackTarget(s).Kept))
}

// HoldAdvice explains which change ends the requested rollback of revision a.
func (a *Accepted) HoldAdvice(s cluster.DeploymentStatus) string {
	undone := differenceOf(a.LastConverged(s).Desired, a.Find(s.RolledBack).Desired)
	if undone.settings {
		return "New images are not deployed. The next approved change of a setting ends the rollback, so revert or fix the faulty commit first."
	}
	kept := a.keptServices(s)
	undone.images = slices.DeleteFunc(undone.images, func(service string) bool { return slices.Contains(kept, service) })
	if len(undone.images) == 0 { // the rollback has only cancelled the move of a volume
		return "The next approved change ends the rollback."
	}
	return "The rollback ends once each withdrawn image is replaced (" + cluster.ListNames(undone.images) + "), or an approved change alters a setting."
}
