package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

const (
	docsFile  = "../../docs/reference/cli.md"
	docsBegin = "<!-- commands: written by `go test ./cmd/jaco -run TestDocs -update` -->\n"
	docsEnd   = "<!-- end of commands -->\n"
)

// TestDocs checks that docs/reference/cli.md lists the current commands and flags. With -update it rewrites
// the list.
func TestDocs(t *testing.T) {
	data, err := os.ReadFile(docsFile)
	check(t, err)
	before, rest, hasBegin := strings.Cut(string(data), docsBegin)
	got, after, hasEnd := strings.Cut(rest, docsEnd)
	if !hasBegin || !hasEnd {
		t.Fatalf("%s lacks the markers around the list of commands", docsFile)
	}
	root := newRoot()
	root.InitDefaultCompletionCmd()
	want := "```\n" + strings.Join(commandReference(root), "\n") + "```\n"
	if *update {
		check(t, os.WriteFile(docsFile, []byte(before+docsBegin+want+docsEnd+after), 0o644))
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s is stale; run go test ./cmd/jaco -run TestDocs -update (-want +got):\n%s", docsFile, diff)
	}
}

// commandReference returns one paragraph for cmd and for each command below it. It omits the flags
// that a command shares with its parent.
func commandReference(cmd *cobra.Command) []string {
	if cmd.Name() == "completion" { // cobra's own command, with one subcommand per shell
		var shells []string
		for _, shell := range cmd.Commands() {
			shells = append(shells, shell.Name())
		}
		return []string{fmt.Sprintf("%s %s\n  Print a shell completion script\n", cmd.CommandPath(), strings.Join(shells, "|"))}
	}
	_, arguments, _ := strings.Cut(cmd.Use, " ")
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n  %s\n", strings.TrimSpace(cmd.CommandPath()+" "+arguments), cmd.Short)
	inParent := map[string]bool{}
	if cmd.HasParent() {
		for line := range strings.Lines(cmd.Parent().LocalFlags().FlagUsages()) {
			inParent[collapseSpaces(line)] = true
		}
	}
	for line := range strings.Lines(cmd.LocalFlags().FlagUsages()) {
		if !inParent[collapseSpaces(line)] {
			b.WriteString(line)
		}
	}
	paragraphs := []string{b.String()}
	for _, child := range cmd.Commands() {
		if !child.Hidden {
			paragraphs = append(paragraphs, commandReference(child)...)
		}
	}
	return paragraphs
}

func collapseSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }
