package images

import (
	"path"

	"github.com/jaco-sh/jaco/signing"
)

// lastChange returns the newest commit that changed a file, among a commit and its first-parent
// ancestors. It returns nil if the file has not existed since its folder was created.
func lastChange(src signing.Source, from *signing.Commit, file string) (*signing.Commit, error) {
	entry, err := findEntry(src, from.Tree, file)
	if err != nil {
		return nil, err
	}
	commit := from
	for len(commit.Parents) > 0 {
		parent, err := signing.ReadCommit(src, commit.Parents[0])
		if err != nil {
			return nil, err
		}
		folder, err := findEntry(src, parent.Tree, path.Dir(file))
		if err != nil {
			return nil, err
		}
		if folder.Mode != signing.ModeTree {
			break
		}
		before, err := findEntry(src, folder.ID, path.Base(file))
		if err != nil || before != entry {
			return commit, err
		}
		commit = parent
	}
	if entry.ID.IsZero() {
		return nil, nil
	}
	return commit, nil
}

// newestChange returns the newest commit that changed one of the edited files.
func newestChange(head *snapshot, edits []*edit) (signing.Hash, error) {
	changes := map[signing.Hash]bool{}
	for _, e := range edits {
		change, err := lastChange(head.src, head.commit, e.target.file())
		if err != nil || change == nil {
			return head.commit.ID, err
		}
		changes[change.ID] = true
	}
	commit := head.commit
	for !changes[commit.ID] && len(commit.Parents) > 0 {
		var err error
		if commit, err = signing.ReadCommit(head.src, commit.Parents[0]); err != nil {
			return signing.Hash{}, err
		}
	}
	return commit.ID, nil
}
