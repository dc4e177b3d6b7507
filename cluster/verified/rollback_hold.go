package verified

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A requested rollback also holds back the later revisions that would only bring the withdrawn change
// back. Each node derives that from the revisions in its own view, so no such revision starts while
// the node waits for the leader's next plan.

// SignatureTimes holds the dates of a revision's signatures, by the signers' clocks. A date is zero if it is unknown.
type SignatureTimes struct {
	Latest time.Time `json:"latest,omitzero"`
	// Settings is the date of the last signature for anything but images. A revision that changes only images inherits it.
	Settings time.Time `json:"settings,omitzero"`
}

// ChangesOnlyImages reports whether two revisions differ only in their images. The first may be nil.
func ChangesOnlyImages(before, after *desired.Deployment) bool {
	if before == nil {
		return false
	}
	d := differenceOf(before, after)
	return !d.settings && len(d.images) > 0
}

// EndsRollback reports whether the newly signed revision next ends a requested rollback from the revision withdrawn to
// the revision target. A change of any setting does. New images do only if the rollback withdrew
// nothing but images, and none of those would return. The services in kept were not rolled back.
func EndsRollback(target, withdrawn, next *desired.Deployment, kept []string) bool {
	return differenceOf(withdrawn, next).settings || replacesWithdrawnImages(target, withdrawn, next, kept)
}

func replacesWithdrawnImages(target, withdrawn, next *desired.Deployment, kept []string) bool {
	since, undone := differenceOf(withdrawn, next), differenceOf(target, withdrawn)
	returns := func(service string) bool {
		return !slices.Contains(since.images, service) && !slices.Contains(kept, service)
	}
	return !undone.settings && !slices.ContainsFunc(undone.images, returns)
}

// predatesRollback reports whether a signature is known to be older than the requested rollback. Its signer cannot have known
// about the fault.
func predatesRollback(signed time.Time, s cluster.DeploymentStatus) bool {
	return !signed.IsZero() && signed.Before(s.RollbackSignedAt)
}

// withdrawn returns the revision that was rolled back last, or nil if a later revision has converged since.
func (a *Accepted) withdrawn(s cluster.DeploymentStatus) *Accepted {
	if r := a.Find(s.RolledBack); r != nil && r.Previous.Find(s.Converged) != nil {
		return r
	}
	return nil
}

// staysRolledBack reports whether the requested rollback of an earlier revision also applies to revision a,
// for which CanRollBack must hold. Under earlier rules, every revision ends a rollback.
func (a *Accepted) staysRolledBack(s cluster.DeploymentStatus) bool {
	withdrawn := a.withdrawn(s)
	if withdrawn == nil || a.Desired == nil || a.Rules < signing.RulesRelease5 {
		return false
	}
	target, kept := a.LastConverged(s).Desired, a.keptServices(s)
	switch {
	case predatesRollback(a.Signed.Latest, s):
		return !runsTheSame(target, a.Desired) // a revert leaves the running containers unchanged
	case predatesRollback(a.Signed.Settings, s):
		return !replacesWithdrawnImages(target, withdrawn.Desired, a.Desired, kept)
	}
	return !EndsRollback(target, withdrawn.Desired, a.Desired, kept)
}

// keepsSettingsOf reports whether a rollback from an earlier revision, which may be nil, to the revision target
// withdraws settings that every later revision up to a still has.
func (a *Accepted) keepsSettingsOf(earlier *Accepted, target signing.Hash) bool {
	back := earlier.Find(target)
	if back == nil || a.Rules < signing.RulesRelease5 {
		return false
	}
	for ; a != earlier; a = a.Previous {
		if differenceOf(earlier.Desired, a.Desired).settings {
			return false
		}
	}
	return differenceOf(back.Desired, earlier.Desired).settings
}

// keptServices lists the services that stay on a newer revision in a rollback of revision a, which must be possible.
func (a *Accepted) keptServices(s cluster.DeploymentStatus) []string {
	if len(s.Kept) == 0 {
		return nil
	}
	return slices.Collect(maps.Keys(a.RollbackTarget(s).Kept))
}

// IsOlderThanRollback reports whether the age of its signatures is the only reason why a requested rollback holds revision a back.
func (a *Accepted) IsOlderThanRollback(s cluster.DeploymentStatus) bool {
	withdrawn := a.withdrawn(s)
	return withdrawn != nil && withdrawn != a && EndsRollback(a.LastConverged(s).Desired, withdrawn.Desired, a.Desired, a.keptServices(s))
}

// HoldAdvice explains which change ends the requested rollback of revision a.
func (a *Accepted) HoldAdvice(s cluster.DeploymentStatus) string {
	undone := differenceOf(a.LastConverged(s).Desired, a.Find(s.RolledBack).Desired)
	if a.IsOlderThanRollback(s) {
		return "The next newly signed commit to the deployment ends the rollback, unless it changes only images. Revert or fix the faulty commit in it."
	}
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
