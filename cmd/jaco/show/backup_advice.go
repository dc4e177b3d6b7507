package show

import (
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster/status"
)

// printBackupAdvice prints how to protect the data that has no backups.
func printBackupAdvice(out io.Writer, unprotected []status.Unprotected) {
	if len(unprotected) > 0 {
		fmt.Fprintln(out, "With a target, JACO backs up production's data. For the rest, see docs/data/backups.md.")
	}
}
