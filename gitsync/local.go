package gitsync

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/storage/filesystem"

	"github.com/jaco-sh/jaco/signing"
)

// gitDirectory returns the git directory of a local repository, which can be bare or have a work
// tree.
func gitDirectory(path string) (string, error) {
	if _, err := os.Stat(path); err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("%w: %w: %s does not exist", ErrUnreachable, ErrGone, path)
		}
		return "", fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	dir := path
	if info, err := os.Stat(filepath.Join(path, ".git")); err == nil {
		if !info.IsDir() {
			return "", fmt.Errorf("%w: %s is a linked work tree; give the path of its repository", ErrFormat, path)
		}
		dir = filepath.Join(path, ".git")
	}
	for _, part := range []string{"HEAD", "objects", "refs"} {
		if _, err := os.Stat(filepath.Join(dir, part)); errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("%w: %w: %s is not a git repository (no %s)", ErrUnreachable, ErrGone, path, part)
		} else if err != nil {
			return "", fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
	}
	return dir, nil
}

// localRefs returns the branch head and the approval and request tags of a local repository.
func localRefs(path, branch string) (signing.Hash, []tagRef, error) {
	dir, err := gitDirectory(path)
	if err != nil {
		return signing.Hash{}, nil, err
	}
	refs := filesystem.NewStorage(withoutLocks{osfs.New(dir, osfs.WithBoundOS())}, cache.NewObjectLRU(0))
	if err := checkFormat(refs); err != nil {
		return signing.Hash{}, nil, err
	}
	// Look up the branch by name, because a listing can miss a ref that is updated or packed
	// concurrently.
	ref, err := storer.ResolveReference(refs, plumbing.NewBranchReferenceName(branch))
	if err != nil && !errors.Is(err, plumbing.ErrReferenceNotFound) {
		return signing.Hash{}, nil, fmt.Errorf("%w: read branch %s of %s: %w", ErrUnreachable, branch, path, err)
	}
	branches, tags, listing := listLocal(refs)
	switch {
	case listing != nil:
		return signing.Hash{}, nil, fmt.Errorf("%w: read the refs of %s: %w", ErrUnreachable, path, listing)
	case err != nil:
		return signing.Hash{}, nil, missingBranch(branch, branches)
	}
	return signing.Hash(ref.Hash()), sortTags(tags), nil
}

// withoutLocks hides git's lock files. Git creates one beside each ref that it updates, and go-git
// would read that file as a ref.
type withoutLocks struct{ billy.Filesystem }

// ReadDir implements billy.Dir.
func (f withoutLocks) ReadDir(path string) ([]os.FileInfo, error) {
	entries, err := f.Filesystem.ReadDir(path)
	return slices.DeleteFunc(entries, func(e os.FileInfo) bool { return strings.HasSuffix(e.Name(), ".lock") }), err
}

// listLocal lists the branches, and the approval and request tags.
func listLocal(refs *filesystem.Storage) (branches []string, tags []tagRef, err error) {
	all, err := refs.IterReferences()
	if err != nil {
		return nil, nil, err
	}
	err = all.ForEach(func(ref *plumbing.Reference) error {
		switch name := ref.Name(); {
		case name.IsBranch():
			branches = append(branches, name.Short())
		case ref.Type() == plumbing.HashReference && isRelevantTag(name.String()):
			tags = append(tags, tagRef{name: strings.TrimPrefix(name.String(), tagRefs), id: signing.Hash(ref.Hash())})
		}
		return nil
	})
	return branches, tags, err
}

// checkFormat rejects repository formats that go-git would misread.
func checkFormat(repository *filesystem.Storage) error {
	config, err := repository.Config()
	if err != nil {
		return fmt.Errorf("%w: read the repository's config: %w", ErrUnreachable, err)
	}
	extensions := config.Raw.Section("extensions")
	if format := extensions.Option("objectFormat"); format != "" && !strings.EqualFold(format, "sha1") {
		return fmt.Errorf("%w: the repository uses %s object ids; create a repository with the default format (git init --object-format=sha1)", ErrFormat, format)
	}
	if refs := extensions.Option("refStorage"); refs != "" && !strings.EqualFold(refs, "files") {
		return fmt.Errorf("%w: the repository stores its refs as %s; convert it (git refs migrate --ref-format=files)", ErrFormat, refs)
	}
	return nil
}
