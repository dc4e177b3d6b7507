package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// commandTable is the file with the table that runs each command on each kind of fleet.
const commandTable = "tests/e2e/commands/table_test.go"

// TestEveryCommandHasRow checks that commandTable has a check or an exemption for exactly the commands that exist.
func TestEveryCommandHasRow(t *testing.T) {
	source, err := os.ReadFile("../../" + commandTable)
	check(t, err)
	rows := map[string]bool{}
	for _, match := range regexp.MustCompile(`(?m)^\t\{command: "([^"]+)",.* (?:check|exempt): `).FindAllSubmatch(source, -1) {
		rows[string(match[1])] = true
	}
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			name := strings.TrimPrefix(cmd.CommandPath(), "jaco ")
			if !rows[name] {
				t.Errorf("%s has no row for %q: add a check, or an exemption if the command neither reads nor edits a fleet", commandTable, name)
			}
			delete(rows, name)
			visit(cmd)
		}
	}
	visit(clitest.NewRoot())
	for name := range rows {
		t.Errorf("%s has a row for %q, which is not a command", commandTable, name)
	}
}
