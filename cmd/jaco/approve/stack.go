package approve

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// Limits of the search for other pull requests.
const (
	maxStackCandidates = 20
	maxStackCommits    = 2000
)

// stackFinder finds the pull request on which another pull request builds.
type stackFinder struct {
	repo  *cli.Clone
	trust *signing.Trust
	pr    *review.PullRequest
	tip   signing.Hash // of the branch that pr is for
}

// find returns nil if the clone shows no such pull request. The parameter node may be nil.
func (f stackFinder) find(ctx context.Context, base cli.BranchTip, node *rpc.Position) *review.Stack {
	if deployed, found := deployedBranch(ctx, f.repo, node); found && base.Name != "" && base.Name != deployed.Name {
		joint, _ := f.repo.MergeBase(ctx, base.Commit, f.pr.Head) // the caller has found the fork
		if stack := f.stackAt(ctx, base.Revision, deployed.Commit, joint); stack != nil {
			stack.IsBelow = node != nil && !f.trust.RequireTarget // require_target implies several deployed branches
			return stack
		}
	}
	if len(f.pr.Earlier) == 0 {
		return nil
	}
	own := f.repo.BranchesWith(ctx, f.pr.Head)
	isPushed := slices.ContainsFunc(own, cli.BranchTip.IsRemote)
	isOther := func(b cli.BranchTip) bool {
		isCopy := slices.ContainsFunc(own, func(o cli.BranchTip) bool { return o.Name == b.Name })
		return !isCopy && (b.IsRemote() || !isPushed) // a reviewer's local branches are often outdated copies
	}
	candidates := slices.DeleteFunc(f.repo.BranchesWith(ctx, f.pr.Earlier[len(f.pr.Earlier)-1]), func(b cli.BranchTip) bool { return !isOther(b) })
	for _, other := range candidates[:min(len(candidates), maxStackCandidates)] {
		joint, _ := f.repo.MergeBase(ctx, other.Commit, f.pr.Head) // both contain the first commit
		if stack := f.stackAt(ctx, other.Revision, f.tip, joint); stack != nil {
			stack.IsBelow = joint == other.Commit
			return stack
		}
	}
	return f.findRewritten(ctx, isOther)
}

// findRewritten finds another branch with an amended or rebased copy of one of the pull request's earlier commits.
func (f stackFinder) findRewritten(ctx context.Context, isOther func(cli.BranchTip) bool) *review.Stack {
	const identity = "%at %ae" // an amend or a rebase keeps the author and the author's date
	originals := map[string]signing.Hash{}
	out, _ := f.repo.Output(ctx, "log", "--no-show-signature", "--format=%H "+identity, f.tip.String()+".."+f.pr.Head.String()+"^")
	for line := range strings.SplitSeq(out, "\n") {
		hash, key, _ := strings.Cut(line, " ")
		originals[key], _ = signing.ParseHash(hash)
	}
	out, _ = f.repo.Output(ctx, "log", "--no-show-signature", "--format=%H "+identity, fmt.Sprint("--max-count=", maxStackCommits),
		"--branches", "--remotes", "--not", f.tip.String(), f.pr.Head.String(), "--")
	for line := range strings.SplitSeq(out, "\n") {
		hash, key, _ := strings.Cut(line, " ")
		copied, err := signing.ParseHash(hash)
		original, found := originals[key]
		if err != nil || !found {
			continue
		}
		branches := f.repo.BranchesWith(ctx, copied)
		if at := slices.IndexFunc(branches, isOther); at >= 0 {
			return f.stackAt(ctx, branches[at].Revision, f.tip, original)
		}
	}
	return nil
}

// stackAt returns a stack if the pull request changes the same unit up to the commit joint and after it, and nil otherwise.
func (f stackFinder) stackAt(ctx context.Context, other string, deployed, joint signing.Hash) *review.Stack {
	fork, err := f.repo.MergeBase(ctx, deployed, joint)
	if err != nil {
		return nil
	}
	below := f.changedScopes(fork, joint)
	scopes := slices.DeleteFunc(f.changedScopes(joint, f.pr.Head), func(scope string) bool { return !slices.Contains(below, scope) })
	if len(scopes) == 0 {
		return nil
	}
	return &review.Stack{Other: other, Scopes: scopes}
}

// changedScopes returns the names of the units that differ between two commits, or nil if the commits cannot be compared.
func (f stackFinder) changedScopes(base, head signing.Hash) (scopes []string) {
	changes, _ := fleet.Changes(f.repo, f.trust, base, head, nil) // the review reports unreadable commits
	for _, c := range changes {
		scopes = append(scopes, c.Scope)
	}
	return scopes
}

// deployedBranch returns the node's branch, or else the remote's default branch.
func deployedBranch(ctx context.Context, repo *cli.Clone, node *rpc.Position) (_ cli.BranchTip, found bool) {
	if node != nil {
		return cli.BranchTip{Commit: node.Commit, Name: node.Branch}, true
	}
	tip, err := repo.Branch(ctx, "")
	return tip, err == nil
}
