package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

var errOldNode = errors.New("this jaco needs jacod " + cluster.OldestRelease + " or later")

// newVersionCheck returns a function that checks a node's version. It refuses a node that is too old, and warns once if
// this program is older than the node. An older program refuses the fields that it does not know, and overlooks new
// kinds of faults.
//
// The cluster's log format does not matter, because the status of an upgraded node explains how to finish the upgrade.
func newVersionCheck(root *cobra.Command) func(nodeVersion string) error {
	var once sync.Once
	return func(nodeVersion string) error {
		if nodeVersion == "" || status.IsTooOld(nodeVersion) { // an old node omits the version from its position
			running := cmp.Or(terminal.Sanitize(nodeVersion), "an older version")
			return WithHint(fmt.Errorf("the node runs %s, but %w", running, errOldNode),
				"Install the current package on every node, or use the jaco of the node's release.")
		}
		own := status.ReleaseOf(root.Version)
		if own == nil || slices.Compare(own, status.ReleaseOf(nodeVersion)) >= 0 {
			return nil
		}
		once.Do(func() {
			fmt.Fprintf(root.ErrOrStderr(), "Warning: jaco %s is older than the cluster, which runs %s.\n"+
				"Install jaco %[2]s here. Until then, jaco may refuse valid files or give wrong results.\n",
				root.Version, terminal.Sanitize(nodeVersion))
		})
		return nil
	}
}
