package show

import (
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster/status"
)

// printBackupAdvice prints how to protect the data that has no backups.
func printBackupAdvice(out io.Writer, unprotected []status.Unprotected) {
	if len(unprotected) > 0 {
		fmt.Fprintln(out, "To back up a volume or host path, add `x-jaco-backup` to it (docs/data/backups.md).")
	}
}
