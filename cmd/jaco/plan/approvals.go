package plan

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/approve"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// Result is a plan with the details that only the clone has. Its JSON form is the output of `jaco status plan -o json`.
type Result struct {
	*dryrun.Plan
	// Approvals holds the predicted state of each committed change, once HEAD reaches the branch.
	Approvals []review.Outcome `json:"approvals,omitempty"`

	head   signing.Hash
	branch string // the revision that head is merged into
	merge  string // describes the merge that Approvals assumes
}

// addApprovals predicts the result of merging HEAD, as `jaco audit review --head` does. It leaves the plan unchanged
// if the branch already contains HEAD.
func (p *Result) addApprovals(ctx context.Context, repo *cli.Clone, node *rpc.Position, how Options) error {
	base, err := p.baseOf(ctx, repo, how.base)
	if err != nil {
		return err
	}
	fork, head, err := repo.Fork(ctx, base, "HEAD")
	if err != nil || fork == head {
		return nil //nolint:nilerr // verifyCommits reports a missing history
	}
	if p.Approvals, p.merge, err = approve.PredictMerge(ctx, repo, base, fork, head, node, p.Environments); err != nil {
		return err
	}
	approve.ApplyPlan(p.Approvals, p.Plan)
	p.head, p.branch = head, base.Revision
	return nil
}

// baseOf returns the tip that HEAD would be merged into. If --base names a commit that the default branch has
// moved on from, the result is that branch.
func (p *Result) baseOf(ctx context.Context, repo *cli.Clone, base string) (cli.BranchTip, error) {
	if base == "" {
		name := cmp.Or(p.Branch, "main")
		repo.SetDeployed(name)
		if tip, err := repo.Branch(ctx, repo.TrackingRef(ctx, name)); err == nil &&
			repo.Contains(ctx, tip.Commit, p.Against) {
			return tip, nil
		}
		return cli.BranchTip{Commit: p.Against, Revision: p.Against.Short(), Name: name}, nil
	}
	named, err := repo.Branch(ctx, base)
	if err != nil || named.Name != "" {
		return named, err
	}
	if tip, err := repo.Branch(ctx, ""); err == nil && repo.Contains(ctx, tip.Commit, named.Commit) {
		return tip, nil
	}
	return named, nil
}

// renderApprovals prints the predicted approvals, and the command that adds one.
func (p *Result) renderApprovals(out io.Writer, isWide bool) {
	if len(p.Approvals) == 0 {
		return
	}
	fmt.Fprintf(out, "\nApprovals of commit %s, after %s:\n", p.head.Short(), p.merge)
	approve.RenderOutcomes(out, p.Approvals, "A new tag would not count: ", isWide)
	if slices.ContainsFunc(p.Approvals, func(o review.Outcome) bool {
		return o.State == review.Waits && len(o.Eligible) > 0 && o.TagProblem == ""
	}) {
		fmt.Fprintf(out, "To approve before the merge, run: jaco audit review --head %s --base %s --sign\n", p.head.Short(), review.Printable(p.branch))
	}
}
