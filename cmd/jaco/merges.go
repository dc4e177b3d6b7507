package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// mergesFlags holds the flags that select the merge workflow of a repository that init creates.
type mergesFlags struct {
	merges   string
	forgeKey string
}

func (f *mergesFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.merges, "merges", "", "without --repo: how changes get onto the branch: "+
		"signed-commits (people sign every commit and merge; the default), signed-merges (a person signs the merge, and vouches for what it brings in), "+
		"or merge-button (a forge's button makes merge commits). Squash and rebase buttons cannot be safe")
	cmd.Flags().StringVar(&f.forgeKey, "forge-key", "", "with --merges merge-button: the file with the forge's public key (docs/forges.md says where it is)")
}

// waysToMerge lists the choices of the interactive prompt. The first is the default.
var waysToMerge = []struct {
	merges rpc.Merges
	text   string
}{
	{rpc.SignedCommits, "people sign every commit, and merge on their own machines"},
	{rpc.SignedMerges, "a person signs the merge, and vouches for all that it brings in"},
	{rpc.MergeButton, "a forge's button makes merge commits of what people signed"},
}

// complete sets the merge workflow in request. If neither flag was given and jaco runs in a
// terminal, it prompts the user.
func (f *mergesFlags) complete(cmd *cobra.Command, request *rpc.InitRequest) error {
	if *f == (mergesFlags{}) && isTerminal(cmd.OutOrStdout()) && isTerminal(cmd.InOrStdin()) {
		merges, err := askMerges(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		if err != nil {
			return err
		}
		f.merges = string(merges)
	}
	return f.request(request)
}

// request validates the flags, reads the forge key, and stores both in into.
func (f *mergesFlags) request(into *rpc.InitRequest) error {
	into.Merges = rpc.Merges(f.merges)
	if f.forgeKey != "" && f.merges == "" {
		into.Merges = rpc.MergeButton // only this workflow uses a forge key
	}
	switch button := into.Merges == rpc.MergeButton; {
	case f.merges == "squash" || f.merges == "rebase":
		return usagef("--merges %[1]s: a %[1]s button makes commits that no person signed, and every node refuses them: "+
			"let the button make merge commits (--merges merge-button), or %[1]s and sign on your own machine (--merges signed-commits)", f.merges)
	case !into.Merges.Known():
		return usagef("--merges %s: want signed-commits, signed-merges or merge-button", f.merges)
	case button && f.forgeKey == "":
		return usagef("--merges merge-button needs --forge-key FILE: the public key with which the forge signs merges; " +
			"for github.com it is at https://github.com/web-flow.gpg, for others see docs/forges.md")
	case !button && f.forgeKey != "":
		return usagef("--forge-key goes with --merges merge-button")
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
	fmt.Fprintln(out, "How do changes get onto the branch?")
	for i, way := range waysToMerge {
		fmt.Fprintf(out, "  %d  %s\n", i+1, way.text)
	}
	fmt.Fprintln(out, "Squash and rebase buttons make commits that no person signed, and are refused: squash on your own machine (1).")
	lines := bufio.NewReader(in)
	for {
		fmt.Fprint(out, "Choose 1, 2 or 3 [1]: ")
		line, err := readLine(ctx, lines)
		if err != nil {
			if errors.Is(err, io.EOF) {
				fmt.Fprintln(out)
			}
			return "", fmt.Errorf("no answer (%w): run it again with --merges signed-commits, signed-merges or merge-button", err)
		}
		if merges, ok := mergesOf(line); ok {
			return merges, nil
		}
	}
}

// readLine reads one line and trims the surrounding whitespace. It returns early if ctx is done.
func readLine(ctx context.Context, lines *bufio.Reader) (string, error) {
	type answer struct {
		line string
		err  error
	}
	read := make(chan answer, 1)
	go func() { // the read cannot be canceled; after Ctrl-C it blocks until the process exits
		line, err := lines.ReadString('\n')
		read <- answer{strings.TrimSpace(line), err}
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case got := <-read:
		return got.line, got.err
	}
}

// mergesOf parses an answer to the prompt: a number, a workflow name, or "" for the default.
func mergesOf(answer string) (rpc.Merges, bool) {
	for i, way := range waysToMerge {
		if answer == strconv.Itoa(i+1) || answer == string(way.merges) || answer == "" {
			return way.merges, true
		}
	}
	return "", false
}
