package host

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/manual"
)

// documented returns the commands in the code blocks under a heading of a documentation page, in
// order and without trailing comments. page is relative to the checkout at root.
func documented(t *testing.T, root, page, heading string) []string {
	t.Helper()
	commands, err := manual.ReadCommands(filepath.Join(root, page), heading)
	check(t, err)
	return commands
}

// without returns commands without those that start with one of the given prefixes. It fails the
// test if a prefix matches no command.
func without(t *testing.T, commands []string, begins ...string) []string {
	t.Helper()
	for _, begin := range begins {
		before := len(commands)
		commands = slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return strings.HasPrefix(c, begin) })
		if len(commands) == before {
			t.Fatalf("none of %q begins with %q", commands, begin)
		}
	}
	return commands
}
