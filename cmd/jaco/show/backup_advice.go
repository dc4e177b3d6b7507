package show

import (
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// printBackupAdvice prints how to protect the data that has no backups.
func printBackupAdvice(out io.Writer, c *status.Cluster, unprotected []status.Unprotected) {
	var files, folders []string
	for _, u := range unprotected {
		switch label := terminal.Sanitize(c.DisplayName(u.Deployment) + u.Label()); {
		case u.File:
			files = append(files, label)
		default:
			folders = append(folders, label)
		}
	}
	if len(folders) > 0 {
		fmt.Fprintln(out, "To back up a volume or host path, add `x-jaco-backup` to it (docs/data/backups.md).")
	}
	if len(files) > 0 {
		terminal.Println(out, "A single file cannot be backed up. Move "+cluster.ListNames(files)+
			" into the repository, or into a folder (docs/data/host-paths.md#mounted-files).", "  ")
	}
}
