package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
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

// ownReleaseTags returns the names of the reviewer's tags for the open releases of the selected deployment.
func ownReleaseTags(ctx context.Context, r *clusterReviewer) (names []string, err error) {
	for _, open := range openApprovals(r.branch, r.branch.Tip, r.unit) {
		reviewer, err := r.branch.trust.KeySigner(r.repo.ConfiguredKey(ctx), r.branch.Now())
		if err != nil {
			return nil, cli.WithHint(errors.New("git's configuration does not show which signer you are"),
				"Set user.signingkey to the public key that trust.yaml lists for you.")
		}
		if open.Signer == reviewer.Signer {
			names = append(names, open.Tag)
		}
	}
	return names, nil
}

// withdrawApprovals shows the reviewer's tags for the open releases of a deployment and, with --sign, deletes them.
func (s *reviewSession) withdrawApprovals(ctx context.Context, deployment string, tags []string) error {
	renderRequest(s.out, &preparedRequest{title: "Withdrawal of your approval of a release of " + deployment, notes: tags})
	if !s.sign {
		_, err := fmt.Fprint(s.out, "\nTo delete your tag, add --sign.\n")
		return err
	}
	if fmt.Fprintln(s.out); !s.ask("Delete your tag?") {
		return errNotSigned
	}
	for _, tag := range tags {
		if err := s.repo.Git(ctx, "push", "--quiet", "origin", ":refs/tags/"+tag); err != nil {
			return cli.WithHint(err, "Your approval still counts. "+
				"If the git host protects tags, ask its administrator to delete the tag.")
		}
		if err := s.repo.Git(ctx, "update-ref", "-d",
			"refs/tags/"+tag); err != nil { // or `git push --tags` would bring it back
			return err
		}
		fmt.Fprintf(s.out, "Deleted the tag %s\n", review.Printable(tag))
	}
	fmt.Fprintln(s.out, "Tell your colleagues: if one of them pushes a copy of the tag, it counts again.")
	return nil
}
