package approve

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// proposedRelease is a release that has an approval tag, but has not reached the branch. The cluster does not report it.
type proposedRelease struct {
	promotion images.Promotion
	source    signing.Hash // a commit whose source environment has the release's images
}

// waitingReleases returns a line for each selected release that the reviewer can approve next. It omits the releases
// that it cannot verify, because anyone who can push can create a tag.
func waitingReleases(ctx context.Context, client *rpc.Client, r *clusterReviewer) (lines []string) {
	var seen []proposedRelease
	for _, id := range r.branch.Tags {
		p, found := readProposedRelease(r.branch, id)
		if !found || slices.Contains(seen, p) {
			continue
		}
		seen = append(seen, p)
		isSelected := r.unit == "" || r.folder == p.promotion.Folder || r.deploymentName() == p.promotion.Target().String()
		if !isSelected {
			continue
		}
		release, err := newReleaser(ctx, client, r.repo, p.promotion, p.source.String(), nil)
		if err != nil {
			continue
		}
		if signers := release.otherApprovers(ctx); len(signers) > 0 {
			lines = append(lines, review.Printable(fmt.Sprintf("A release of %s is approved by %s, and waits for you. To review it, run: %s",
				release.name(), cluster.ListNames(signers), release.command(p.source))))
		}
	}
	return lines
}

// readProposedRelease returns the release that an approval tag proposes, if the branch still has the images that it replaces.
func readProposedRelease(b *branchForecaster, id signing.Hash) (_ proposedRelease, found bool) {
	data, _ := signing.ReadObject(b.repo, id, signing.TagObject) // DecodeTag refuses an empty result
	tag, err := signing.DecodeTag(data)
	if err != nil || len(signing.ApprovalsOf(tag)) != 1 {
		return proposedRelease{}, false
	}
	folder, to := signing.SplitQualifiedName(signing.ApprovalsOf(tag)[0].Scope)
	commit, err := signing.ReadCommit(b.repo, tag.Object)
	if err != nil || to == "" || len(commit.Parents) != 1 {
		return proposedRelease{}, false
	}
	file := path.Join("deployments", folder, desired.EnvironmentPath(to, desired.ImagesFile))
	source := commit.Parents[0]
	current := textAt(b.repo, b.Tip, file)
	proposed := textAt(b.repo, tag.Object, file)
	if proposed == current || textAt(b.repo, source, file) != current {
		return proposedRelease{}, false
	}
	for _, from := range b.environments {
		p := images.Promotion{Folder: folder, From: from, To: to}
		release, _ := images.PlanRelease(b.repo, b.trust, b.Name, p, source, b.Tip) // nil after an error
		if release != nil && release.Text == proposed {
			return proposedRelease{p, source}, true
		}
	}
	return proposedRelease{}, false
}

// textAt returns a file of a commit, or "" if it cannot be read.
func textAt(src signing.Source, id signing.Hash, file string) string {
	commit, err := signing.ReadCommit(src, id)
	if err != nil {
		return ""
	}
	data, _ := fs.ReadFile(signing.NewTreeFS(src, commit.Tree), file) // a missing file is empty
	return string(data)
}

// otherApprovers returns the signers whose approval of the release counts. It returns nil if the reviewer has approved
// the release already, or cannot approve it.
func (r *releaser) otherApprovers(ctx context.Context) (signers []string) {
	d, err := r.draft(ctx)
	if err != nil || d == nil {
		return nil
	}
	key := r.repo.ConfiguredKey(ctx)
	reviewer, err := d.branch.trust.KeySigner(key, d.branch.Now())
	if err != nil {
		return nil
	}
	eligible := r.eligibleSigners(d)
	counted := slices.DeleteFunc(d.predict(key).Have, func(signer string) bool { return !slices.Contains(eligible, signer) })
	for _, open := range d.open {
		if open.text == string(d.commit.Data) && slices.Contains(counted, open.signer) {
			signers = append(signers, open.signer)
		}
	}
	if slices.Contains(signers, reviewer.Signer) || !slices.Contains(counted, reviewer.Signer) {
		return nil
	}
	slices.Sort(signers)
	return slices.Compact(signers)
}
