package commands

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func helpOf(t *testing.T, command string) string {
	t.Helper()
	var out strings.Builder
	root := New("devel")
	root.SetOut(&out)
	root.SetArgs(strings.Fields(command + " --help"))
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestHelpOrder(t *testing.T) {
	for command, parts := range map[string][]string{
		"":          {"git push", "jaco bootstrap secret"},
		"bootstrap": {"On your computer", "\n  secret ", "On a node:", "\n  init ", "\n  restore ", "Flags:"},
		"status":    {"Usage:", "Examples:", "Flags:", "With --wait, the cluster polls"},
		"audit":     {"Examples:", "--rollback"},
	} {
		rest := helpOf(t, command)
		for _, part := range parts {
			var found bool
			if _, rest, found = strings.Cut(rest, part); !found {
				t.Fatalf("jaco %s --help lacks %q, or has it too early:\n%s", command, part, helpOf(t, command))
			}
		}
	}
	if help := helpOf(t, "bootstrap"); strings.Contains(help, "Additional Commands") {
		t.Errorf("a command has no group:\n%s", help)
	}
	if help := helpOf(t, "status logs"); strings.Contains(help, "With --wait") {
		t.Errorf("a subcommand explains --wait:\n%s", help)
	}
}

func TestHelpPrintsSwitchesWithoutAValue(t *testing.T) {
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		help := helpOf(t, strings.TrimPrefix(cmd.CommandPath(), "jaco"))
		for _, unwanted := range []string{"[=true|false]", "(default false)"} {
			if strings.Contains(help, unwanted) {
				t.Errorf("%s --help has %q:\n%s", cmd.CommandPath(), unwanted, help)
			}
		}
		if !strings.Contains(help, "-h, --help  ") {
			t.Errorf("%s --help lacks the switch --help:\n%s", cmd.CommandPath(), help)
		}
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	root := New("devel")
	root.InitDefaultCompletionCmd()
	visit(root)
}
