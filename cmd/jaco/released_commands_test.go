package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

var pinCommands = flag.String("pin-commands", "", "write the commands and flags to testdata/commands/`RELEASE`.txt")

// TestReleasedCommands checks that jaco still has every command and flag of each release.
func TestReleasedCommands(t *testing.T) {
	root := clitest.NewRoot()
	root.InitDefaultCompletionCmd()
	current := commandsAndFlags(root)
	folder := filepath.Join("testdata", "commands")
	if *pinCommands != "" {
		check(t, os.WriteFile(filepath.Join(folder, *pinCommands+".txt"), []byte(strings.Join(current, "\n")+"\n"), 0o600))
	}
	releases, _ := filepath.Glob(filepath.Join(folder, "*.txt"))
	if len(releases) == 0 {
		t.Fatal(folder + " has no release")
	}
	for _, release := range releases {
		pinned, err := os.ReadFile(release)
		check(t, err)
		for line := range strings.Lines(string(pinned)) {
			if line = strings.TrimSpace(line); !slices.Contains(current, line) {
				t.Errorf("%s: removed: %s", release, line)
			}
		}
	}
}

// commandsAndFlags returns one line for cmd, for each command below it, and for each of their flags.
func commandsAndFlags(cmd *cobra.Command) []string {
	cmd.InitDefaultHelpFlag() // also adds the inherited flags to cmd.Flags
	cmd.InitDefaultVersionFlag()
	lines := []string{cmd.CommandPath()}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { lines = append(lines, cmd.CommandPath()+" --"+f.Name) })
	for _, child := range cmd.Commands() {
		lines = append(lines, commandsAndFlags(child)...)
	}
	return lines
}
