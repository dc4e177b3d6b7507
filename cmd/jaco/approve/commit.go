package approve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/signing"
)

// maxPushAttempts limits how often a commit is signed again, because a bot has pushed meanwhile.
const maxPushAttempts = 5

// setUpSigning configures the clone to sign with the user's key from trust.yaml, if git has no signing key.
func setUpSigning(ctx context.Context, repo *cli.Clone, out io.Writer) {
	for _, setting := range []string{"user.signingkey", "gpg.ssh.defaultKeyCommand"} {
		if value, _ := repo.Output(ctx, "config", setting); value != "" { // git fails if it is not set
			return
		}
	}
	root, errRoot := repo.Output(ctx, "rev-parse", "--show-toplevel")
	account, errAccount := scaffold.CurrentAccount()
	if errRoot != nil || errAccount != nil {
		return
	}
	// After a failure, git's own error explains that it cannot sign.
	if signer, err := scaffold.SetUpClone(ctx, account, root); err == nil && signer.Origin != "" {
		fmt.Fprintln(out, review.Printable("This clone now signs as "+signer.Name+", with the key from "+signer.Origin+"."))
	}
}

// signCommit creates a commit with the user's key, and returns it with the fingerprint of that key.
func signCommit(ctx context.Context, b *branchForecaster, c localgit.Commit) (id signing.Hash, key string, err error) {
	if id, err = c.Sign(ctx, b.repo.Dir); err != nil {
		return id, "", cli.WithHint(err, signingHint)
	}
	commit, err := signing.ReadCommit(b.repo, id)
	if err != nil {
		return id, "", err
	}
	by, err := b.trust.SignerOf(commit, time.Now())
	if err != nil {
		return id, "", cli.WithHint(fmt.Errorf("nothing was pushed, because trust.yaml does not accept your signature: %w", err), unknownKeyHint)
	}
	return id, by.Key, nil
}

// runHooks runs the clone's commit hooks, which may edit the commit's message.
func runHooks(ctx context.Context, repo *cli.Clone, commit *localgit.Commit) (err error) {
	if commit.Message, err = commit.RunHooks(ctx, repo.Dir, repo.Messages()); err != nil {
		return fmt.Errorf("nothing was signed, because %w", err)
	}
	return nil
}

// pushCommit signs a commit with the user's key, and pushes it to a branch.
func pushCommit(ctx context.Context, repo *cli.Clone, branch string, commit localgit.Commit) (signing.Hash, error) {
	if err := runHooks(ctx, repo, &commit); err != nil {
		return signing.Hash{}, err
	}
	id, err := commit.Sign(ctx, repo.Dir)
	if err != nil {
		return id, cli.WithHint(err, signingHint)
	}
	switch err := pushToBranch(ctx, repo, id, branch, nil); {
	case errors.Is(err, localgit.ErrRejected):
		return id, cli.WithHint(err, fmt.Sprintf(
			"To open a pull request instead, run: git push %s %s:refs/heads/jaco-%s",
			repo.Remote(ctx), id, id.Short()))
	case err != nil:
		return id, cli.WithHint(err, "Run the command again.")
	}
	return id, nil
}

// pushToBranch pushes a commit to a branch, together with signed tags. See localgit.Push for the errors.
func pushToBranch(ctx context.Context, repo *cli.Clone, commit signing.Hash, branch string, tags []reviewTag) error {
	if err := checkNoPlaintext(ctx, repo, commit, false); err != nil {
		return err
	}
	return repo.Push(ctx, append([]localgit.Ref{{Name: "refs/heads/" + branch, ID: commit}}, refsOf(tags)...)...)
}

// pushToFork pushes a commit to a branch of another remote than that of the deployed branch.
func pushToFork(ctx context.Context, repo *cli.Clone, commit signing.Hash, remote, branch string) error {
	if err := checkNoPlaintext(ctx, repo, commit, false); err != nil {
		return err
	}
	ref := localgit.Ref{Name: "refs/heads/" + branch, ID: commit}
	return localgit.Push(ctx, repo.Dir, remote, repo.Messages(), false, ref)
}
