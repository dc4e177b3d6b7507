package approve

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// pushCommit commits a change on top of tip with the user's signing key, and pushes the commit to a branch of origin. It uses a
// temporary worktree, so the clone's files and branches stay unchanged.
func pushCommit(ctx context.Context, repo *cli.Clone, branch string, tip signing.Hash, change cli.FileChange, message string) (id signing.Hash, err error) {
	dir, err := os.MkdirTemp("", "jaco-commit-")
	if err != nil {
		return id, err
	}
	if err := repo.Git(ctx, "worktree", "add", "--quiet", "--detach", dir, tip.String()); err != nil {
		return id, errors.Join(err, os.RemoveAll(dir))
	}
	defer func() {
		err = errors.Join(err, repo.Git(context.WithoutCancel(ctx), "worktree", "remove", "--force", dir))
	}()
	if err := cli.WriteChanges(dir, []cli.FileChange{change}); err != nil {
		return id, err
	}
	if _, err := localgit.Output(ctx, dir, "add", "--force", "--", change.Path); err != nil {
		return id, err
	}
	if _, err := localgit.Output(ctx, dir, "commit", "--gpg-sign", "--message", message); err != nil {
		return id, cli.WithHint(err, "Set gpg.format to ssh and user.signingkey to your key, with `git config`.")
	}
	if id, err = localgit.ReadID(ctx, dir, "rev-parse", "HEAD"); err != nil {
		return id, err
	}
	if err := repo.Git(ctx, "push", "--quiet", "--no-follow-tags", "origin", id.String()+":refs/heads/"+branch); err != nil {
		return id, cli.WithHint(err, fmt.Sprintf("If the branch has moved, repeat the command. If it is protected, open a pull request instead.\n"+
			"To push a branch for that, run: git push origin %s:refs/heads/jaco-%s", id, id.Short()))
	}
	return id, nil
}
