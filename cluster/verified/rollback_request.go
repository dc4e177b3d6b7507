package verified

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A rollback tag points to the revision that converged before the newest revision. Once enough signers
// have pushed such a tag, the scheduler records that revision as the converged revision again, and the
// newest revision as rolled back. Everything else is the same as in an automatic rollback.

// RequestedRollback returns the status with which a deployment returns to its previous revision, or an
// error that explains why it cannot. In the result, Converged is that revision. The parameter volumes
// must include the deployment's volumes. Call it on the view as the node accepted it.
func (v *View) RequestedRollback(s cluster.DeploymentStatus, volumes []cluster.Volume) (cluster.DeploymentStatus, error) {
	a := v.Deployments[s.Name]
	if a.RolledBack(s) {
		return s, fmt.Errorf("revision %s is already rolled back, and %s runs", a.Revision.Short(), s.Converged.Short())
	}
	target, err := a.previousRelease(s)
	if err != nil {
		return s, err
	}
	if s.Converged == a.Revision {
		s.Converged, s.ConvergedBefore, s.Kept = target.Revision, signing.Hash{}, keptSince(target, a, volumes)
	}
	s.RolledBack, s.OnRequest = a.Revision, true
	s.Failure, s.FailedService, s.FailedReplica, s.PullCredentials = "", "", "", ""
	mixed := a.RollbackTarget(s)
	switch {
	case mixed == nil:
		return s, errors.New("a service with data has run on a revision that may no longer start")
	case v.KeyRequests.Secret > target.ClaimIndex && !isSubset(mixed.Desired.EncryptedFiles(), a.Desired.EncryptedFiles()):
		return s, fmt.Errorf("the secrets of revision %s were encrypted before the cluster secret was rotated", target.Revision.Short())
	case len(mixed.Kept) > 0 && len(desired.Diff(a.Desired, mixed.Desired)) == 0:
		return s, errors.New("every changed service has used its data with a new image, volume or name, which the old version may be unable to read")
	}
	return s, checkReturningVolumes(a.Desired, mixed.Desired, volumes)
}

// previousRelease returns the revision to which a tag can roll revision a back.
func (a *Accepted) previousRelease(s cluster.DeploymentStatus) (*Accepted, error) {
	if a == nil || a.Desired == nil || a.Previous == nil || s.Converged.IsZero() {
		return nil, errors.New("no earlier revision has run")
	}
	revision := s.Converged
	if revision == a.Revision {
		revision = s.ConvergedBefore
	}
	// An earlier version of JACO has not recorded ConvergedBefore. Skip the revision that is known to have failed.
	// For a revision that this version has accepted, a zero ConvergedBefore means that no earlier revision has converged.
	for r := a.Previous; revision.IsZero() && a.RequestedAt.IsZero() && r != nil; r = r.Previous {
		if r.Revision != s.RolledBack && r.Revision != a.Revision {
			revision = r.Revision
		}
	}
	switch target := a.Previous.Find(revision); {
	case revision.IsZero():
		return nil, errors.New("no earlier revision has run")
	case target == nil:
		return nil, fmt.Errorf("revision %s is too old, because the nodes retain only %d revisions", revision.Short(), MaxRevisions)
	case target.NoReturn != "":
		return nil, fmt.Errorf("revision %s may not run again: %s", revision.Short(), target.NoReturn)
	default:
		return target, nil
	}
}

// keptSince lists the services of a converged revision that must not return to the revision base.
func keptSince(base, converged *Accepted, volumes []cluster.Volume) (kept []cluster.KeptService) {
	for i := range converged.Desired.Services {
		name := converged.Desired.Services[i].Name
		var unnamed []cluster.Volume
		for _, c := range volumes {
			if c.Deployment == converged.Name && c.Service == name && c.Unnamed() && c.PinsService() {
				unnamed = append(unnamed, c)
			}
		}
		if ChangesData(base, converged, name, unnamed) {
			kept = append(kept, cluster.KeptService{Service: name, Healthy: converged.Revision})
		}
	}
	return kept
}

// checkReturningVolumes returns an error if a rollback would bring back a volume whose data may be
// deleted, or may have been copied to a newer volume.
func checkReturningVolumes(now, back *desired.Deployment, volumes []cluster.Volume) error {
	missing := func(from, in *desired.Deployment) []desired.Volume {
		return slices.DeleteFunc(slices.Clone(from.Volumes), func(v desired.Volume) bool {
			return slices.ContainsFunc(in.Volumes, func(o desired.Volume) bool { return in.EngineVolume(o.Name) == from.EngineVolume(v.Name) })
		})
	}
	for _, v := range missing(back, now) {
		if added := missing(now, back); len(added) > 0 {
			return fmt.Errorf("a rollback would use volume %s again and hide the data in volume %s", v.Name, added[0].Name)
		}
		if v.Prune || cluster.LiveCopy(volumes, back.EngineVolume(v.Name)) == nil {
			return fmt.Errorf("a rollback would use volume %s again, whose data may have been deleted", v.Name)
		}
	}
	return nil
}

func isSubset(some, all []desired.EncryptedFile) bool {
	return !slices.ContainsFunc(some, func(f desired.EncryptedFile) bool { return !slices.Contains(all, f) })
}

// RevertAdvice follows the reason why a tag cannot roll a deployment back.
const RevertAdvice = "revert the commit instead, and read `jaco status plan` before you push"

// CheckRollback returns an error, which includes the remedy, unless the rollback that q requests can begin.
func (v *View) CheckRollback(snapshot *cluster.Snapshot, q *cluster.TagRequest) error {
	s, _ := snapshot.DeploymentStatus(q.Deployment)
	back, err := v.RequestedRollback(s, snapshot.Volumes())
	switch {
	case v.Deployments[q.Deployment].RolledBack(s):
		return err
	case err != nil:
		return fmt.Errorf("%w; %s", err, RevertAdvice)
	case predates(snapshot, q, v.Deployments[q.Deployment]):
		return errors.New("the tag was signed before the revision that runs was accepted: check `jaco status`, then push a new tag")
	case back.Converged != q.Revision:
		return fmt.Errorf("the tag must point to the previous revision, %s, and not to commit %s; run: %s",
			back.Converged.Short(), q.Revision.Short(), RollbackCommand(v.DisplayName(q.Deployment)))
	}
	return nil
}

// predates reports whether a tag is clearly older than revision a, as when a git host has withheld the tag.
func predates(snapshot *cluster.Snapshot, q *cluster.TagRequest, a *Accepted) bool {
	claim, found := snapshot.Claim(a.Claim)
	return found && q.SignedAt.Before(claim.Time.Add(-cluster.ClockTolerance))
}

// RollbackCommand returns the command that shows and requests the rollback of a deployment.
func RollbackCommand(name string) string { return "jaco audit review " + name + " --rollback --sign" }

// RollbackSigners returns the signers of the waiting tags that request the same rollback as q, sorted.
// The parameter counts selects the tags. The result "met" reports whether the signers are enough for q.
func (v *View) RollbackSigners(q *cluster.TagRequest, all []cluster.TagRequest, counts func(*cluster.TagRequest) bool) (signers []string, met bool) {
	for i := range all {
		o := &all[i]
		if o.Requests(signing.ActionRollback) && o.Deployment == q.Deployment && o.Revision == q.Revision && !Overtaken(o, v) && counts(o) {
			signers = append(signers, o.Signer)
		}
	}
	slices.Sort(signers)
	signers = slices.Compact(signers)
	return signers, slices.Contains(signers, q.Signer) && len(signers) >= q.Need
}

// WaitingAt returns a selector for RollbackSigners that accepts the tags which can still take effect.
func WaitingAt(now time.Time) func(*cluster.TagRequest) bool {
	return func(q *cluster.TagRequest) bool { return q.Waits(now) }
}

// WhyNoRollback explains why revision a cannot be rolled back automatically. It returns "" if it can,
// and if no earlier revision has run.
func (a *Accepted) WhyNoRollback(s cluster.DeploymentStatus) string {
	if s.Converged.IsZero() || s.Converged == a.Revision {
		return ""
	}
	if _, err := a.previousRelease(s); err != nil {
		return err.Error()
	}
	return ""
}
