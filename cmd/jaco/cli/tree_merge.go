package cli

import (
	"context"
	"errors"
	"os"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
)

// ReadMerge returns the files of the merge of HEAD with the cluster's accepted commit, if each has commits that the
// other lacks. The files of HEAD alone would seem to undo the newer commits of the branch.
//
// It returns nil if HEAD has not diverged, the working tree has uncommitted changes, or git cannot merge cleanly.
func ReadMerge(ctx context.Context, dir string, accepted signing.Hash) (_ []preview.File, err error) {
	tree, found := cleanMerge(ctx, &Clone{Dir: dir}, accepted)
	if !found {
		return nil, nil
	}
	temp, err := os.MkdirTemp("", "jaco-plan-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	index := localgit.ScratchIndex{Dir: dir}
	if err := index.MoveTo(ctx, temp); err != nil {
		return nil, err
	}
	if _, err := index.Run(ctx, "read-tree", tree.String()); err != nil {
		return nil, err
	}
	entries, err := index.Run(ctx, append([]string{"ls-files", "-z", "--stage", "--"}, fleetPaths()...)...)
	if err != nil {
		return nil, err
	}
	t := treeReader{dir: dir}
	err = t.readEntries(ctx, index, entries)
	return t.files, err
}

// cleanMerge returns the tree for ReadMerge, and whether there is one.
func cleanMerge(ctx context.Context, repo *Clone, accepted signing.Hash) (signing.Hash, bool) {
	head, err := localgit.ReadID(ctx, repo.Dir, "rev-parse", "HEAD")
	if err != nil || accepted.IsZero() || repo.Contains(ctx, head, accepted) || repo.Contains(ctx, accepted, head) {
		return signing.Hash{}, false
	}
	uncommitted, err := repo.Output(ctx, append([]string{"status", "--porcelain", "--untracked-files=all", "--"}, fleetPaths()...)...)
	if err != nil || uncommitted != "" {
		return signing.Hash{}, false
	}
	tree, conflicts, err := repo.MergedTree(ctx, accepted, head, false)
	return tree, err == nil && !conflicts
}
