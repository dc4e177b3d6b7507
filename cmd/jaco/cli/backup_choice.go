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
	"github.com/jaco-sh/jaco/desired"
)

// BackupChoice is the backup that a restore of one volume uses.
type BackupChoice struct {
	status.BackupEntry
	// Values lists the values of x-jaco-restore that select the backup, best first. JACO restores each value
	// only once, so a repeated restore needs the next value.
	Values []string
	Doubts []status.Doubt
	// Unlisted is the user's selection, if status may not list the selected backup. The node then finds the backup in
	// the target, and BackupEntry has only the backup's location.
	Unlisted *desired.VolumeRestore
}

// ChooseBackup selects a backup of a volume. The parameter clusterID is "" for this cluster's backups.
func ChooseBackup(b *status.Backup, wanted *desired.VolumeRestore, clusterID string, now time.Time) (BackupChoice, error) {
	if lost := b.Lost; lost != nil && wanted.At.IsZero() && clusterID == "" {
		return followLostAdvice(b)
	}
	if mayOmit(b, *wanted, clusterID) {
		return chooseUnlisted(b, wanted, clusterID), nil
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
	c.Doubts = b.Doubts(&c.BackupEntry, wanted.At.IsZero())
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

// mayOmit is like cluster.MayOmit, for the entries of a status.
func mayOmit(b *status.Backup, wanted desired.VolumeRestore, clusterID string) bool {
	var entries []cluster.BackupEntry
	for _, e := range b.Entries {
		entries = append(entries, cluster.BackupEntry{At: e.At, Cluster: e.Cluster})
	}
	wanted.Cluster = clusterID
	return cluster.MayOmit(entries, &wanted, "")
}

// chooseUnlisted returns the values of x-jaco-restore for a backup that status may not list. It assumes that the backup
// is stored under the same name and in the same target as the listed backup before it.
func chooseUnlisted(b *status.Backup, wanted *desired.VolumeRestore, clusterID string) BackupChoice {
	c := BackupChoice{Unlisted: wanted}
	for _, e := range b.Entries {
		if e.Cluster != clusterID {
			continue
		}
		c.BackupEntry = status.BackupEntry{
			Cluster: clusterID, Target: e.Target, FormerName: e.FormerName, NeedsFormerName: e.NeedsFormerName,
		}
		if e.At.Before(cmp.Or(wanted.Started, wanted.At.Add(time.Minute))) {
			break
		}
	}
	line := *wanted
	line.Target = cmp.Or(c.Target, b.Target)
	line.Volume = c.RestoreVolume()
	line.Cluster = clusterID
	c.Values = []string{line.Setting()}
	return c
}

// Alternative returns the first doubt that names another backup, or nil. The user must then choose between the two.
func (c *BackupChoice) Alternative() *status.Doubt {
	if i := slices.IndexFunc(c.Doubts, func(d status.Doubt) bool { return !d.Instead.IsZero() }); i >= 0 {
		return &c.Doubts[i]
	}
	return nil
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
		c.Doubts = []status.Doubt{{Text: lost.Note}}
	}
	return c, nil
}
