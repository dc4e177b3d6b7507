package approve

import (
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// openRelease is a signer's approval of a release that has not reached the branch.
type openRelease struct {
	signer string
	text   string       // of the images file
	source signing.Hash // a commit whose source environment has these images, or zero if none is known
}

// openReleases returns the approvals of changes that start from the same content as a draft.
func (r *releaser) openReleases(d *releaseDraft) (open []openRelease) {
	own := d.group.tags[0]
	hasSameStart := func(a signing.TagApproval) bool { return a.Scope == own.scope && a.StartsFrom(own.change[0]) }
	for _, id := range d.branch.Tags {
		data, _ := signing.ReadObject(r.repo, id, signing.TagObject) // DecodeTag refuses an empty result
		tag, err := signing.DecodeTag(data)
		if err != nil || !slices.ContainsFunc(signing.ApprovalsOf(tag), hasSameStart) {
			continue
		}
		if release, err := r.readOpenRelease(d, tag); err == nil { // the outcome lists the tags that do not count
			open = append(open, release)
		}
	}
	return open
}

func (r *releaser) readOpenRelease(d *releaseDraft, tag *signing.Tag) (openRelease, error) {
	trust, now := d.branch.trust, time.Now()
	key, err := review.SigningKey(tag, now, trust)
	if err != nil {
		return openRelease{}, err
	}
	by, err := trust.KeySigner(key, now)
	if err != nil {
		return openRelease{}, err
	}
	commit, err := signing.ReadCommit(r.repo, tag.Object)
	if err != nil {
		return openRelease{}, err
	}
	text, err := fs.ReadFile(signing.NewTreeFS(r.repo, commit.Tree), d.commit.Path)
	if err != nil {
		return openRelease{}, err
	}
	open := openRelease{signer: by.Signer, text: string(text)}
	for _, parent := range commit.Parents {
		release, _ := images.PlanRelease(r.repo, trust, d.branch.Name, r.promotion, parent, d.commit.Parent) // nil after an error
		if release != nil && release.Text == open.text {
			open.source = parent
		}
	}
	return open, nil
}

// otherBuildNotes returns a note for each open release of another build than the draft's.
func (r *releaser) otherBuildNotes(d *releaseDraft) (notes []string) {
	for _, open := range d.open {
		if open.text != string(d.commit.Data) && !open.source.IsZero() {
			notes = append(notes, fmt.Sprintf("%s has approved another build. To release that build instead, run: %s", open.signer, r.command(open.source)))
		}
	}
	return notes
}

// command returns the command that approves the release of the images in a commit.
func (r *releaser) command(source signing.Hash) string {
	return fmt.Sprintf("jaco audit review %s --promote-from %s --revision %s --sign", r.name(), r.promotion.From, source.Short())
}
