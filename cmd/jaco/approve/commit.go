package approve

import (
	"context"
	"fmt"
	"io"
	"strings"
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

// pushCommit signs a commit with the user's key, and pushes it to a branch of origin.
func pushCommit(ctx context.Context, repo *cli.Clone, branch string, commit localgit.Commit) (signing.Hash, error) {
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
	if err := checkNoPlaintext(ctx, repo, commit, false); err != nil {
		return err
	}
	_, err := repo.Output(ctx, "push", "--quiet", "--no-follow-tags", "origin", commit.String()+":refs/heads/"+branch)
	return err
}

// printRefusal prints the git host's reason for refusing a push.
func printRefusal(out io.Writer, branch string, refusal error) {
	fmt.Fprintf(out, "The git host refuses a push to %s:\n", branch)
	for line := range strings.Lines(refusal.Error()) {
		fmt.Fprintln(out, "  "+review.Printable(strings.TrimSpace(line)))
	}
}
