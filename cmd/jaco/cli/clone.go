package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// Clone is the user's clone of the fleet repository.
type Clone struct {
	*localgit.Head
	Dir     string
	fetcher *localgit.Fetcher // nil in a clone that is only read
	// deployed is the branch that the cluster follows, or "" if it is unknown. The field remote caches its remote.
	deployed, remote string
	hasSearchedHost  bool                            // FetchCommit has asked the git host for a missing commit
	objects          map[signing.Hash]signing.Object // cache for Object
}

// maxCachedObject is the size up to which a clone keeps an object in memory.
const maxCachedObject = 16 << 10

// Object implements signing.Source. It caches small objects, because every prediction reads all tags again.
func (c *Clone) Object(id signing.Hash) (signing.Object, error) {
	if object, found := c.objects[id]; found {
		return object, nil
	}
	object, err := c.Head.Object(id)
	if err == nil && len(object.Data) <= maxCachedObject {
		c.remember(id, object)
	}
	return object, err
}

func (c *Clone) remember(id signing.Hash, object signing.Object) {
	if c.objects == nil {
		c.objects = make(map[signing.Hash]signing.Object)
	}
	c.objects[id] = object
}

// AddMerge returns an unsigned commit that merges head into tip with the given tree. Only Object provides that commit; it
// is not written to the repository.
func (c *Clone) AddMerge(tip, head, tree signing.Hash) (signing.Hash, error) {
	const identity = "jaco <jaco@invalid> 1 +0000"
	text := fmt.Appendf(nil, "tree %s\nparent %s\nparent %s\nauthor %s\ncommitter %[4]s\n\nMerge the pull request\n", tree, tip, head, identity)
	commit := signing.Object{Type: signing.CommitObject, Data: text}
	id, err := signing.HashObject(commit)
	c.remember(id, commit)
	return id, err
}

// OpenClone opens the clone that contains dir. The caller must close the clone.
func OpenClone(ctx context.Context, global *Flags, dir string) (*Clone, error) {
	head, err := localgit.OpenHead(ctx, dir)
	if !errors.Is(err, localgit.ErrNoHead) {
		return &Clone{Head: head, Dir: dir, fetcher: &global.Fetcher}, err
	}
	return nil, WithHint(fmt.Errorf("directory %s is not in a git repository, or git is not installed", dir),
		"Run the command in your clone of the fleet repository, or pass --repo DIRECTORY.")
}

// Messages returns the writer for the output of git and of its hooks.
func (c *Clone) Messages() io.Writer { return c.fetcher.Messages() }

// Git runs a git command that may talk to the user.
func (c *Clone) Git(ctx context.Context, arguments ...string) error {
	return localgit.Run(ctx, c.Dir, c.Messages(), arguments...)
}

// Output runs a git command that does not talk to the user, and returns its output without surrounding space.
func (c *Clone) Output(ctx context.Context, arguments ...string) (string, error) {
	out, err := localgit.Output(ctx, c.Dir, arguments...)
	return strings.TrimSpace(out), err
}

// Contains reports whether a commit is, or descends from, another commit.
func (c *Clone) Contains(ctx context.Context, commit, ancestor signing.Hash) bool {
	_, err := c.Output(ctx, "merge-base", "--is-ancestor", ancestor.String(), commit.String())
	return err == nil
}

// BranchTip is the branch that a pull request is for.
type BranchTip struct {
	Commit   signing.Hash
	Revision string // how a git command names the tip, such as "origin/main"
	Name     string // the name on the git host, such as "main"; "" if the user has named a commit
}

// IsRemote reports whether a named branch is a remote-tracking branch.
func (b BranchTip) IsRemote() bool { return b.Revision != b.Name }

// Branch resolves a branch or commit. An empty argument means the remote's default branch.
func (c *Clone) Branch(ctx context.Context, argument string) (tip BranchTip, err error) {
	candidates := []string{argument}
	if argument == "" {
		candidates = []string{c.TrackingRef(ctx, "HEAD"), c.TrackingRef(ctx, "main")}
	}
	at := slices.IndexFunc(candidates, func(name string) bool { tip.Commit, err = localgit.ResolveCommit(ctx, c.Dir, name); return err == nil })
	if at < 0 {
		return tip, WithHint(fmt.Errorf("the clone has no branch %s", candidates[0]),
			"Pass the deployed branch with --base, such as --base refs/remotes/origin/master.")
	}
	tip.Revision = tip.Commit.Short()
	for _, prefix := range []string{"refs/remotes/", "refs/heads/", ""} {
		ref, _ := c.Output(ctx, "rev-parse", "--verify", "--quiet", "--symbolic-full-name", prefix+candidates[at]) // empty unless it is a ref
		if branch, found := branchOfRef(ref, tip.Commit); found {
			return branch, nil
		}
	}
	return tip, nil
}

// branchOfRef returns the branch for the full name of a ref, if that is a local or a remote branch.
func branchOfRef(ref string, commit signing.Hash) (_ BranchTip, found bool) {
	if remote, found := strings.CutPrefix(ref, "refs/remotes/"); found {
		_, name, _ := strings.Cut(remote, "/")
		return BranchTip{commit, remote, name}, true
	}
	name, found := strings.CutPrefix(ref, "refs/heads/")
	return BranchTip{commit, name, name}, found
}

// BranchesWith returns the local and remote branches that contain a commit, or nil if git fails.
func (c *Clone) BranchesWith(ctx context.Context, commit signing.Hash) (branches []BranchTip) {
	out, _ := c.Output(ctx, "for-each-ref", "--format=%(objectname) %(refname)", "--contains", commit.String(), "refs/heads", "refs/remotes")
	for line := range strings.Lines(out) {
		hash, ref, _ := strings.Cut(strings.TrimSpace(line), " ")
		id, _ := signing.ParseHash(hash) // git prints full hashes
		branch, _ := branchOfRef(ref, id)
		branches = append(branches, branch)
	}
	return branches
}

// MergeBase returns the newest common ancestor of two commits.
func (c *Clone) MergeBase(ctx context.Context, a, b signing.Hash) (signing.Hash, error) {
	return localgit.ReadID(ctx, c.Dir, "merge-base", a.String(), b.String())
}

// Fork resolves a revision, and returns it with its merge base with a branch.
func (c *Clone) Fork(ctx context.Context, tip BranchTip, revision string) (base, head signing.Hash, err error) {
	if head, err = localgit.ResolveCommit(ctx, c.Dir, revision); err != nil {
		return base, head, WithHint(fmt.Errorf("--head: the clone has no commit %s", revision), "Fetch the pull request's branch first.")
	}
	if base, err = c.MergeBase(ctx, tip.Commit, head); err != nil {
		return base, head, WithHint(fmt.Errorf("%s and %s have no common history in this clone", tip.Revision, revision), "Run `git fetch --unshallow`.")
	}
	return base, head, nil
}

// MergedTree returns the tree that a forge would get by merging head into tip, and whether it has conflicts.
func (c *Clone) MergedTree(ctx context.Context, tip, head signing.Hash, upToDate bool) (tree signing.Hash, conflicts bool, err error) {
	if upToDate {
		tree, err = localgit.ReadID(ctx, c.Dir, "rev-parse", head.String()+"^{tree}")
		return tree, false, err
	}
	return localgit.MergeTree(ctx, c.Dir, tip, head)
}
