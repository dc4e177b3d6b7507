package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// reviewClone is the reviewer's clone of the fleet repository.
type reviewClone struct {
	*gitHead
	dir     string
	stderr  io.Writer // receives git's messages
	fetched bool
}

func openReviewClone(ctx context.Context, dir string, stderr io.Writer) (*reviewClone, error) {
	head, err := openHead(ctx, dir)
	if errors.Is(err, errNoHead) {
		return nil, withHint(fmt.Errorf("directory %s is not in a git repository, or git is not installed", dir),
			"Run the command in your clone of the fleet repository, or pass --repo DIRECTORY.")
	}
	return &reviewClone{gitHead: head, dir: dir, stderr: stderr}, err
}

// git runs a git command that may talk to the user.
func (c *reviewClone) git(ctx context.Context, arguments ...string) error {
	command := exec.CommandContext(ctx, "git", append([]string{"-C", c.dir}, arguments...)...)
	command.Stdout, command.Stderr = c.stderr, c.stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("git %s: %w", arguments[0], err)
	}
	return nil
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

// fork resolves a branch and a revision, and returns them with their merge base. An empty branch means origin's default branch.
func (c *reviewClone) fork(ctx context.Context, branch, revision string) (tip, base, head signing.Hash, err error) {
	if head, err = resolveCommit(ctx, c.dir, revision); err != nil {
		return tip, base, head, withHint(fmt.Errorf("--head: the clone has no commit %s", revision), "Fetch the pull request's branch first.")
	}
	branches := []string{branch}
	if branch == "" {
		branches = []string{"refs/remotes/origin/HEAD", "refs/remotes/origin/main"}
	}
	if !slices.ContainsFunc(branches, func(name string) bool { tip, err = resolveCommit(ctx, c.dir, name); return err == nil }) {
		return tip, base, head, withHint(fmt.Errorf("the clone has no branch %s", branches[0]),
			"Pass the deployed branch with --base, such as --base refs/remotes/origin/master.")
	}
	if base, err = gitHash(ctx, c.dir, "merge-base", tip.String(), head.String()); err != nil {
		return tip, base, head, withHint(fmt.Errorf("%s and %s have no common history in this clone", branches[0], revision), "Run `git fetch --unshallow`.")
	}
	return tip, base, head, nil
}

// push signs the tags and pushes all of them or none. After a failure it deletes them, so that no later
// `git push --tags` publishes them.
func (c *reviewClone) push(ctx context.Context, tags []reviewTag) (err error) {
	var refs []string
	defer func() {
		for i := 0; err != nil && i < len(refs); i++ {
			err = errors.Join(err, c.git(context.WithoutCancel(ctx), "update-ref", "-d", refs[i]))
		}
	}()
	for _, tag := range tags {
		if err := c.git(ctx, "tag", "--sign", "--message", tag.message, tag.name, tag.commit.String()); err != nil {
			return withHint(err, "Set gpg.format to ssh and user.signingkey to your key, with `git config`.")
		}
		refs = append(refs, "refs/tags/"+tag.name)
	}
	return c.git(ctx, append([]string{"push", "--quiet", "--atomic", "--no-follow-tags", "origin"}, refs...)...)
}
