package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// ErrNoMerge is returned by ReadMerge if git cannot merge, for example because of a conflict.
var ErrNoMerge = errors.New("git cannot merge it with your changes")

// ReadMerge returns the files of the merge of the working tree with the cluster's accepted commit, which it fetches if
// necessary. The working tree alone would seem to undo the newer commits of the branch.
//
// It returns nil if HEAD contains the accepted commit, or has no common history with it.
func ReadMerge(ctx context.Context, global *Flags, dir, branch string, accepted signing.Hash) ([]dryrun.File, error) {
	if !isBehind(ctx, &Clone{Dir: dir, fetcher: &global.Fetcher, deployed: branch}, accepted) {
		return nil, nil
	}
	t := treeReader{dir: dir}
	_, err := withStaged(ctx, dir, fleetPaths(), func(index localgit.ScratchIndex) error {
		var id string // each command takes the result of the previous command
		for _, command := range [][]string{
			{"write-tree"},
			{"-c", "user.name=jaco", "-c", "user.email=jaco@invalid", "commit-tree", "--no-gpg-sign", "-m", "Plan", "-p", "HEAD"},
			{"merge-tree", "--write-tree", "--no-messages", accepted.String()},
			{"read-tree"},
		} {
			var err error
			if id, err = index.Run(ctx, append(command, strings.Fields(id)...)...); err != nil {
				return errors.Join(ErrNoMerge, err)
			}
		}
		return t.readEntries(ctx, index, fleetPaths())
	})
	return t.files, err
}

// isBehind reports whether HEAD lacks a commit with which it has a common history.
func isBehind(ctx context.Context, repo *Clone, commit signing.Hash) bool {
	head, err := localgit.ReadID(ctx, repo.Dir, "rev-parse", "HEAD")
	if err != nil || commit.IsZero() {
		return false
	}
	if _, err := repo.Output(ctx, "cat-file", "-e", commit.String()); err != nil {
		repo.Fetch(ctx)
	}
	base, err := repo.MergeBase(ctx, head, commit)
	return err == nil && base != commit
}
