package verified

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// A rollback tag points to an earlier release. Once enough signers have pushed such a tag, the scheduler
// records that release as the converged revision again, and the newest revision as rolled back. The
// services then return as in an automatic rollback.

// RevertAdvice follows the reason why a tag cannot roll a deployment back.
const RevertAdvice = "revert the commit instead, and read `jaco status plan` before you push"

// UndoAdvice explains how to undo a requested rollback. No tag does that, because a deployment may need more approvals than a rollback.
const UndoAdvice = "push a change of any setting, such as a new environment variable"

// CheckRollback returns an error, which includes the remedy, unless the rollback that q requests can begin.
func (v *View) CheckRollback(snapshot *cluster.Snapshot, q *cluster.TagRequest) error {
	s, _ := snapshot.DeploymentStatus(q.Deployment)
	rollbacks := Rollbacks{View: v, Status: s, Nodes: snapshot.Nodes(), Volumes: snapshot.Volumes(), HostPaths: snapshot.HostPaths()}
	rollbacks.Options = q.RollbackOptions()
	releases := rollbacks.Releases()
	switch _, err := rollbacks.To(q.Revision); {
	case err == nil && predates(snapshot, q, v.Deployments[q.Deployment]):
		return errors.New("the tag was signed before the revision that runs was accepted: check `jaco status`, then push a new tag")
	case err == nil, q.Revision == s.Converged && v.Deployments[q.Deployment].RunsEarlierRevision(s):
		return err
	case errors.Is(err, ErrAcrossRestore), errors.Is(err, errUnnamedDowngrade): // these include their remedy
		return err
	case len(releases) > 0 && !slices.Contains(releases, q.Revision):
		return fmt.Errorf("%w; run: %s", err, RollbackCommand(v.DisplayName(q.Deployment), q.RollbackOptions()))
	default:
		return fmt.Errorf("%w; %s", err, RevertAdvice)
	}
}

// predates reports whether a new tag is clearly older than revision a, as when a git host has withheld the
// tag. For a recorded tag, Overtaken decides.
func predates(snapshot *cluster.Snapshot, q *cluster.TagRequest, a *Accepted) bool {
	claim, found := snapshot.Claim(a.Claim)
	return found && q.CreateIndex == 0 && q.SignedAt.Before(claim.Time.Add(-cluster.ClockTolerance))
}

// RollbackCommand returns the command that shows and requests the rollback of a deployment.
func RollbackCommand(name string, options signing.RollbackOptions) string {
	if len(options.Services) > 0 {
		name += "/" + options.Services[0] // the command adds the services that return with it
	}
	command := "jaco audit review " + name + " --rollback"
	if options.Hold {
		command += " --hold"
	}
	if options.Downgrade {
		command += " --downgrade"
	}
	return command + " --sign"
}

// RollbackToCommand is like RollbackCommand, but names the release.
func RollbackToCommand(name string, release signing.Hash, options signing.RollbackOptions) string {
	return RollbackCommand(name, options) + " --to " + release.Short()
}

// RollbackSigners returns the signers of the waiting tags that request the same rollback as q, sorted.
// The parameter counts selects the tags. The result "met" reports whether the signers are enough for q.
func (v *View) RollbackSigners(q *cluster.TagRequest, all []cluster.TagRequest, counts func(*cluster.TagRequest) bool) (signers []string, met bool) {
	for i := range all {
		if o := &all[i]; v.joinsRollback(o, q) && counts(o) {
			signers = append(signers, o.Signer)
		}
	}
	slices.Sort(signers)
	signers = slices.Compact(signers)
	return signers, slices.Contains(signers, q.Signer) && len(signers) >= q.Need
}

// RollbackHolds reports whether the rollback that q requests gets DeploymentStatus.RollbackHold. One waiting tag with
// that choice is enough. A rollback to an even earlier release also keeps the hold that is in force in s.
func (v *View) RollbackHolds(q *cluster.TagRequest, all []cluster.TagRequest, s cluster.DeploymentStatus, now time.Time) bool {
	if s.RollbackHold && v.Deployments[q.Deployment].HasRequestedRollback(s) {
		return true
	}
	return slices.ContainsFunc(all, func(o cluster.TagRequest) bool {
		return o.RollbackOptions().Hold && v.joinsRollback(&o, q) && o.Waits(now)
	})
}

// joinsRollback reports whether the tag o requests the same rollback as q, and has not been overtaken.
func (v *View) joinsRollback(o, q *cluster.TagRequest) bool {
	isSame := o.Deployment == q.Deployment && o.Revision == q.Revision &&
		o.RollbackOptions().HasSameDowngrade(q.RollbackOptions())
	return isSame && o.Requests(signing.ActionRollback) && !Overtaken(o, v)
}

// WaitingAt returns a selector for RollbackSigners that accepts the tags which can still take effect.
func WaitingAt(now time.Time) func(*cluster.TagRequest) bool {
	return func(q *cluster.TagRequest) bool { return q.Waits(now) }
}
