package approve

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// pushCommit signs a commit with the user's key, and pushes it to a branch of origin.
func pushCommit(ctx context.Context, repo *cli.Clone, branch string, commit localgit.FileCommit) (signing.Hash, error) {
	id, err := commit.Sign(ctx, repo.Dir)
	if err != nil {
		return id, cli.WithHint(err, signingHint)
	}
	if err := pushToBranch(ctx, repo, id, branch); err != nil {
		return id, cli.WithHint(err, fmt.Sprintf("If the branch has moved, repeat the command. If it is protected, open a pull request instead.\n"+
			"To push a branch for that, run: git push origin %s:refs/heads/jaco-%s", id, id.Short()))
	}
	return id, nil
}

// pushToBranch pushes a commit to a branch of origin. The error includes the git host's message.
func pushToBranch(ctx context.Context, repo *cli.Clone, commit signing.Hash, branch string) error {
	_, err := repo.Output(ctx, "push", "--quiet", "--no-follow-tags", "origin", commit.String()+":refs/heads/"+branch)
	return err
}
