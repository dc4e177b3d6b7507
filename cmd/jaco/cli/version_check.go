package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// newVersionCheck returns a function that takes a node's version, and warns once if this program is older.
// An older program refuses the fields that it does not know, and overlooks new kinds of faults.
func newVersionCheck(root *cobra.Command) func(nodeVersion string) {
	var once sync.Once
	return func(nodeVersion string) {
		own := releaseOf(root.Version)
		if own == nil || slices.Compare(own, releaseOf(nodeVersion)) >= 0 {
			return
		}
		once.Do(func() {
			fmt.Fprintf(root.ErrOrStderr(), "Warning: jaco %s is older than the cluster, which runs %s.\n"+
				"Install jaco %[2]s here. Until then, jaco may refuse valid files or give wrong results.\n",
				root.Version, terminal.Sanitize(nodeVersion))
		})
	}
}

// releaseOf returns the major and minor numbers of a version, or nil for a development build without a release tag.
// Patch releases add no fields, so their number does not matter.
func releaseOf(version string) []int {
	var major, minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	if err != nil || major+minor == 0 {
		return nil
	}
	return []int{major, minor}
}
