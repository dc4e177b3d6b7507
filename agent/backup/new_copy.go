package backup

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// arrivalOf returns when a restore, a failover, a move or the copy of a host path filled a volume. It returns zero
// for a volume that started empty or was found, and until a replica has started on the volume. An early backup of such
// a volume could only hide better backups from `x-jaco-restore: latest`.
func arrivalOf(live *cluster.Volume, now time.Time) time.Time {
	switch live.Origin {
	case cluster.OriginBackup, cluster.OriginMove, cluster.OriginPath:
		if live.Written && !IsInFuture(live.Since, now) {
			return live.Since
		}
	case cluster.OriginEmpty, cluster.OriginFound:
	}
	return time.Time{}
}

// isNewCopy reports whether the live copy has arrived since the newest backup, or has returned to use since then, as
// after an undone restore.
func (r *Run) isNewCopy() bool {
	if r.arrived.After(r.Before.Saved) {
		return true
	}
	if r.IsStateBackup() || !r.created.Before(r.Before.Saved) {
		return false
	}
	last, _ := r.lastEntry()
	return last.Branch != 0 && r.Branch != 0 && last.Branch != r.Branch
}
