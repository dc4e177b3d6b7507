package review

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// maxReleaseAge is the number of commits on the branch after which a proposed release is no longer reported.
const maxReleaseAge = 200

// ProposedReleases returns the newest release of each deployment that one of the tags approves, and that has not reached
// the branch. The tags must be sorted newest first.
func ProposedReleases(src signing.Source, at signing.Position, head signing.Hash, tags []signing.Hash) (releases []signing.Pending) {
	images := map[string]string{} // of the newest release, by unit
	for _, a := range OpenApprovals(src, at, head, tags) {
		i := slices.IndexFunc(releases, func(r signing.Pending) bool { return r.Unit == a.Unit })
		switch {
		case i < 0:
			releases = append(releases, signing.Pending{Unit: a.Unit, Revision: a.Commit, Have: []string{a.Signer},
				ImageTags: a.NewTags})
			images[a.Unit] = a.Images
		case images[a.Unit] == a.Images && !slices.Contains(releases[i].Have, a.Signer):
			releases[i].Revision = a.Commit
			releases[i].Have = slices.Insert(releases[i].Have, 0, a.Signer)
		}
	}
	return releases
}

// ReleaseApproval is a signer's tag on their own commit, which changes the images of an environment.
type ReleaseApproval struct {
	Tag          string
	Unit, Signer string
	Commit       signing.Hash
	Parent       signing.Hash // the head of the branch at the time of the approval
	Images       string       // the new text of the images file
	NewTags      []string     // the tags that the release changes, sorted
}

// OpenApprovals returns the approvals of releases that have not reached the branch, and still count. Status and the
// review both use it. The result only informs people, so unreadable tags are skipped.
func OpenApprovals(src signing.Source, at signing.Position, head signing.Hash,
	tags []signing.Hash) (open []ReleaseApproval) {
	if len(tags) == 0 || len(at.Environments) == 0 {
		return nil
	}
	trust, err := at.Trust(src)
	if err != nil {
		return nil
	}
	finder := releaseFinder{source: src, trust: trust, position: at, head: head}
	for _, id := range tags {
		if a, found := finder.approval(id); found {
			open = append(open, a)
		}
	}
	return open
}

// releaseFinder recognizes the tags that "jaco audit review --promote-from" pushes.
type releaseFinder struct {
	source   signing.Source
	trust    *signing.Trust
	position signing.Position
	head     signing.Hash
}

// approval returns the release that a tag approves, if the approval still counts. A change of the deployment ends
// it. With combine_approvals, only a change of the images file does.
func (f releaseFinder) approval(id signing.Hash) (_ ReleaseApproval, found bool) {
	data, _ := signing.ReadObject(f.source, id, signing.TagObject) // DecodeTag refuses an empty result
	tag, err := signing.DecodeTag(data)
	if err != nil || len(signing.ApprovalsOf(tag)) != 1 {
		return ReleaseApproval{}, false
	}
	stated := signing.ApprovalsOf(tag)[0]
	folder, environment := signing.SplitQualifiedName(stated.Scope)
	unit := signing.UnitName(f.position.Environments, folder, environment)
	state := f.position.Units[unit]
	file := path.Join("deployments", folder, desired.EnvironmentPath(environment, desired.ImagesFile))
	// These checks spare a partial mirror from fetching the old commits of used tags.
	isExact := stated.StartsFrom(signing.Content{Tree: state.Tree, Environment: state.Environment})
	mayCombine := f.trust.CombineApprovals && !tag.Tagger.Time.Before(approvedAt(state, file).Truncate(time.Second))
	mayCount := isExact || mayCombine
	if environment == "" || unit == "" || !mayCount {
		return ReleaseApproval{}, false
	}
	commit, err := signing.ReadCommit(f.source, tag.Object)
	if err != nil || len(commit.Parents) != 1 {
		return ReleaseApproval{}, false
	}
	a := ReleaseApproval{Tag: tag.Name, Unit: unit, Commit: tag.Object, Parent: commit.Parents[0],
		Images: textAt(f.source, tag.Object, file)}
	before := textAt(f.source, a.Parent, file)
	changed := cmp.Or(state.Changed, state.Revision)
	endsApproval := func(later signing.Hash) bool {
		if f.trust.CombineApprovals {
			return textAt(f.source, later, file) != before
		}
		return later == changed
	}
	if a.Images == before || !f.isRecent(a.Parent, endsApproval) {
		return ReleaseApproval{}, false
	}
	signer, errTag := f.trust.TagSigner(tag, tag.Tagger.Time)
	author, errCommit := f.trust.SignerOf(commit, tag.Tagger.Time)
	mayApprove := slices.Contains(f.trust.In(environment).AlsoApproves(file, file, tag.Tagger.Time).Eligible, signer)
	isOwnCommit := errTag == nil && errCommit == nil && author.Signer == signer
	a.Signer = signer
	a.NewTags = newTags(before, a.Images)
	return a, isOwnCommit && mayApprove && !f.position.Withdrawals.CoversTag(signer, tag.Name)
}

func newTags(before, after string) []string {
	old := desired.ImageTags(before)
	tags := desired.ImageTags(after)
	maps.DeleteFunc(tags, func(variable, tag string) bool { return old[variable] == tag })
	return slices.Sorted(maps.Values(tags))
}

// approvedAt returns when the present version of a file was approved, or zero if that is unknown.
func approvedAt(u signing.Unit, file string) time.Time {
	for _, g := range u.Grounds {
		if slices.Contains(g.Paths, file) {
			return cmp.Or(g.At, u.At)
		}
	}
	return time.Time{}
}

// isRecent reports whether a commit is a recent commit of the branch, and "ends" reports false for each later commit.
func (f releaseFinder) isRecent(commit signing.Hash, ends func(later signing.Hash) bool) bool {
	id := f.head
	for age := 0; id != commit && age < maxReleaseAge && !ends(id); age++ {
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
