package approve

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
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
