package verified

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// CopyBackup identifies the copy of a volume from which this cluster made a backup.
type CopyBackup struct {
	At         time.Time
	DockerName string // "" if unknown
	Generation uint64
	Branch     uint64 // 0 if unknown
}

// CopyObjection returns why a copy from before a recovery must not be used, and what to do instead. It
// returns "" if the copy may be used. The backups are oldest first, and include those whose verification
// is pending or failed. w.Records must include the listing.
func (w *Witness) CopyObjection(deployment string, v *desired.Volume, held *cluster.Volume, listing *cluster.BackupListing, backups []CopyBackup) string {
	subject := fmt.Sprintf("the copy of volume %s on node %s", v.Name, held.Node)
	ignore := func(at time.Time) string {
		return "to continue with this copy, add `" + ignoreLine(at) + "` " + w.View.VolumePlace(deployment, v.Name)
	}
	if listing.At.IsZero() {
		return fmt.Sprintf("%s may be out of date after the recovery, and its backups cannot be listed: %.400s; make the target available, or %s",
			subject, listing.Problem, ignore(w.Cluster.Since))
	}
	var newest time.Time
	if len(backups) > 0 {
		newest = backups[len(backups)-1].At
	}
	later := w.laterBackups(deployment, v, held, backups)
	if len(later) == 0 {
		if record := w.record(cluster.DataName{Deployment: deployment, Volume: v.Name}); isLockedAfter(v, &record, newest) {
			return subject + " may be out of date, because " + cluster.JoinReasons(passwordAdvice(&record), ignore(record.Listing.LockedAt))
		}
		return ""
	}
	last := later[len(later)-1]
	problem := subject + " is out of date, because the volume was later backed up on another node"
	if last.DockerName != held.DockerName {
		problem = subject + " is out of date, because " + last.DockerName + " replaced it and was backed up"
	}
	restore := w.restoreAdviceSince(deployment, v.Name, later[0].At)
	if restore.Backup.Verification == cluster.VerificationFailed {
		return cluster.JoinReasons(problem, w.laterCopyAdvice(held, last), ignore(last.At), restore.String())
	}
	return cluster.JoinReasons(problem, w.laterCopyAdvice(held, last), restore.String(), ignore(last.At))
}

// RevertedObjection returns the message for a copy that is older than a backup of the same Docker volume. It returns ""
// if the compose file ignores that backup.
func (w *Witness) RevertedObjection(deployment string, v *desired.Volume, held *cluster.Volume, synced time.Time,
	backup CopyBackup) string {
	if !backup.At.Truncate(time.Second).After(v.IgnoreBackups) {
		return ""
	}
	problem := fmt.Sprintf("the copy of volume %s on node %s is older than its backup", v.Name, held.Node)
	later := w.laterCopyAdvice(held, CopyBackup{DockerName: held.DockerName, Generation: held.Generation + 1})
	switch {
	case later != "":
		problem += "; " + later
	case backup.Generation > held.Generation:
		problem += ", because the volume was later backed up on another node"
	default:
		problem += ", " + revertedCopy
	}
	ignore := "to continue with this copy, add `" + ignoreLine(backup.At) + "` " + w.View.VolumePlace(deployment, v.Name)
	return cluster.JoinReasons(problem, w.restoreAdviceSince(deployment, v.Name, synced).String(), ignore)
}

// LockedObjection is like RevertedObjection, for a repository that no password opens and that has changed after
// the copy's last backup.
func (w *Witness) LockedObjection(deployment string, v *desired.Volume, held *cluster.Volume, target string, listing cluster.BackupListing) string {
	record := cluster.Backup{Target: target, Listing: listing}
	if !isLockedAfter(v, &record, time.Time{}) {
		return ""
	}
	return cluster.JoinReasons(fmt.Sprintf("the disk of node %s may have been reverted to a snapshot from before a key rotation, because %s",
		held.Node, passwordAdvice(&record)),
		"to continue with this copy of volume "+v.Name+", add `"+ignoreLine(record.Listing.LockedAt)+"` "+w.View.VolumePlace(deployment, v.Name))
}

// revertedCopy is part of the messages about a copy that is older than the cluster's record.
const revertedCopy = "so its disk may have been reverted to a snapshot"

// ArrivalObjection returns the message for a copy whose disk predates the end of the move or restore that created it.
// It returns "" if the compose file accepts that, which it cannot for an incomplete copy.
func (w *Witness) ArrivalObjection(held *cluster.Volume, incomplete bool) string {
	deployment, v := w.View.Declaration(held.DockerName)
	if v == nil || v.External || !incomplete && !held.AsOf.Truncate(time.Second).After(v.IgnoreBackups) {
		return ""
	}
	parts := []string{fmt.Sprintf("the copy of volume %s on node %s predates its arrival there, %s", v.Name, held.Node, revertedCopy)}
	if incomplete {
		parts[0] = fmt.Sprintf("volume %s is an incomplete copy on node %s, %s", v.Name, held.Node, revertedCopy)
	}
	if before := cluster.Survivor(w.Volumes, held.DockerName); before != nil && w.IsMember(before.Node) {
		parts = append(parts, "use the copy from before the arrival with "+homeAdvice(before.Node))
	}
	if advice := w.RestoreAdvice(deployment, v.Name); !advice.Backup.At.IsZero() {
		parts = append(parts, advice.String())
	}
	if !incomplete {
		parts = append(parts, "to continue with this copy, add `"+ignoreLine(held.AsOf)+"` "+w.View.VolumePlace(deployment, v.Name))
	}
	return cluster.JoinReasons(parts...)
}

// laterBackups returns the backups of the copies that replaced a copy, unless the compose file ignores
// them. A move or a failover gives the new copy a higher generation, and a restore gives it another name.
func (w *Witness) laterBackups(deployment string, v *desired.Volume, held *cluster.Volume, backups []CopyBackup) []CopyBackup {
	generation, liveAt := held.Generation, w.askedAt(deployment, v)
	if held.CreatedAt.After(liveAt) && held.CreatedAt.Before(w.Cluster.Since) {
		liveAt = held.CreatedAt
	}
	for _, b := range backups {
		if b.DockerName != held.DockerName {
			continue
		}
		if b.At.After(liveAt) {
			liveAt = b.At
		}
		if held.FailingOver() && !b.At.After(held.Restored) { // the failover restores this backup or a newer backup
			generation = max(generation, b.Generation)
		}
	}
	return slices.DeleteFunc(slices.Clone(backups), func(b CopyBackup) bool {
		at := b.At.Truncate(time.Second)
		moved := b.DockerName == held.DockerName && b.Generation > generation
		restored := b.DockerName != held.DockerName && b.DockerName != "" && b.At.After(liveAt) && !at.After(w.Cluster.Since)
		return !moved && !restored || !at.After(v.IgnoreBackups)
	})
}

// laterCopyAdvice returns how to select the copy from which a backup was made, or "" if no member has it.
func (w *Witness) laterCopyAdvice(held *cluster.Volume, backup CopyBackup) string {
	var later *cluster.Volume
	for i := range w.Volumes {
		o := &w.Volumes[i]
		usable := o.DockerName == held.DockerName && o.Node != held.Node && o.State == cluster.VolumePresent && o.PinsService() && w.IsMember(o.Node)
		if usable && o.DockerName == backup.DockerName && o.Generation >= backup.Generation && (later == nil || o.Generation > later.Generation) {
			later = o
		}
	}
	if later == nil {
		return ""
	}
	return "use the later copy with " + homeAdvice(later.Node)
}
