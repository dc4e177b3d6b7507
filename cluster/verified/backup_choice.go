package verified

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// BackupsOf returns the record of a volume's backups. After the volume was renamed, it returns the
// record stored under the old name until a backup exists under the new name. It ignores records
// that describe another volume, and returns an empty record if no record remains.
func (v *View) BackupsOf(records []cluster.Backup, name cluster.DataName) cluster.Backup {
	var found cluster.Backup
	for _, n := range v.BackupNames(records, name.Deployment, name.Volume) {
		i := slices.IndexFunc(records, func(b cluster.Backup) bool { return b.Deployment == n.Deployment && b.Volume == n.Volume })
		if i >= 0 && v.trusts(&records[i], name) && (found.Deployment == "" || records[i].Saved.After(found.Saved)) {
			found = records[i]
		}
	}
	return found
}

// trusts reports whether a backup record can belong to the volume with the given name. It is always
// true for a volume that is no longer declared by any deployment.
func (v *View) trusts(record *cluster.Backup, name cluster.DataName) bool {
	return v.DeclaredVolume(name) == nil || record.Describes(v.Deployments[name.Deployment].Desired.EngineVolume(name.Volume))
}

// RestoreSource returns the name of the volume whose backups x-jaco-restore selects from.
func RestoreSource(deployment string, v *desired.Volume) cluster.DataName {
	if source, volume, ok := strings.Cut(v.Restore.Volume, "/"); ok {
		return cluster.DataName{Deployment: source, Volume: volume}
	}
	return cluster.DataName{Deployment: deployment, Volume: v.Name}
}

// DescribeSelection names the backup that an x-jaco-restore line with a time selects, without a list of backups.
func DescribeSelection(r *desired.VolumeRestore) string {
	if r.Exact {
		return "the backup of " + r.Started.UTC().Format(time.DateTime) + " UTC"
	}
	return "the newest good backup up to " + r.At.UTC().Format("2006-01-02 15:04") + " UTC"
}

// ChooseFailover returns the index of the backup from which to restore a volume whose node was
// lost, or -1. The entries are sorted newest first.
//
// It selects this cluster's newest backup in the history of the lost copy. A backup without a recorded branch also
// qualifies, unless it is older than notBefore.
//
// It skips backups that failed verification, and backups dated more than cluster.BackupClockSlack in the future.
func ChooseFailover(entries []cluster.BackupEntry, lost *cluster.Volume, notBefore, now time.Time) int {
	return slices.IndexFunc(entries, func(e cluster.BackupEntry) bool {
		if e.Cluster != "" || e.Verification == cluster.VerificationFailed || e.At.After(now.Add(cluster.BackupClockSlack)) {
			return false
		}
		return e.RelationTo(lost).InHistory() || e.Branch == 0 && !e.At.Before(notBefore)
	})
}

// FailoverAge returns the period of writes that a failover to a backup hides, for comparison with max_age. The time
// between a restored backup and its restore does not count, because the lost copy has no writes from that time.
func FailoverAge(backup time.Time, lost *cluster.Volume, lostAt time.Time) time.Duration {
	age := lostAt.Sub(backup)
	for _, fork := range lost.Forks() {
		if !backup.After(fork.Until) && fork.ResumedAt.After(fork.Until) {
			age -= fork.ResumedAt.Sub(fork.Until)
		}
	}
	return age
}

// BackupNames returns the names under which the backups of a volume are stored: the current name
// first, then the names from before a rename. A former name is omitted if a deployment still
// declares a volume of that name, because the backups then belong to that volume.
func (v *View) BackupNames(records []cluster.Backup, deployment, volume string) []cluster.DataName {
	return v.backupNames(records, deployment, volume, true)
}

// SignedBackupNames is like BackupNames, but returns only the names that the compose file implies. Any
// other name may also hold the backups of a different volume.
func (v *View) SignedBackupNames(deployment, volume string) []cluster.DataName {
	return v.backupNames(nil, deployment, volume, false)
}

func (v *View) backupNames(records []cluster.Backup, deployment, volume string, unsigned bool) []cluster.DataName {
	names := []cluster.DataName{{Deployment: deployment, Volume: volume}}
	declared := v.DeclaredVolume(names[0])
	if declared == nil {
		return names
	}
	add := func(name cluster.DataName) {
		if !slices.Contains(names, name) && v.DeclaredVolume(name) == nil {
			names = append(names, name)
		}
	}
	base := desired.BaseVolume(v.Deployments[deployment].Desired.EngineVolume(volume))
	for i := range records {
		if b := &records[i]; strings.HasPrefix(b.DockerName, base) && desired.BaseVolume(b.DockerName) == base {
			add(cluster.DataName{Deployment: b.Deployment, Volume: b.Volume})
			for _, e := range b.Entries {
				if from, name, renamed := strings.Cut(e.FormerName, "/"); renamed {
					add(cluster.DataName{Deployment: from, Volume: name})
				}
			}
		}
	}
	if holder := v.Holders[base]; holder != "" && unsigned { // a recovery may have lost the holder's record
		add(cluster.DataName{Deployment: holder, Volume: volume})
	}
	for _, s := range v.Skipped {
		if unsigned && desired.BaseVolume(s.DockerName) == base {
			add(cluster.DataName{Deployment: s.Deployment, Volume: s.Volume})
		}
	}
	if from, name, ok := strings.Cut(desired.VolumeFrom(base), "/"); ok {
		add(cluster.DataName{Deployment: from, Volume: name})
	}
	return names
}

// DeclaredVolume returns a volume of a deployment's current revision, or nil.
func (v *View) DeclaredVolume(name cluster.DataName) *desired.Volume {
	if v == nil || v.Deployments[name.Deployment] == nil || v.Deployments[name.Deployment].Desired == nil {
		return nil
	}
	return v.Deployments[name.Deployment].Desired.Volume(name.Volume)
}

// Declaration returns the settings that apply to a Docker volume, or nil. A newest revision takes priority. Otherwise an
// earlier revision applies, because it still runs if the newest revision is held or was rolled back.
func (v *View) Declaration(dockerName string) (deployment string, found *desired.Volume) {
	if v == nil {
		return "", nil
	}
	best := -1
	for _, name := range slices.Sorted(maps.Keys(v.Deployments)) {
		for d := range v.Deployments[name].Revisions() {
			for _, declared := range d.Volumes {
				if declared.EngineName(name) != dockerName {
					continue
				}
				// After a restore, the user edits the backup settings of the restored volume.
				newest := v.DeclaredVolume(cluster.DataName{Deployment: name, Volume: declared.Name})
				if newest != nil && desired.BaseVolume(newest.EngineName(name)) == desired.BaseVolume(dockerName) {
					declared.Backup, declared.IgnoreBackups = newest.Backup, newest.IgnoreBackups
				}
				if rank := rankOf(d == v.Deployments[name].Desired, declared.Backup != nil, !declared.External); rank > best {
					best, deployment, found = rank, name, &declared
				}
			}
		}
	}
	return deployment, found
}

// rankOf orders lists of conditions, of which the first is the most important.
func rankOf(conditions ...bool) (rank int) {
	for _, holds := range conditions {
		if rank *= 2; holds {
			rank++
		}
	}
	return rank
}

// BackupVolumes returns the volumes to back up when a git tag requests a backup of the deployment.
// An error explains how to fix the problem.
func (v *View) BackupVolumes(s *cluster.Snapshot, deployment string) ([]string, error) {
	a := v.Deployments[deployment]
	if a == nil || a.Desired == nil {
		return nil, fmt.Errorf("deployment %s is not running: check jaco status, then push a new tag", v.DisplayName(deployment))
	}
	var names []string
	for _, volume := range a.Desired.BackedUp() {
		if !cluster.HasNothingToBackUp(volume, deployment, s) {
			names = append(names, volume.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("deployment %s has no data that is backed up: see jaco status backups, then push a new tag", v.DisplayName(deployment))
	}
	return names, nil
}
