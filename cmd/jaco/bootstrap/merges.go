package bootstrap

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// mergesFlags holds the flags that select the merge workflow of a repository that init creates.
type mergesFlags struct {
	merges   string
	forgeKey string
}

func (f *mergesFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.merges, "merges", "", "merge `workflow` of a new repository: signed-commits, signed-merges or merge-button")
	cmd.Flags().StringVar(&f.forgeKey, "forge-key", "", "`file` with the forge's public key, for merge-button")
}

// mergeWorkflows lists the choices of the interactive prompt. The first is the default.
var mergeWorkflows = []struct {
	merges rpc.Merges
	text   string
}{
	{rpc.SignedCommits, "People sign every commit, and merge locally."},
	{rpc.SignedMerges, "A person signs each merge, which approves all of its commits."},
	{rpc.MergeButton, "People sign their commits, and the forge (such as GitHub) merges them."},
}

// complete sets the merge workflow in request. If neither flag was given and jaco runs in a
// terminal, it prompts the user.
func (f *mergesFlags) complete(cmd *cobra.Command, request *rpc.InitRequest) error {
	if *f == (mergesFlags{}) && terminal.IsTerminal(cmd.OutOrStdout()) && terminal.IsTerminal(cmd.InOrStdin()) {
		merges, err := askMerges(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		if err != nil {
			return err
		}
		f.merges = string(merges)
	}
	return f.applyTo(request)
}

// applyTo validates the flags and reads the forge key. It stores the merge workflow and the key in
// the init request.
func (f *mergesFlags) applyTo(into *rpc.InitRequest) error {
	into.Merges = rpc.Merges(f.merges)
	if f.forgeKey != "" && f.merges == "" {
		into.Merges = rpc.MergeButton // only this workflow uses a forge key
	}
	switch button := into.Merges == rpc.MergeButton; {
	case f.merges == "squash" || f.merges == "rebase":
		return cli.WithHint(cli.Usagef("--merges %[1]s is not supported: a forge's %[1]s button creates commits that no person signed, which each need an approval tag",
			f.merges),
			"Use --merges merge-button to let the forge create merge commits, or --merges signed-commits to "+f.merges+" and sign locally.")
	case !into.Merges.Known():
		return cli.Usagef("invalid --merges %q: must be signed-commits, signed-merges or merge-button", f.merges)
	case button && f.forgeKey == "":
		return cli.WithHint(cli.Usagef("--merges merge-button requires --forge-key"),
			"Pass the public key that the forge signs merges with. GitHub's is at https://github.com/web-flow.gpg; for other forges, see docs/approve/git-hosts.md.")
	case !button && f.forgeKey != "":
		return cli.Usagef("--forge-key requires --merges merge-button")
	case !button:
		return nil
	}
	var err error
	if into.ForgeKey, err = os.ReadFile(f.forgeKey); err != nil {
		return fmt.Errorf("--forge-key: %w", err)
	}
	return nil
}

// askMerges prompts for the merge workflow until it gets a valid answer.
func askMerges(ctx context.Context, in io.Reader, out io.Writer) (rpc.Merges, error) {
	fmt.Fprintln(out, "How will you merge changes into the branch?")
	for i, workflow := range mergeWorkflows {
		fmt.Fprintf(out, "  %d  %-14s  %s\n", i+1, workflow.merges, workflow.text)
	}
	fmt.Fprintln(out, "Commits from a forge's squash and rebase buttons wait for an approval tag. To avoid that, choose 1 and squash locally.")
	lines := bufio.NewReader(in)
	for {
		fmt.Fprint(out, "Choose 1, 2 or 3 [1]: ")
		line, err := cli.ReadLine(ctx, lines)
		if err != nil {
			if errors.Is(err, io.EOF) {
				fmt.Fprintln(out)
			}
			return "", cli.WithHint(fmt.Errorf("no merge workflow was chosen: %w", err),
				"Run the command again with --merges signed-commits, signed-merges or merge-button.")
		}
		if merges, ok := parseMergeAnswer(line); ok {
			return merges, nil
		}
	}
}

// parseMergeAnswer parses an answer to the prompt: a number, a workflow name, or "" for the
// default.
func parseMergeAnswer(answer string) (rpc.Merges, bool) {
	for i, workflow := range mergeWorkflows {
		if answer == strconv.Itoa(i+1) || answer == string(workflow.merges) || answer == "" {
			return workflow.merges, true
		}
	}
	return "", false
}
