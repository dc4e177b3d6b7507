package verified

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A requested rollback also holds back the later revisions that would only bring the withdrawn change
// back. Each node derives that from the revisions in its own view, so no such revision starts while
// the node waits for the leader's next plan.
//
// With DeploymentStatus.RollbackHold, a revision must also have a person's signature to end the rollback. If
// that is all that the newest revision lacks, a person can deploy it with a retry tag.

// Withdrawal is the change that a requested rollback has undone.
type Withdrawal struct {
	Target    *desired.Deployment // the revision that runs
	Withdrawn *desired.Deployment
	Kept      []string // the services that were not rolled back
}

// endsWith reports whether the rollback ends with the revision next, if a person has just signed that revision. A
// change of any setting ends the rollback. New images do only if the rollback withdrew nothing but images, and none
// of those would return.
func (w Withdrawal) endsWith(next *Accepted) bool {
	return differenceOf(w.Withdrawn, next.Desired).settings || w.replacesImages(next)
}

func (w Withdrawal) replacesImages(next *Accepted) bool {
	since := differenceOf(w.Withdrawn, next.Desired)
	undone := differenceOf(w.Target, w.Withdrawn)
	returns := func(service string) bool {
		if slices.Contains(w.Kept, service) {
			return false
		}
		if !slices.Contains(since.images, service) {
			return true
		}
		return !next.mayRepeatWithdrawnDigest() && w.hasWithdrawnDigest(next.Desired, service)
	}
	return !undone.settings && !slices.ContainsFunc(undone.images, returns)
}

// hasWithdrawnDigest reports whether next pins a service to a digest that the rollback has withdrawn. All
// three revisions must have the service.
func (w Withdrawal) hasWithdrawnDigest(next *desired.Deployment, service string) bool {
	digestIn := func(d *desired.Deployment) string {
		_, digest, _ := strings.Cut(d.Service(service).Container.Image, "@")
		return digest
	}
	digest := digestIn(next)
	return digest != "" && digest == digestIn(w.Withdrawn) && digest != digestIn(w.Target)
}

// endsWithRevision reports whether revision r ends the rollback that s records, regardless of s.RollbackHold.
func (w Withdrawal) endsWithRevision(r *Accepted, s cluster.DeploymentStatus) bool {
	switch {
	case predatesRollback(r.Signed.Latest, s):
		return RunsTheSame(w.Target, r.Desired) // a revert leaves the running containers unchanged
	case predatesRollback(r.Signed.Settings, s):
		return w.replacesImages(r)
	}
	return w.endsWith(r)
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

// withdrawal returns the change that the rollback in s has undone. CanRollBack must hold, and withdrawn must not return nil.
func (a *Accepted) withdrawal(s cluster.DeploymentStatus) Withdrawal {
	return Withdrawal{
		Target:    a.LastConverged(s).Desired,
		Withdrawn: a.withdrawn(s).Desired,
		Kept:      a.keptServices(s),
	}
}

// RollbackVerdict says why a requested rollback stays in force for a revision, or that it ends.
type RollbackVerdict int

// The verdicts. All but RollbackEnds keep the revision from starting.
const (
	RollbackEnds     RollbackVerdict = iota // or there is no requested rollback
	IsWithdrawn                             // the tag has rolled this revision back
	WouldReturn                             // the revision would bring the withdrawn change back
	PredatesRollback                        // its change would end the rollback, but was signed before it
	AwaitsPerson                            // it lacks only a person's signature, and has never started
)

// RollbackVerdict decides whether the newest revision a ends the requested rollback that s records. The nodes, the
// floor, the plan and the review all ask it.
func (a *Accepted) RollbackVerdict(s cluster.DeploymentStatus) RollbackVerdict {
	switch {
	case !s.OnRequest, !a.CanRollBack(s), a.withdrawn(s) == nil:
		return RollbackEnds
	case s.RolledBack == a.Revision:
		return IsWithdrawn
	case a.Desired == nil, a.endsAnyRollback():
		return RollbackEnds
	}
	w := a.withdrawal(s)
	switch ends := w.endsWithRevision(a, s); {
	case !ends && w.endsWith(a):
		return PredatesRollback
	case !ends:
		return WouldReturn
	case s.RollbackHold && !a.personEndedRollback(s):
		return AwaitsPerson
	}
	return RollbackEnds
}

// personEndedRollback reports whether revision a or a predecessor ends the rollback, and a person has signed that revision
// since the rollback. For example, a person commits a fix, and a bot adds a build before the fix has converged.
//
// A change that was undone does not count. For example, a person commits a restore that is held, and then reverts it.
// Neither commit approves the build of a bot.
func (a *Accepted) personEndedRollback(s cluster.DeploymentStatus) bool {
	withdrawal, withdrawn := a.withdrawal(s), a.withdrawn(s)
	hasNewSettings := true // in r and in each later revision
	for r := a; r != withdrawn && r.Desired != nil && withdrawal.endsWithRevision(r, s); r = r.Previous {
		hasNewSettings = hasNewSettings && differenceOf(withdrawn.Desired, r.Desired).settings
		signedSince := !r.Signed.Person.IsZero() && !predatesRollback(r.Signed.Person, s)
		if signedSince && (hasNewSettings || !r.Signed.KeepsImages) {
			return true
		}
	}
	return false
}

// AwaitsPerson reports whether RollbackVerdict is AwaitsPerson, and the DataGate does not hold revision a.
func (a *Accepted) AwaitsPerson(s cluster.DeploymentStatus) bool {
	return a.State(s) == Withdrawn && a.RollbackVerdict(s) == AwaitsPerson
}

// hasNoPersonSince reports whether no person has changed the deployment between an earlier revision, which may be nil, and revision a.
func (a *Accepted) hasNoPersonSince(earlier *Accepted) bool {
	for a != nil && a != earlier && a.Signed.Person.IsZero() {
		a = a.Previous
	}
	return a != nil && a == earlier
}

// keepsSettingsOf reports whether a rollback from an earlier revision, which may be nil, to the revision target
// withdraws settings that every later revision up to a still has.
func (a *Accepted) keepsSettingsOf(earlier *Accepted, target signing.Hash) bool {
	back := earlier.Find(target)
	if back == nil || a.endsAnyRollback() {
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

// HoldAdvice explains which change ends the requested rollback of revision a.
func (a *Accepted) HoldAdvice(s cluster.DeploymentStatus) string {
	if s.RollbackHold {
		return a.changeAdvice(s) + " A person must sign that change."
	}
	return a.changeAdvice(s)
}

func (a *Accepted) changeAdvice(s cluster.DeploymentStatus) string {
	undone := differenceOf(a.LastConverged(s).Desired, a.Find(s.RolledBack).Desired)
	if a.RollbackVerdict(s) == PredatesRollback {
		return "The next newly signed commit to the deployment ends the rollback, unless it changes only images. Revert or fix the faulty commit in it."
	}
	if undone.settings {
		return "New images are not deployed. The next change of a setting ends the rollback, so revert or fix the faulty commit first."
	}
	kept := a.keptServices(s)
	undone.images = slices.DeleteFunc(undone.images, func(service string) bool { return slices.Contains(kept, service) })
	if len(undone.images) == 0 { // the rollback has only cancelled the move of a volume
		return "The next change ends the rollback."
	}
	return "The rollback ends once each withdrawn image is replaced (" + cluster.ListNames(undone.images) + "), or a commit changes a setting."
}
