package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

// BackupChoice is the backup that a restore of one volume uses.
type BackupChoice struct {
	status.BackupEntry
	// Values lists the values of x-jaco-restore that select the backup, best first. JACO restores each value
	// only once, so a repeated restore needs the next value.
	Values   []string
	Warnings []string
}

// ChooseBackup selects a backup of a volume. The parameter clusterID is "" for this cluster's backups.
func ChooseBackup(b *status.Backup, wanted *desired.VolumeRestore, clusterID string, now time.Time) (BackupChoice, error) {
	if lost := b.Lost; lost != nil && wanted.At.IsZero() && clusterID == "" {
		return followLostAdvice(b)
	}
	listed := slices.DeleteFunc(slices.Clone(b.Entries), func(e status.BackupEntry) bool { return e.Cluster != clusterID })
	var entries []cluster.BackupEntry
	for _, e := range listed {
		entries = append(entries, cluster.BackupEntry{At: e.At, Verification: e.Verification})
	}
	i, err := cluster.ChooseRestore(entries, wanted, "", now)
	switch {
	case len(listed) == 0 && len(b.Entries) > 0:
		return BackupChoice{}, errors.New("the listed backups are from another cluster; select it with --cluster")
	case len(listed) == 0:
		return BackupChoice{}, errors.New("no backup is listed")
	case err != nil && wanted.At.IsZero():
		return BackupChoice{}, errors.New("no backup has passed verification; to use one anyway, pass its time to --backup")
	case err != nil:
		return BackupChoice{}, errors.New("no good backup matches the time in --backup")
	}
	c := BackupChoice{BackupEntry: listed[i]}
	if wanted.At.IsZero() && i > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("This skips the newer backup of %s (verification: %s).", terminal.TimeText(&listed[0].At), listed[0].Verification.Describe()))
	}
	if c.OtherCopy {
		c.Warnings = append(c.Warnings, otherCopyWarning(b))
	}
	if b.MissingAfter != nil && c.At.After(*b.MissingAfter) {
		c.Warnings = append(c.Warnings, "Warning: URLs went missing after "+terminal.TimeText(b.MissingAfter)+
			", so this backup may not have their data.")
	}
	if b.Lost != nil && b.Lost.BackupAt != nil && b.Lost.BackupAt.Equal(c.At) && clusterID == "" {
		c.Values = []string{b.Lost.Restore} // the cluster knows of more used values than status lists
	}
	line := desired.VolumeRestore{At: c.At.Truncate(time.Minute), Exact: true, Target: cmp.Or(c.Target, b.Target), Volume: c.RestoreVolume(), Cluster: clusterID}
	for _, line.Started = range []time.Time{verified.ExactTime(entries, c.At), c.At} {
		c.Values = append(c.Values, line.Setting())
	}
	// A minute that is over cannot gain another backup.
	for line.Exact, line.Started = false, (time.Time{}); len(c.Values) < maxRestoreValues && line.At.Add(time.Minute).Before(now); line.At = line.At.Add(time.Minute) {
		if selected, _ := cluster.ChooseRestore(entries, &line, "", now); selected != i {
			break
		}
		c.Values = append(c.Values, line.Setting())
	}
	return c, nil
}

// otherCopyWarning returns the warning for a backup that is not of the live copy. It names the newest good backup of
// the live copy, if there is one.
func otherCopyWarning(b *status.Backup) string {
	warning := "Warning: this backup is of another copy than the one in use, so earlier writes may be missing too."
	if at, found := LastBackupOfLiveCopy(b); found {
		return warning + " For the newest backup of the current data, pass --backup " + at.UTC().Format(SecondFormat)
	}
	return warning
}

// LastBackupOfLiveCopy returns the time of this cluster's newest good backup that is in the history of the live copy.
func LastBackupOfLiveCopy(b *status.Backup) (_ time.Time, found bool) {
	for _, e := range b.Entries {
		if e.Cluster == "" && !e.OtherCopy && !e.Verification.Doubtful() {
			return e.At, true
		}
	}
	return time.Time{}, false
}

// LastBackupBeforeLoss returns the time of the last good backup from before a warning about missing URLs. It reports
// false if there is no such warning or backup, or if no backup is newer.
func LastBackupBeforeLoss(b *status.Backup) (_ time.Time, found bool) {
	if b.MissingAfter == nil || b.Lost != nil {
		return time.Time{}, false
	}
	hasNewer := false
	for _, e := range b.Entries {
		switch {
		case e.Cluster != "" || e.Verification.Doubtful():
		case e.At.After(*b.MissingAfter):
			hasNewer = true
		default:
			return e.At, hasNewer
		}
	}
	return time.Time{}, false
}

// RestoreCommand returns the command that restores the backup of a given time.
func RestoreCommand(volume string, at time.Time) string {
	return "jaco bootstrap restore volume " + status.ShellQuote(volume) + " --backup " + at.UTC().Format(SecondFormat)
}

// maxRestoreValues limits the length of BackupChoice.Values.
const maxRestoreValues = 16

// followLostAdvice returns the backup that the cluster advises for a lost volume. That need not be the newest
// backup, which may be from an abandoned copy.
func followLostAdvice(b *status.Backup) (BackupChoice, error) {
	lost := b.Lost
	switch {
	case !lost.Listed || lost.Locked != "":
		return BackupChoice{}, fmt.Errorf("the newest backup is not known: %s", lost.Advice)
	case lost.LaterCopy != "":
		return BackupChoice{}, fmt.Errorf("node %s has a later copy; to restore a backup anyway, pass its time to --backup", lost.LaterCopy)
	case lost.BackupAt == nil:
		return BackupChoice{}, errors.New(cmp.Or(lost.Advice, "no backup is listed"))
	case lost.Verification.Doubtful():
		return BackupChoice{}, errors.New("no backup has passed verification; to use one anyway, pass its time to --backup")
	}
	c := BackupChoice{BackupEntry: status.BackupEntry{At: *lost.BackupAt, Verification: lost.Verification}, Values: []string{lost.Restore}}
	if i := slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool { return e.At.Equal(c.At) }); i >= 0 {
		c.BackupEntry = b.Entries[i]
	}
	if lost.Note != "" {
		c.Warnings = append(c.Warnings, "Note: "+lost.Note+".")
	}
	return c, nil
}
