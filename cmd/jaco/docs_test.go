package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/commands"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const (
	docsFile   = "../../docs/reference/cli.md"
	docsHeader = "# CLI reference\n\n<!-- Written by `go test ./cmd/jaco -run TestDocs -update`. Edit the commands' help instead. -->\n\n" +
		"Add `--help` to a command for details and examples. A command may also accept the flags of its parent.\n"
)

// explainedCommands lists the commands whose whole help is in the reference, because no guide explains them.
var explainedCommands = []string{"status logs", "status plan", "bootstrap reanchor", "bootstrap repo"}

// TestDocs checks that docs/reference/cli.md matches the commands. With -update it rewrites the page.
func TestDocs(t *testing.T) {
	root := clitest.NewRoot()
	root.InitDefaultCompletionCmd()
	want := docsHeader + commandReference(root)
	if *update {
		check(t, os.WriteFile(docsFile, []byte(want), 0o644))
		return
	}
	got, err := os.ReadFile(docsFile)
	check(t, err)
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("%s is stale; run go test ./cmd/jaco -run TestDocs -update (-want +got):\n%s", docsFile, diff)
	}
}

// commandReference returns one section for cmd and for each command below it.
func commandReference(cmd *cobra.Command) string {
	name := strings.TrimPrefix(cmd.CommandPath(), "jaco ")
	if name == "completion" { // cobra's own command, with one subcommand per shell
		var shells []string
		for _, shell := range cmd.Commands() {
			shells = append(shells, shell.Name())
		}
		return referenceSection(name, "Print a shell completion script.", "jaco completion "+strings.Join(shells, "|")+"\n")
	}
	text, synopsis := cmd.Short+".", ownFlags(cmd)
	if _, arguments, found := strings.Cut(cmd.Use, " "); found {
		synopsis = cmd.CommandPath() + " " + arguments + "\n" + synopsis
	}
	switch {
	case !cmd.HasParent():
		text, synopsis = text+"\n\n"+commands.RightsHelp, synopsis+"\n"+commands.ExitCodesHelp+"\n"
	case slices.Contains(explainedCommands, name):
		text = cmd.Long
	}
	page := referenceSection(name, text, synopsis)
	if name == "status" {
		page += referenceSection("status --wait", show.WaitHelp, "")
	}
	for _, child := range cmd.Commands() {
		if !child.Hidden {
			page += commandReference(child)
		}
	}
	return page
}

func referenceSection(heading, text, code string) string {
	section := fmt.Sprintf("\n## %s\n\n%s\n", heading, text)
	if code != "" {
		section += "\n```\n" + code + "```\n"
	}
	return section
}

// ownFlags returns the usage of the flags that cmd does not share with its parent.
func ownFlags(cmd *cobra.Command) string {
	commands.ShortenSwitches(cmd)
	inParent := map[string]bool{}
	if cmd.HasParent() {
		for line := range strings.Lines(cmd.Parent().LocalFlags().FlagUsages()) {
			inParent[collapseSpaces(line)] = true
		}
	}
	var b strings.Builder
	for line := range strings.Lines(cmd.LocalFlags().FlagUsages()) {
		if !inParent[collapseSpaces(line)] {
			b.WriteString(line)
		}
	}
	return b.String()
}

func collapseSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }
