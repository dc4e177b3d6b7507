package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
)

// clonePlan is a plan with the details that only the clone has. Its JSON form is the output of `jaco status plan -o json`.
type clonePlan struct {
	*preview.Plan
	// Approvals holds the predicted state of each committed change, once HEAD reaches the branch.
	Approvals []review.Outcome `json:"approvals,omitempty"`

	head   signing.Hash
	branch string // the revision that head is merged into
	merge  string // describes the merge that Approvals assumes
}

// addApprovals predicts the result of merging HEAD, as `jaco audit review --head` does. It leaves the plan unchanged
// if the branch already contains HEAD.
func (p *clonePlan) addApprovals(ctx context.Context, global *globalFlags, repo *reviewClone, how planFlags) error {
	base, err := p.baseOf(ctx, repo, how.base)
	if err != nil {
		return err
	}
	fork, head, err := repo.fork(ctx, base, "HEAD")
	if err != nil || fork == head {
		return nil //nolint:nilerr // verifyCommits reports a missing history
	}
	var node *rpc.Position
	if !how.offline {
		node = nodePosition(ctx, global)
	}
	b, err := newPullRequestForecaster(ctx, repo, base, head, node)
	if err != nil {
		return err
	}
	current, _ := repo.output(ctx, "branch", "--show-current") // empty for a detached HEAD
	b.pullRequest.Direct, b.environments, b.selected = current == b.branch, p.Environments, true
	changes, err := pullRequestChanges(repo, b.trust, fork, head)
	if err != nil {
		return err
	}
	for _, change := range changes {
		if _, environment := signing.SplitQualifiedName(change.scope); environment != "" && !slices.Contains(p.Environments, environment) {
			continue
		}
		tag := approvalTag(change.Comparison, change.scope, "").planned("")
		p.Approvals = append(p.Approvals, b.outcomes(change.scope, func(f unitForecast) review.Outcome { return f.Check(f.unit, change.scope, tag) })...)
	}
	if p.head, p.branch = head, base.revision; len(p.Approvals) > 0 {
		p.merge = mergeClause(b, p.Approvals[0])
	}
	return nil
}

// baseOf returns the tip that HEAD would be merged into. If --base names a commit that origin's default branch has
// moved on from, the result is that branch.
func (p *clonePlan) baseOf(ctx context.Context, repo *reviewClone, base string) (branchTip, error) {
	if base == "" {
		name := cmp.Or(p.Branch, "main")
		if tip, err := repo.branch(ctx, "refs/remotes/origin/"+name); err == nil && repo.contains(ctx, tip.commit, p.Against) {
			return tip, nil
		}
		return branchTip{p.Against, p.Against.Short(), name}, nil
	}
	named, err := repo.branch(ctx, base)
	if err != nil || named.name != "" {
		return named, err
	}
	if tip, err := repo.branch(ctx, ""); err == nil && repo.contains(ctx, tip.commit, named.commit) {
		return tip, nil
	}
	return named, nil
}

// renderApprovals prints the predicted approvals, and the command that adds one.
func (p *clonePlan) renderApprovals(out io.Writer) {
	if len(p.Approvals) == 0 || p.RefusedWhole {
		return
	}
	fmt.Fprintf(out, "\nApprovals of commit %s, after %s:\n", p.head.Short(), p.merge)
	for _, o := range p.Approvals {
		renderOutcome(out, o, "A new tag would not count: ")
	}
	if slices.ContainsFunc(p.Approvals, func(o review.Outcome) bool {
		return o.State == review.Waits && len(o.Eligible) > 0 && o.TagProblem == ""
	}) {
		fmt.Fprintf(out, "To approve before the merge, run: jaco audit review --head %s --base %s --sign\n", p.head.Short(), review.Printable(p.branch))
	}
}
