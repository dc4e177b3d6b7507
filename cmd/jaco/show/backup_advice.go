package show

import (
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster/status"
)

// printBackupAdvice prints how to protect the data that has no backups.
func printBackupAdvice(out io.Writer, backups []status.Backup, unprotected []status.Unprotected) {
	switch {
	case len(unprotected) == 0:
	case len(backups) == 0:
		fmt.Fprintln(out, "To back up production's data, add a target to cluster.yaml (docs/data/backups.md).")
	default:
		fmt.Fprintln(out, "For the data that has no backup, see docs/data/backups.md#data-without-backups.")
	}
}
