package review

import (
	"cmp"
	"io/fs"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// maxReleaseAge is the number of commits on the branch after which a proposed release is no longer reported.
const maxReleaseAge = 200

// ProposedReleases returns the newest release of each deployment that one of the tags approves, and that has not reached
// the branch. The tags must be sorted newest first. The result only informs people, so unreadable tags are skipped.
func ProposedReleases(src signing.Source, at signing.Position, head signing.Hash, tags []signing.Hash) (releases []signing.Pending) {
	if len(tags) == 0 || len(at.Environments) == 0 {
		return nil
	}
	trust, err := at.Trust(src)
	if err != nil {
		return nil
	}
	finder := releaseFinder{source: src, trust: trust, position: at, head: head}
	images := map[string]string{} // of the newest release, by unit
	for _, id := range tags {
		a, found := finder.approval(id)
		if !found {
			continue
		}
		i := slices.IndexFunc(releases, func(r signing.Pending) bool { return r.Unit == a.unit })
		switch {
		case i < 0:
			releases, images[a.unit] = append(releases, signing.Pending{Unit: a.unit, Revision: a.commit, Have: []string{a.signer}}), a.images
		case images[a.unit] == a.images && !slices.Contains(releases[i].Have, a.signer):
			releases[i].Revision, releases[i].Have = a.commit, slices.Insert(releases[i].Have, 0, a.signer)
		}
	}
	return releases
}

// releaseApproval is a signer's tag on their own commit, which changes the images of an environment.
type releaseApproval struct {
	unit, signer string
	commit       signing.Hash
	images       string // the new text of the images file
}

// releaseFinder recognizes the tags that "jaco audit review --promote-from" pushes.
type releaseFinder struct {
	source   signing.Source
	trust    *signing.Trust
	position signing.Position
	head     signing.Hash
}

// approval returns the release that a tag approves, unless the deployment has changed on the branch since the tag's commit was made.
func (f releaseFinder) approval(id signing.Hash) (_ releaseApproval, found bool) {
	data, _ := signing.ReadObject(f.source, id, signing.TagObject) // DecodeTag refuses an empty result
	tag, err := signing.DecodeTag(data)
	if err != nil || len(signing.ApprovalsOf(tag)) != 1 {
		return releaseApproval{}, false
	}
	stated := signing.ApprovalsOf(tag)[0]
	folder, environment := signing.SplitQualifiedName(stated.Scope)
	unit := signing.UnitName(f.position.Environments, folder, environment)
	state := f.position.Units[unit]
	// This check spares a partial mirror from fetching the old commits of used tags.
	approved := signing.Content{Tree: state.Tree, Environment: state.Environment}
	if environment == "" || unit == "" || !stated.StartsFrom(approved) {
		return releaseApproval{}, false
	}
	commit, err := signing.ReadCommit(f.source, tag.Object)
	if err != nil || len(commit.Parents) != 1 {
		return releaseApproval{}, false
	}
	file := path.Join("deployments", folder, desired.EnvironmentPath(environment, desired.ImagesFile))
	images := textAt(f.source, tag.Object, file)
	if images == textAt(f.source, commit.Parents[0], file) || !f.isSince(cmp.Or(state.Changed, state.Revision), commit.Parents[0]) {
		return releaseApproval{}, false
	}
	signer, errTag := f.trust.TagSigner(tag, tag.Tagger.Time)
	author, errCommit := f.trust.SignerOf(commit, tag.Tagger.Time)
	mayApprove := slices.Contains(f.trust.In(environment).AlsoApproves(file, file, signing.Unit{}, tag.Tagger.Time).Eligible, signer)
	isOwnCommit := errTag == nil && errCommit == nil && author.Signer == signer
	return releaseApproval{unit: unit, signer: signer, commit: tag.Object, images: images}, isOwnCommit && mayApprove
}

// isSince reports whether a commit is a recent commit of the branch, and is not older than the commit "change".
func (f releaseFinder) isSince(change, commit signing.Hash) bool {
	id := f.head
	for age := 0; id != commit && id != change && age < maxReleaseAge; age++ {
		c, err := signing.ReadCommit(f.source, id)
		if err != nil || len(c.Parents) == 0 {
			return false
		}
		id = c.Parents[0]
	}
	return id == commit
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
