package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// MaxKeptBackups and maxForeignBackups limit how many backups a record lists for this cluster and
// for other clusters. The repository may contain more.
const (
	MaxKeptBackups    = 64
	maxForeignBackups = 16
)

// recentCount returns how many of the newest backups a full list has without a gap.
func recentCount(limit int) int { return limit * 3 / 8 }

// limitEntries selects at most limit entries from a list that is ordered newest first. Besides the newest backups, it
// selects backups from the whole period of retention, so that frequent backups do not hide the older backups.
func limitEntries(entries []BackupEntry, limit int, now time.Time) []BackupEntry {
	selected := map[int]bool{}
	pick := func(count int, match func(*BackupEntry) bool) {
		for i := range entries {
			if count > 0 && len(selected) < limit && match(&entries[i]) {
				selected[i] = true
				count--
			}
		}
	}
	every := func(*BackupEntry) bool { return true }
	pick(recentCount(limit), every)
	pick(1, func(e *BackupEntry) bool { return !e.At.After(now) })
	pick(1, func(e *BackupEntry) bool { return !e.At.After(now) && e.Verification.Passed() })
	pick(1, func(e *BackupEntry) bool { return e == &entries[len(entries)-1] })
	pick(limit/8, firstGoodOf(func(e *BackupEntry) uint64 { return e.Branch })) // for a failover, or a return to a copy
	pick(limit/4, func(e *BackupEntry) bool { return e.KeepUntil.After(now) && e.Verification != VerificationFailed })
	pick(limit/4, firstGoodOf(func(e *BackupEntry) string { return e.At.UTC().Format("2006-01") }))
	pick(len(entries), firstGoodOf(func(e *BackupEntry) string { return e.At.UTC().Format(time.DateOnly) }))
	pick(len(entries), every)
	var out []BackupEntry
	for i, e := range entries {
		if selected[i] {
			out = append(out, e)
		}
	}
	return out
}

// firstGoodOf returns a function that matches the first good backup of each group that it is called with.
func firstGoodOf[K comparable](groupOf func(*BackupEntry) K) func(*BackupEntry) bool {
	seen := map[K]bool{}
	return func(e *BackupEntry) bool {
		if e.Verification.Doubtful() || seen[groupOf(e)] {
			return false
		}
		seen[groupOf(e)] = true
		return true
	}
}

// MayOmit reports whether the entries of a record may omit the backup that x-jaco-restore selects. Only the node that
// restores the volume can then find that backup, because it lists the repository. The parameter self is this
// cluster's id.
func MayOmit(entries []BackupEntry, r *desired.VolumeRestore, self string) bool {
	from := sourceCluster(entries, r, self)
	limit := MaxKeptBackups
	if from != "" {
		limit = maxForeignBackups
	}
	hasOtherLimit := func(e BackupEntry) bool { return (e.Cluster == "") != (from == "") }
	limited := slices.DeleteFunc(slices.Clone(entries), hasOtherLimit)
	if r.At.IsZero() || len(limited) < limit || startedAt(entries, from, r.Started) >= 0 {
		return false
	}
	return cmp.Or(r.Started, r.At).Before(limited[recentCount(limit)-1].At)
}
