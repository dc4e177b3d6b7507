package approve

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// firstUnit returns the selected folder's deployment in its first environment. The result is "" unless the review is
// limited to the change of that deployment.
func (r *clusterReviewer) firstUnit() string {
	if !r.onlyFirstChange || r.folder == "" {
		return ""
	}
	for _, environment := range r.status.Cluster.Environments {
		unit := signing.UnitName(r.status.Cluster.Environments, r.folder, environment)
		runs := slices.ContainsFunc(r.status.Deployments, func(d status.Deployment) bool { return d.Name == unit })
		if runs || r.status.Sync.PendingOf(unit) != nil {
			return unit
		}
	}
	return ""
}

// limitToFirstChange removes each change that has a commit which the change of r.firstUnit lacks, apart from
// a bot's builds. Each group has one change.
func (r *clusterReviewer) limitToFirstChange(groups []reviewGroup) []reviewGroup {
	first := r.firstUnit()
	if first == "" {
		return groups
	}
	isFirst := func(g reviewGroup) bool { return g.unit == first }
	var commits []review.Commit
	if at := slices.IndexFunc(groups, isFirst); at >= 0 {
		commits = groups[at].sections[0].Commits
	}
	return slices.DeleteFunc(groups, func(g reviewGroup) bool {
		change := g.sections[0]
		isOther := func(c review.Commit) bool { return !slices.Contains(commits, c) && !r.isBuildOfBot(change.Name, c) }
		isSame := len(change.Commits) > 0 && !change.MoreCommits && !slices.ContainsFunc(change.Commits, isOther)
		if isFirst(g) || isSame {
			return false
		}
		r.omit(g.unit)
		return true
	})
}

// isBuildOfBot reports whether a commit only sets a deployment's image tags, and is by a bot that may do so.
func (r *clusterReviewer) isBuildOfBot(scope string, c review.Commit) bool {
	isBot := slices.ContainsFunc(
		r.trust.Signers,
		func(s signing.Signer) bool { return s.Name == c.Signer && s.Class == signing.Bot },
	)
	folder, environment := signing.SplitQualifiedName(scope)
	file := signing.ImagesPath(scope)
	commit, err := signing.ReadCommit(r.repo, c.ID)
	maySetImages := isBot && r.trust.In(environment).MayApprove(file, c.Signer)
	if !maySetImages || err != nil || len(commit.Parents) != 1 {
		return false
	}
	pinned := r.status.Cluster.Environments
	changes, _, err := compare(r.repo, r.trust, signing.CompareRequest{
		Unit: signing.UnitName(pinned, folder, environment), Environments: pinned,
		Base: commit.Parents[0], BaseEnvironment: environment, Head: c.ID,
	})
	return err == nil && len(changes.Files) == 1 && changes.Files[0].Path == file
}

// omitsReapproval reports whether the review leaves out the new approval of a unit, because r.firstUnit needs none.
func (r *clusterReviewer) omitsReapproval(unit string) bool {
	first := r.firstUnit()
	if first == "" ||
		slices.ContainsFunc(r.status.Sync.Outdated, func(o status.Outdated) bool { return o.Deployment == first }) {
		return false
	}
	r.omit(unit)
	return true
}

func (r *clusterReviewer) omit(unit string) {
	name := signing.QualifiedName(signing.SplitUnitName(r.status.Cluster.Environments, unit))
	r.omitted = append(r.omitted, review.Printable("Piped input does not approve the other change that waits in "+name+
		". To review it, run: "+verified.ApproveCommand(name)))
}
