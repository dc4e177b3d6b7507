package verified

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// withoutOtherCopies returns the backups of the data that a lost volume's services used last. Another copy may have
// later backups: the copy of a restore that was undone, or a replaced copy on a node that was cut off. It omits nothing
// if no good backup would remain.
func (w *Witness) withoutOtherCopies(
	entries []cluster.BackupEntry, deployment string, v *desired.Volume,
) []cluster.BackupEntry {
	last := w.lastCopy(v.EngineName(deployment))
	// A recovery may have lost the records of later copies.
	if last != nil && (!w.Cluster.Recovered || w.Cluster.Created(last)) {
		if history := filterBackups(entries, func(e *cluster.BackupEntry) bool {
			return e.RelationTo(last).InHistory()
		}); history != nil {
			return history
		}
	}
	entries = w.ofSelectedVolume(entries, deployment, v, last)
	if rest := filterBackups(entries, func(e *cluster.BackupEntry) bool { return !w.isAbandoned(e, last) }); rest != nil {
		return rest
	}
	return entries
}

// filterBackups returns the backups that match, or nil if none of them is good.
func filterBackups(entries []cluster.BackupEntry, matches func(*cluster.BackupEntry) bool) []cluster.BackupEntry {
	matching := slices.DeleteFunc(slices.Clone(entries), func(e cluster.BackupEntry) bool { return !matches(&e) })
	if !slices.ContainsFunc(matching, func(e cluster.BackupEntry) bool { return !e.Verification.Doubtful() }) {
		return nil
	}
	return matching
}

// lastCopy returns the recorded copy that services used last, of a Docker volume or of any of its restores, or nil.
func (w *Witness) lastCopy(engine string) (last *cluster.Volume) {
	rank := func(v *cluster.Volume) int { return rankOf(!v.Found(), v.Binding.State == cluster.BindingCurrent) }
	for i := range w.Volumes {
		o := &w.Volumes[i]
		wasLive := o.State == cluster.VolumePresent || o.State == cluster.VolumeMissing
		if !wasLive || desired.BaseVolume(o.DockerName) != desired.BaseVolume(engine) {
			continue
		}
		if last == nil || cmp.Or(cmp.Compare(rank(o), rank(last)), o.UsedAt.Compare(last.UsedAt)) > 0 {
			last = o
		}
	}
	return last
}

// ofSelectedVolume returns only the backups of the Docker volume that a revision has selected explicitly, if that
// volume has a good backup. It is for a volume whose records are lost or out of date.
func (w *Witness) ofSelectedVolume(
	entries []cluster.BackupEntry, deployment string, v *desired.Volume, last *cluster.Volume,
) []cluster.BackupEntry {
	engine := v.EngineName(deployment)
	selectedAt := w.View.Deployments[deployment].RequestedAt
	isRestored := engine != desired.BaseVolume(engine)
	isSelected := v.Restore != nil || isRestored || slices.Contains(w.View.PastChoices.Originals, engine)
	isRecorded := last != nil && last.DockerName == engine
	own := filterBackups(entries, func(e *cluster.BackupEntry) bool {
		return e.DockerName == engine || isRecorded && e.RelationTo(last) == cluster.RelationAncestor
	})
	if !isSelected || own == nil {
		return entries
	}
	// The selection was rolled back if another volume became current after its commit, or if only another volume has
	// been backed up since then.
	wasReplaced := last != nil && !isRecorded && last.Binding.Since.After(selectedAt)
	hasOnlyEarlierBackups := own[0].DockerName == engine && own[0].At.Before(selectedAt)
	if (wasReplaced || hasOnlyEarlierBackups) && entries[0].At.After(selectedAt) {
		return entries
	}
	return own
}

// isAbandoned reports whether a backup is of a recorded copy that replaced the last copy for a while, before the
// services returned to the last copy.
func (w *Witness) isAbandoned(e *cluster.BackupEntry, last *cluster.Volume) bool {
	if e.RelationTo(last) != cluster.RelationOther || !e.At.Before(last.UsedAt) {
		return false
	}
	return slices.ContainsFunc(w.Volumes, func(o cluster.Volume) bool {
		isLater := o.CreateIndex > last.CreateIndex && o.State != cluster.VolumeMissing
		return isLater && e.RelationTo(&o) == cluster.RelationSame
	})
}

// otherCopyNote names a good backup of another copy than that of the chosen backup, if it is newer or the compose file
// selects its Docker volume. The list own is the result of withoutOtherCopies.
func otherCopyNote(all, own []cluster.BackupEntry, chosen cluster.BackupEntry, engine string) string {
	for _, e := range all {
		isSkipped := e.At.After(chosen.At) && !slices.Contains(own, e)
		isSelected := e.DockerName == engine && chosen.DockerName != engine
		if e.Verification.Doubtful() || !isSkipped && !isSelected {
			continue
		}
		note := "this skips the backup of " + e.At.UTC().Format(time.DateTime) + " UTC, which has the writes to another copy"
		if e.DockerName != chosen.DockerName {
			note += ", " + e.DockerName
		}
		return note
	}
	return ""
}
