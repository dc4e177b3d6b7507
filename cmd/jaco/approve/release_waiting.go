package approve

import (
	"context"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// selectedReleases returns the selected releases that the cluster reports.
func (r *clusterReviewer) selectedReleases() []status.ProposedRelease {
	return slices.DeleteFunc(slices.Clone(r.status.Sync.Releases), func(p status.ProposedRelease) bool {
		return !r.selects(p.Deployment)
	})
}

// waitingReleases returns a line for each selected release. It has the command that approves the release, if the
// reviewer can give the next approval.
func (s *reviewSession) waitingReleases(ctx context.Context, client *rpc.Client, r *clusterReviewer) (lines []string) {
	for _, proposed := range r.selectedReleases() {
		release, signers := s.releaseForReviewer(ctx, client, r, proposed)
		if release == nil {
			lines = append(lines, describeRelease(r, proposed))
			continue
		}
		lines = append(lines, review.Printable(fmt.Sprintf("A release of %s is approved by %s, and waits for you. To review it, run: %s",
			release.name(), cluster.ListNames(signers), release.command(release.source))))
	}
	return lines
}

func describeRelease(r *clusterReviewer, proposed status.ProposedRelease) string {
	folder, to := signing.SplitUnitName(r.status.Cluster.Environments, proposed.Deployment)
	return review.Printable(signing.QualifiedName(folder, to) + ": " + proposed.String() + ".")
}

// releaseForReviewer verifies a release that the cluster reports, and returns it with the signers who have approved it.
// The result is nil unless the reviewer can give the next approval.
func (s *reviewSession) releaseForReviewer(ctx context.Context, client *rpc.Client, r *clusterReviewer,
	proposed status.ProposedRelease) (_ *releaser, signers []string) {
	folder, to := signing.SplitUnitName(r.status.Cluster.Environments, proposed.Deployment)
	promotion, source, found := findPromotion(r.branch, images.Promotion{Folder: folder, To: to}, proposed.Revision)
	if !found {
		return nil, nil
	}
	release, err := s.newReleaser(ctx, client, promotion, source.String())
	if err != nil {
		return nil, nil
	}
	if signers = release.otherApprovers(ctx); len(signers) == 0 {
		return nil, nil
	}
	return release, signers
}

// findPromotion sets p.From to the environment whose images a release's commit promotes. It also returns the commit in
// which that environment has these images.
func findPromotion(b *branchForecaster, p images.Promotion, revision string) (_ images.Promotion, source signing.Hash, found bool) {
	id, _ := signing.ParseHash(revision) // ReadCommit refuses the zero hash
	commit, err := signing.ReadCommit(b.repo, id)
	if err != nil || len(commit.Parents) != 1 {
		return p, source, false
	}
	for _, p.From = range b.environments {
		release, _ := images.PlanRelease(b.repo, b.trust, b.Name, p, commit.Parents[0], b.Tip) // nil after an error
		if release == nil {
			continue
		}
		if text, err := fs.ReadFile(signing.NewTreeFS(b.repo, commit.Tree), release.Path); err == nil && string(text) == release.Text {
			return p, commit.Parents[0], true
		}
	}
	return p, source, false
}

// otherApprovers returns the signers whose approval of the release counts. It returns nil if the build is unfit, or
// the reviewer cannot bring the release closer to the branch.
func (r *releaser) otherApprovers(ctx context.Context) (signers []string) {
	d, err := r.draft(ctx)
	if err != nil || d == nil || d.unfit.Reason != "" {
		return nil
	}
	key := r.repo.ConfiguredKey(ctx)
	reviewer, err := d.branch.trust.KeySigner(key, d.branch.Now())
	if err != nil {
		return nil
	}
	eligible := r.eligibleSigners(d)
	outcome := d.predict(key)
	counted := slices.DeleteFunc(slices.Clone(outcome.Have),
		func(signer string) bool { return !slices.Contains(eligible, signer) })
	for _, open := range d.open {
		if open.Images == d.images && slices.Contains(counted, open.Signer) {
			signers = append(signers, open.Signer)
		}
	}
	waitsForOthers := slices.Contains(signers, reviewer.Signer) && d.staysOffBranch(outcome)
	if waitsForOthers || !slices.Contains(counted, reviewer.Signer) {
		return nil
	}
	slices.Sort(signers)
	return slices.Compact(signers)
}
