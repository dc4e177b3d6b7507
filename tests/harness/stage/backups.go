package stage

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// DataBackups returns the backups of volumes and host paths in a status, without the backups of the cluster's state.
func DataBackups(st *status.Status) []status.Backup {
	isState := func(b status.Backup) bool { return b.Deployment == cluster.StateBackup }
	return slices.DeleteFunc(slices.Clone(st.Backups), isState)
}

// HasVerifiedBackup reports whether one volume or host path is backed up, and has a verified backup.
func HasVerifiedBackup(st *status.Status) bool {
	all := DataBackups(st)
	return len(all) == 1 && all[0].ProvedAt != nil
}
