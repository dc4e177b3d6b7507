package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// openApprovals returns the approvals of a deployment's releases that have not reached the head of a branch.
func openApprovals(b *branchForecaster, head signing.Hash, unit string) []review.ReleaseApproval {
	if b.Node == nil {
		return nil
	}
	open := review.OpenApprovals(b.repo, b.Node.Position, head, b.Tags)
	return slices.DeleteFunc(open, func(a review.ReleaseApproval) bool { return a.Unit != unit })
}

// otherBuildNotes returns a note for each open release of another build than the draft's, unless that build is unfit.
func (r *releaser) otherBuildNotes(d *releaseDraft) (notes []string) {
	for _, open := range d.open {
		if open.Images == d.images || r.cluster.Status.UnfitBuild(open.Unit, open.NewTags).Reason != "" {
			continue
		}
		b := d.branch
		// The result is nil after an error.
		release, _ := images.PlanRelease(r.repo, b.trust, b.Name, r.promotion, open.Parent, d.commit.Parent)
		if release != nil && release.Text == open.Images {
			notes = append(notes, fmt.Sprintf("%s has approved another build. To release that build instead, run: %s",
				open.Signer, r.command(open.Parent)))
		}
	}
	return notes
}

// command returns the command that approves the release of the images in a commit.
func (r *releaser) command(source signing.Hash) string {
	return fmt.Sprintf("jaco audit review %s --promote-from %s --revision %s --sign",
		r.name(), r.promotion.From, source.Short())
}

// ownApprovals returns the reviewer's approvals of the open releases of the selected deployment.
func ownApprovals(ctx context.Context, r *clusterReviewer) (own []review.ReleaseApproval, err error) {
	for _, open := range openApprovals(r.branch, r.branch.Tip, r.unit) {
		reviewer, err := r.branch.trust.KeySigner(r.repo.ConfiguredKey(ctx), r.branch.Now())
		if err != nil {
			return nil, cli.WithHint(errors.New("git's configuration does not show which signer you are"),
				"Set user.signingkey to the public key that trust.yaml lists for you.")
		}
		if open.Signer == reviewer.Signer {
			own = append(own, open)
		}
	}
	return own, nil
}

// withdrawApprovals shows the reviewer's approvals of a deployment's open releases and, with --sign, withdraws them.
func (s *reviewSession) withdrawApprovals(ctx context.Context, client *rpc.Client, r *clusterReviewer,
	own []review.ReleaseApproval) error {
	request := &preparedRequest{title: "Withdrawal of your approval of a release of " + r.deploymentName()}
	var withdrawals []reviewTag
	for _, a := range own {
		request.notes = append(request.notes, a.Tag)
		withdrawals = append(withdrawals, reviewTag{
			name:    approvalTagName(signing.WithdrawalScope, a.Commit, ""),
			message: fmt.Sprintf("Withdraw an approval\n\n%s: %s\n", signing.WithdrawsTrailer, a.Tag),
			commit:  a.Commit,
		})
	}
	renderRequest(s.out, request)
	if !s.sign {
		_, err := fmt.Fprint(s.out, "\nTo withdraw it, add --sign.\n")
		return err
	}
	if fmt.Fprintln(s.out); !s.ask("Withdraw your approval?") {
		return errNotSigned
	}
	if _, err := pushTags(ctx, s.repo, withdrawals, func([]signing.Hash) error { return nil }); err != nil {
		return fmt.Errorf("your approval still counts: %w", err)
	}
	isFinal := r.branch.Options().Rules.ReadsWithdrawals()
	for _, a := range own {
		if err := deleteTag(ctx, s.repo, a.Tag); err != nil && !isFinal {
			return cli.WithHint(err, "Your approval counts until every node is upgraded. "+
				"If the git host protects tags, ask its administrator to delete the tag.")
		}
		fmt.Fprintf(s.out, "Withdrew the approval %s\n", review.Printable(a.Tag))
	}
	cli.AwaitHead(ctx, client) // triggers the fetch in which the cluster records the withdrawal
	if !isFinal {
		fmt.Fprintln(s.out, "Until every node is upgraded, a copy of the tag counts again if someone pushes it.")
	}
	return nil
}

// deleteTag deletes a tag from the clone and from origin.
func deleteTag(ctx context.Context, repo *cli.Clone, name string) error {
	return errors.Join(
		repo.Git(ctx, "update-ref", "-d", "refs/tags/"+name),
		repo.Git(ctx, "push", "--quiet", "origin", ":refs/tags/"+name))
}
