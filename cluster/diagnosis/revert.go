package diagnosis

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// RevertSteps returns the step that undoes the newest revision a in git, after it has failed or was withdrawn. There is
// no such step for a first revision, or for a preview, whose files a pipeline writes.
func RevertSteps(v *verified.View, a *verified.Accepted, recorded cluster.DeploymentStatus) []status.Step {
	target := a.Previous.Find(recorded.Converged)
	if target == nil || a.Desired.IsPreview() || verified.RunsTheSame(target.Desired, a.Desired) {
		return nil
	}
	revert, isSafe := revertTo(v, a, target)
	switch {
	case recorded.Downgrade.Failure != "":
		return []status.Step{{
			Text:    "The old image needs the data from before the release. To see the backups",
			Command: "jaco status backups " + v.DisplayName(a.Name),
		}}
	case len(recorded.Kept) > 0:
		return []status.Step{{Text: "A revert also undoes the change of the services that were not rolled back, " +
			"so read `jaco status plan` first."}}
	case verified.RevertOpensRoute(a.Desired, target.Desired):
		return []status.Step{{Text: "The release has restricted a route, and a complete revert would open it. " +
			"Revert the other changes manually, and keep `auth`, `allow` and the password files."}}
	case !isSafe:
		return []status.Step{{Text: "The release has changed files that other environments share, " +
			"so read `jaco status plan` before you push a revert."}}
	}
	return []status.Step{{Text: "To review, sign and push a revert in a clone",
		Command: revert.Command()}}
}

// revertTo returns the revert from the newest revision a to an earlier revision. It is not safe if it would give
// another environment shared files that this environment has never accepted, such as a change that only a staging
// signer approved. It is not safe either if it would open a route.
func revertTo(v *verified.View, a, target *verified.Accepted) (_ status.Revert, isSafe bool) {
	revert := status.Revert{Folder: cmp.Or(a.Folder, a.Name), Environment: a.Environment, To: target.Revision}
	if hasMoved := a.Environment != target.Environment; hasMoved {
		return revert, false
	}
	if verified.RevertOpensRoute(a.Desired, target.Desired) {
		return revert, false
	}
	revert.Shared = a.SharedFiles != target.SharedFiles
	isNew := func(other *verified.Accepted) bool { return !hasAccepted(other, target) }
	seesAll := len(v.DeclaredEnvironments) <= len(v.Environments) // otherwise another cluster runs some
	return revert, !revert.Shared || seesAll && !slices.ContainsFunc(v.SharingEnvironments(a), isNew)
}

// hasAccepted reports whether revision a or a predecessor has the shared files of another revision.
func hasAccepted(a, other *verified.Accepted) bool {
	for a != nil && a.SharedFiles != other.SharedFiles {
		a = a.Previous
	}
	return a != nil
}
