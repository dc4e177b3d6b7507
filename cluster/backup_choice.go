package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// futureSlack is how far in the future a backup's timestamp may be before it is considered wrong.
const futureSlack = 5 * time.Minute

// BackupsOf returns the record of a volume's backups. After the volume was renamed, it returns the
// record stored under the old name until a backup exists under the new name. It ignores records
// that describe another volume, and returns an empty record if no record remains.
func (v *View) BackupsOf(records []Backup, name DataName) Backup {
	var found Backup
	for _, n := range v.BackupNames(records, name.Deployment, name.Volume) {
		i := slices.IndexFunc(records, func(b Backup) bool { return b.Deployment == n.Deployment && b.Volume == n.Volume })
		if i >= 0 && v.trusts(&records[i], name) && (found.Deployment == "" || records[i].Saved.After(found.Saved)) {
			found = records[i]
		}
	}
	return found
}

// trusts reports whether a backup record can belong to the volume with the given name. It is always
// true for a volume that is no longer declared by any deployment.
func (v *View) trusts(record *Backup, name DataName) bool {
	return v.DeclaredVolume(name) == nil || record.Describes(v.Deployments[name.Deployment].Desired.EngineVolume(name.Volume))
}

// Listed returns the backups in the record, newest first. For a record from before FormatLineage,
// it derives the entries from the record's timestamps.
func (b *Backup) Listed() []BackupEntry {
	if len(b.Entries) > 0 {
		return b.Entries
	}
	times := b.Kept
	if len(times) == 0 && !b.Saved.IsZero() {
		times = []time.Time{b.Saved}
	}
	entries := make([]BackupEntry, len(times))
	for i, at := range times {
		entries[i].At = at
		if at.Equal(b.Saved) {
			entries[i].Size = b.Size
		}
		switch {
		case at.Equal(b.Proved):
			entries[i].Verification = VerifiedReadBack
		case b.Unproved != "" && at.After(b.Proved):
			entries[i].Verification = VerificationFailed
		}
	}
	return entries
}

// RestoreSource returns the name of the volume whose backups x-jaco-restore selects from.
func RestoreSource(deployment string, v *desired.Volume) DataName {
	if source, volume, ok := strings.Cut(v.Restore.Volume, "/"); ok {
		return DataName{source, volume}
	}
	return DataName{deployment, v.Name}
}

// ChooseRestore returns the index of the backup that x-jaco-restore selects. The entries must be
// sorted newest first. The parameter self is this cluster's id.
//
// Normally, only this cluster's backups are candidates. Another cluster's backups are used if
// x-jaco-restore names that cluster, or if all backups are from that one cluster, as happens after
// a cluster was rebuilt.
//
// A backup whose verification is pending or has failed is a candidate only if x-jaco-restore names its
// exact minute, and that minute has no good backup. A time with seconds selects the backup that started in
// that second, if it exists.
func ChooseRestore(entries []BackupEntry, r *desired.VolumeRestore, self string, now time.Time) (int, error) {
	var clusters []string
	for _, e := range entries {
		clusters = append(clusters, e.Cluster)
	}
	clusters = slices.Compact(slices.Sorted(slices.Values(clusters)))
	from := r.Cluster
	switch {
	case from == self:
		from = ""
	case from == "" && len(clusters) == 1:
		from = clusters[0]
	}
	if i := startedAt(entries, from, r.Started); i >= 0 {
		return i, nil
	}
	chosen, count, failed := -1, 0, 0
	needsGood := r.At.IsZero() || slices.ContainsFunc(entries, func(e BackupEntry) bool {
		return e.Cluster == from && !e.Verification.Doubtful() && e.At.Truncate(time.Minute).Equal(r.At)
	})
	for i, e := range entries {
		if e.Cluster != from {
			continue
		}
		count++
		switch {
		case r.Exact, !r.At.IsZero() && !e.At.Before(r.At.Add(time.Minute)):
		case e.Verification.Doubtful() && (needsGood || e.At.Before(r.At)):
			failed++
		case r.At.IsZero() && e.At.After(now.Add(futureSlack)):
			if chosen < 0 {
				chosen = i // used only if no backup has a plausible time
			}
		default:
			return i, nil
		}
	}
	if chosen >= 0 {
		return chosen, nil
	}
	text := fmt.Sprintf("none of the volume's %d backups matches %s", count, r)
	if failed > 0 {
		text += fmt.Sprintf(" (%d failed verification or are still being verified; name the exact minute to restore one anyway)", failed)
	}
	if others := slices.DeleteFunc(clusters, func(id string) bool { return id == from || id == "" }); len(others) > 0 {
		text += "; to restore a backup of another cluster, add `cluster: ID` to x-jaco-restore, where ID is one of " + ListNames(others)
	}
	return -1, fmt.Errorf("%s", text)
}

// startedAt returns the index of a cluster's backup that started exactly at the given time. Failing
// that, it returns the index of the newest backup that started in that second, or -1.
func startedAt(entries []BackupEntry, cluster string, at time.Time) int {
	if at.IsZero() {
		return -1
	}
	if i := slices.IndexFunc(entries, func(e BackupEntry) bool { return e.Cluster == cluster && e.At.Equal(at) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(entries, func(e BackupEntry) bool { return e.Cluster == cluster && e.At.Truncate(time.Second).Equal(at) })
}

// MissingBackup predicts from the record whether a restore from a target will find no matching
// backup. It returns the restore's error if failure is certain, and nil otherwise. Failure can be
// certain only if both of these hold:
//   - The record lists all of this cluster's backups in the target.
//   - The requested time precedes the newest backup, so that no future backup can match.
func (b *Backup) MissingBackup(r *desired.VolumeRestore, target, self string, now time.Time) error {
	complete := b.Target == target && len(b.Entries) > 0 && len(b.Kept) > 0 && len(b.Kept) < maxKeptBackups && b.Warning(BackupOlderUnlisted) == nil
	if !complete || r.Cluster != "" && r.Cluster != self || r.At.IsZero() || !cmp.Or(r.Started, r.At).Before(b.Saved) {
		return nil
	}
	_, err := ChooseRestore(b.Entries, r, self, now)
	return err
}

// ChooseFailover returns the index of the backup from which to restore a volume whose node was
// lost, or -1. The entries are sorted newest first.
//
// It selects the newest backup of this cluster that meets one of these conditions:
//   - The backup has the same Lineage.Branch (history of writes) as the lost copy.
//   - The lost copy was itself restored from the backup.
//   - The backup has no recorded branch, and is not older than notBefore.
//
// It skips backups that failed verification, and backups dated more than futureSlack in the future.
func ChooseFailover(entries []BackupEntry, lost *Volume, notBefore, now time.Time) int {
	return slices.IndexFunc(entries, func(e BackupEntry) bool {
		switch {
		case e.Cluster != "" || e.Verification == VerificationFailed || e.At.After(now.Add(futureSlack)):
			return false
		case e.Branch == 0:
			return !e.At.Before(notBefore)
		}
		return e.Branch == lost.Branch || lost.Origin == OriginBackup && e.At.Equal(lost.AsOf)
	})
}
