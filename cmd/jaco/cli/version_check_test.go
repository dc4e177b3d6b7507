package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestVersionCheck(t *testing.T) {
	for _, test := range []struct {
		own, node string
		warnings  int
	}{
		{"v0.8.0", "v0.9.0", 1},
		{"0.9.2", "v0.10.0-3-gabcdef", 1},
		{"v0.9.0", "v1.0.0", 1},
		{"v0.8.0", "v0.8.1", 0},
		{"v0.10.0", "v0.9.0", 0},
		{"v0.8.0", "devel", 0},
		{"devel", "v0.9.0", 0},
		{"v0.0.0-20270105-abcdef", "v0.9.0", 0},
	} {
		var out strings.Builder
		root := &cobra.Command{Version: test.own}
		root.SetErr(&out)
		check := newVersionCheck(root)
		if err := errors.Join(check(test.node), check(test.node)); err != nil {
			t.Errorf("jaco %s refuses the node %s: %v", test.own, test.node, err)
		}
		if strings.Count(out.String(), "Warning") != test.warnings {
			t.Errorf("jaco %s, node %s: printed %q", test.own, test.node, out.String())
		}
	}
}
