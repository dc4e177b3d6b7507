package main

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

// reviewClone is the reviewer's clone of the fleet repository.
type reviewClone struct {
	*localgit.Head
	dir     string
	stderr  io.Writer // receives git's messages
	fetched bool
	// tagsFetched is set once fetchApprovals has succeeded, and fetchProblem if it has failed.
	tagsFetched  bool
	fetchProblem string
	objects      map[signing.Hash]signing.Object // cache for Object
}

// maxCachedObject is the size up to which a clone keeps an object in memory.
const maxCachedObject = 16 << 10

// Object implements signing.Source. It caches small objects, because every prediction reads all tags again.
func (c *reviewClone) Object(id signing.Hash) (signing.Object, error) {
	if object, found := c.objects[id]; found {
		return object, nil
	}
	object, err := c.Head.Object(id)
	if err == nil && len(object.Data) <= maxCachedObject {
		if c.objects == nil {
			c.objects = make(map[signing.Hash]signing.Object)
		}
		c.objects[id] = object
	}
	return object, err
}

func openReviewClone(ctx context.Context, dir string, stderr io.Writer) (*reviewClone, error) {
	head, err := localgit.OpenHead(ctx, dir)
	if errors.Is(err, localgit.ErrNoHead) {
		return nil, withHint(fmt.Errorf("directory %s is not in a git repository, or git is not installed", dir),
			"Run the command in your clone of the fleet repository, or pass --repo DIRECTORY.")
	}
	return &reviewClone{Head: head, dir: dir, stderr: stderr}, err
}

// git runs a git command that may talk to the user.
func (c *reviewClone) git(ctx context.Context, arguments ...string) error {
	return localgit.Run(ctx, c.dir, c.stderr, arguments...)
}

// commit parses a commit's full hash, and fetches from origin if the clone does not have that commit.
func (c *reviewClone) commit(ctx context.Context, hash string) (signing.Hash, error) {
	id, err := signing.ParseHash(hash)
	if err != nil {
		return id, fmt.Errorf("the cluster's status names no valid commit: %w", err)
	}
	if _, err = signing.ReadCommit(c, id); errors.Is(err, signing.ErrNotFound) && !c.fetched {
		if c.fetched, err = true, c.git(ctx, "fetch", "--quiet", "origin"); err == nil {
			_, err = signing.ReadCommit(c, id)
		}
	}
	if errors.Is(err, signing.ErrNotFound) {
		return id, withHint(fmt.Errorf("the cluster names commit %s, which this clone does not have", id.Short()),
			"Check that the clone and the cluster belong to the same repository. In a shallow clone, run `git fetch --unshallow`.")
	}
	return id, err
}

// output runs a git command that does not talk to the user, and returns its output without surrounding space.
func (c *reviewClone) output(ctx context.Context, arguments ...string) (string, error) {
	out, err := localgit.Output(ctx, c.dir, arguments...)
	return strings.TrimSpace(out), err
}

// contains reports whether a commit is, or descends from, another commit.
func (c *reviewClone) contains(ctx context.Context, commit, ancestor signing.Hash) bool {
	_, err := c.output(ctx, "merge-base", "--is-ancestor", ancestor.String(), commit.String())
	return err == nil
}

// branchTip is the branch that a pull request is for.
type branchTip struct {
	commit   signing.Hash
	revision string // how a git command names the tip, such as "origin/main"
	name     string // the name on the git host, such as "main"; "" if the user has named a commit
}

// branch resolves a branch or commit. An empty argument means origin's default branch.
func (c *reviewClone) branch(ctx context.Context, argument string) (tip branchTip, err error) {
	candidates := []string{argument}
	if argument == "" {
		candidates = []string{"refs/remotes/origin/HEAD", "refs/remotes/origin/main"}
	}
	at := slices.IndexFunc(candidates, func(name string) bool { tip.commit, err = localgit.ResolveCommit(ctx, c.dir, name); return err == nil })
	if at < 0 {
		return tip, withHint(fmt.Errorf("the clone has no branch %s", candidates[0]),
			"Pass the deployed branch with --base, such as --base refs/remotes/origin/master.")
	}
	tip.revision = tip.commit.Short()
	for _, prefix := range []string{"refs/remotes/", "refs/heads/", ""} {
		ref, _ := c.output(ctx, "rev-parse", "--verify", "--quiet", "--symbolic-full-name", prefix+candidates[at]) // empty unless it is a ref
		if remote, found := strings.CutPrefix(ref, "refs/remotes/"); found {
			_, name, _ := strings.Cut(remote, "/")
			return branchTip{tip.commit, remote, name}, nil
		}
		if name, found := strings.CutPrefix(ref, "refs/heads/"); found {
			return branchTip{tip.commit, name, name}, nil
		}
	}
	return tip, nil
}

// fork resolves a revision, and returns it with its merge base with a branch.
func (c *reviewClone) fork(ctx context.Context, tip branchTip, revision string) (base, head signing.Hash, err error) {
	if head, err = localgit.ResolveCommit(ctx, c.dir, revision); err != nil {
		return base, head, withHint(fmt.Errorf("--head: the clone has no commit %s", revision), "Fetch the pull request's branch first.")
	}
	if base, err = localgit.ReadID(ctx, c.dir, "merge-base", tip.commit.String(), head.String()); err != nil {
		return base, head, withHint(fmt.Errorf("%s and %s have no common history in this clone", tip.revision, revision), "Run `git fetch --unshallow`.")
	}
	return base, head, nil
}

// mergedTree returns the tree that a forge would get by merging head into tip, and whether it has conflicts.
func (c *reviewClone) mergedTree(ctx context.Context, tip, head signing.Hash, upToDate bool) (tree signing.Hash, conflicts bool, err error) {
	if upToDate {
		tree, err = localgit.ReadID(ctx, c.dir, "rev-parse", head.String()+"^{tree}")
		return tree, false, err
	}
	return localgit.MergeTree(ctx, c.dir, tip, head)
}
