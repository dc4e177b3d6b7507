package worktree

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired/sops"
)

// SignRequest holds the arguments of a Signer.
type SignRequest struct {
	Dir     string // any directory in the clone
	Message string // of the commits
	Yes     bool   // do not ask
}

// Signer shows the edits in a clone, signs and pushes them, and waits for the result.
type Signer func(*cobra.Command, SignRequest) error

// SignFlags holds the flags --sign and --yes of a command that edits a clone.
type SignFlags struct {
	Sign   bool
	yes    bool
	cmd    *cobra.Command
	global *cli.Flags
	signer Signer
}

// AddSignFlags registers the flags.
func AddSignFlags(cmd *cobra.Command, global *cli.Flags, signer Signer) *SignFlags {
	f := &SignFlags{cmd: cmd, global: global, signer: signer}
	cmd.Flags().BoolVar(&f.Sign, "sign", false, "then show the clone's edits, ask, sign and push them, and wait")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "with --sign, do not ask for confirmation")
	return f
}

// IsSet reports whether one of the flags is set.
func (f *SignFlags) IsSet() bool { return f.Sign || f.yes }

// UpdateClone checks the flags. With --sign, it then fast-forwards the clone that contains dir.
func (f *SignFlags) UpdateClone(ctx context.Context, dir string) error {
	switch {
	case f.yes && !f.Sign:
		return cli.Usagef("--yes requires --sign")
	case !f.Sign:
		return nil
	}
	if err := cli.CheckCanConfirm(f.cmd, f.yes); err != nil {
		return err
	}
	f.global.Fetcher.FetchUpstream(ctx, dir)
	localgit.FastForward(ctx, dir)
	if f.yes {
		return checkNoUntrackedFiles(ctx, dir)
	}
	return nil
}

// checkNoUntrackedFiles returns an error if a commit of the deployments would add a plain file that git does not track.
// The file may contain a secret in plaintext, and a script does not check the review.
func checkNoUntrackedFiles(ctx context.Context, dir string) error {
	// The review reports a broken clone.
	out, _ := localgit.Output(
		ctx,
		dir,
		"ls-files",
		"-z",
		"--full-name",
		"--others",
		"--exclude-standard",
		"--",
		":/deployments",
		":/clusters",
		":/keys",
	)
	for name := range strings.SplitSeq(out, "\x00") {
		if _, isEncrypted := sops.FormatOf(name); name != "" && !isEncrypted {
			return cli.WithHint(
				fmt.Errorf("nothing was changed, because --sign would also push the untracked file %s",
					terminal.Sanitize(name)),
				"Move the file out of the clone. If it belongs in the commit, add it with `git add`.",
			)
		}
	}
	return nil
}

// SignEdits calls the command's Signer.
func (f *SignFlags) SignEdits(dir, message string) error {
	return f.signer(f.cmd, SignRequest{Dir: dir, Message: message, Yes: f.yes})
}

// SignCommand returns the command that signs and pushes the edits in the clone whose root is dir.
func SignCommand(dir, message string) string {
	command := status.SignEditsCommand(terminal.Sanitize(message))
	here, _ := os.Stat(".") // SameFile is false for a missing directory
	root, _ := os.Stat(dir)
	if !os.SameFile(here, root) {
		command += " --repo " + status.ShellQuote(terminal.Sanitize(dir))
	}
	return command
}
