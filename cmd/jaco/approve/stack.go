package approve

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// maxStackCandidates limits the branches that findStack examines.
const maxStackCandidates = 20

// findStack returns the pull request on which another pull request builds, or nil if the clone shows none. That is either
// the base itself, or another branch that has some of the pull request's commits. The parameter node may be nil.
func findStack(ctx context.Context, repo *cli.Clone, trust *signing.Trust, base cli.BranchTip, pr *review.PullRequest, node *rpc.Position) *review.Stack {
	// stackOn returns a stack if both pull requests change the same unit.
	stackOn := func(lower string, lowerTip, deployed signing.Hash) *review.Stack {
		joint, errJoint := repo.MergeBase(ctx, lowerTip, pr.Head)
		fork, errFork := repo.MergeBase(ctx, deployed, joint)
		if errJoint != nil || errFork != nil {
			return nil
		}
		below := changedScopes(repo, trust, fork, joint)
		scopes := slices.DeleteFunc(changedScopes(repo, trust, joint, pr.Head), func(scope string) bool { return !slices.Contains(below, scope) })
		if len(scopes) == 0 {
			return nil
		}
		return &review.Stack{Below: lower, Scopes: scopes}
	}
	if deployed, found := deployedBranch(ctx, repo, node); found && base.Name != "" && base.Name != deployed.Name {
		if stack := stackOn(base.Revision, base.Commit, deployed.Commit); stack != nil {
			stack.MayBeDeployed = node == nil || trust.RequireTarget
			return stack
		}
	}
	if len(pr.Earlier) == 0 {
		return nil
	}
	own := repo.BranchesWith(ctx, pr.Head)
	others := slices.DeleteFunc(repo.BranchesWith(ctx, pr.Earlier[len(pr.Earlier)-1]), func(other cli.BranchTip) bool {
		return slices.ContainsFunc(own, func(b cli.BranchTip) bool { return b.Name == other.Name }) // such as an outdated local copy
	})
	for _, other := range others[:min(len(others), maxStackCandidates)] {
		if stack := stackOn(other.Revision, other.Commit, base.Commit); stack != nil {
			return stack
		}
	}
	return nil
}

// deployedBranch returns the node's branch, or else origin's default branch.
func deployedBranch(ctx context.Context, repo *cli.Clone, node *rpc.Position) (_ cli.BranchTip, found bool) {
	if node != nil {
		return cli.BranchTip{Commit: node.Commit, Name: node.Branch}, true
	}
	tip, err := repo.Branch(ctx, "")
	return tip, err == nil
}

// changedScopes returns the names of the units that differ between two commits, or nil if the commits cannot be compared.
func changedScopes(src signing.Source, trust *signing.Trust, base, head signing.Hash) (scopes []string) {
	changes, _ := fleet.Changes(src, trust, base, head) // the review reports unreadable commits
	for _, c := range changes {
		scopes = append(scopes, c.Scope)
	}
	return scopes
}
