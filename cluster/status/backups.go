package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Backup describes the backups of one volume. Each voter also backs up the cluster's own state. For
// those backups, Deployment is cluster.StateBackup and Volume is the node's name.
type Backup struct {
	Deployment string `json:"deployment"`
	Volume     string `json:"volume"`
	// HostPath is set if a host path is backed up under the name Volume.
	HostPath string     `json:"host_path,omitempty"`
	Node     string     `json:"node"`   // the node with the copy that services use, or ""
	Target   string     `json:"target"` // the name in cluster.yaml
	Schedule string     `json:"schedule"`
	Next     *time.Time `json:"next"`
	// BeganAt and EndedAt describe the last run, successful or not; null before the first.
	BeganAt *time.Time `json:"began_at"`
	EndedAt *time.Time `json:"ended_at"`
	// SavedAt is when the newest backup started. Later writes are not backed up.
	SavedAt *time.Time `json:"saved_at"`
	Size    int64      `json:"size"`  // bytes of data in the newest backup
	Added   int64      `json:"added"` // bytes that were new to the target
	// ProvedAt is when the newest verified backup started, and Verification is how it was verified.
	ProvedAt     *time.Time           `json:"proved_at"`
	Verification cluster.Verification `json:"verification"`
	Kept         []time.Time          `json:"kept"` // this cluster's backups, newest first
	State        BackupState          `json:"state"`
	Reason       string               `json:"reason"`
	Code         Code                 `json:"code,omitempty"`
	// Warnings lists possible problems with the newest backup. Only cluster.BackupNotVerified
	// affects State.
	Warnings []cluster.BackupWarning `json:"warnings"`
	// Entries lists the backups of all clusters in the repository, newest first.
	Entries []BackupEntry `json:"entries"`
	// RestoreSteps describes what a restore needs besides its x-jaco-restore line.
	RestoreSteps string `json:"restore_steps,omitempty"`
	// Lost is set if no member of the cluster has the volume's data.
	Lost *LostVolume `json:"lost,omitempty"`
}

// LostVolume describes how to restore a volume whose data no member has.
type LostVolume struct {
	// Listed is false until JACO has read the volume's backups from the target.
	Listed bool `json:"listed"`
	// Restore is the value of x-jaco-restore that restores the newest good backup, in YAML's flow style.
	// It is "" if no backup is known.
	Restore string `json:"restore"`
	// BackupAt and Verification describe that backup. If no backup is good, it is the newest backup.
	BackupAt     *time.Time           `json:"backup_at"`
	Verification cluster.Verification `json:"verification"`
	// Remove lists the volume's settings that would keep the restore from running.
	Remove []string `json:"remove"`
	// Local is set if the data is known to have been in Docker's own directory, and not on other storage.
	Local bool `json:"local,omitempty"`
	// Locked is the folder of a repository that no known password opens and that may hold a newer
	// backup, or "".
	Locked string `json:"locked"`
	// LaterCopy is a node whose copy of the volume may be newer than the backup, or "".
	LaterCopy string `json:"later_copy,omitempty"`
	// Note names a good backup of another copy that may be the better choice, or is "".
	Note   string `json:"note,omitempty"`
	Advice string `json:"advice"`
}

func lostVolume(w *verified.Witness, deployment string, v *desired.Volume) *LostVolume {
	if !w.IsLost(deployment, v) {
		return nil
	}
	advice := w.RestoreAdvice(deployment, v.Name)
	return &LostVolume{
		Listed: !advice.Unknown, Restore: advice.Restore, BackupAt: optionalTime(advice.Backup.At), Verification: advice.Backup.Verification,
		Note: advice.Note, Remove: emptyNotNil(advice.Remove), Locked: advice.Locked, Advice: advice.String(), LaterCopy: w.LaterCopy(v.EngineName(deployment)),
		Local: isLocal(w.Volumes, v.EngineName(deployment)),
	}
}

// isLocal reports whether a Docker volume has a recorded copy, and every copy is in Docker's own directory.
func isLocal(all []cluster.Volume, engine string) (local bool) {
	for i := range all {
		if c := &all[i]; c.DockerName == engine && c.State != cluster.VolumePlanned {
			if c.Backing != cluster.NewBacking("", nil) {
				return false
			}
			local = true
		}
	}
	return local
}

// BackupEntry describes one backup. It is the JSON form of cluster.BackupEntry.
type BackupEntry struct {
	At           time.Time            `json:"at"`
	Size         int64                `json:"size"`
	Cluster      string               `json:"cluster"` // "" for this cluster
	Verification cluster.Verification `json:"verification"`
	KeepUntil    *time.Time           `json:"keep_until"` // null unless the backup is currently exempt from retention
	Reason       string               `json:"reason,omitempty"`
	Code         Code                 `json:"code,omitempty"`
	FormerName   string               `json:"former_name,omitempty"`
	// NeedsFormerName is true if x-jaco-restore must have FormerName in its field `volume` to select the backup.
	NeedsFormerName bool `json:"needs_former_name,omitempty"`
	// Target is set if the backup is in the volume's previous target.
	Target string `json:"target,omitempty"`
	// Restore is the compose file line that restores this backup. Only jaco status backups fills it
	// in.
	Restore string `json:"restore,omitempty"`
}

// RestoreVolume returns the value for the field `volume` of x-jaco-restore, or "" if the backup needs none.
func (e *BackupEntry) RestoreVolume() string {
	if e.NeedsFormerName {
		return e.FormerName
	}
	return ""
}

// BackupState summarizes the backups of a volume.
type BackupState string

// The backup states. If several apply, the first is reported.
const (
	BackupFailed   BackupState = "failed"   // the last run failed
	BackupOverdue  BackupState = "overdue"  // a backup that was due has not been made
	BackupUnproved BackupState = "unproved" // the last verification failed or could not run
	BackupQueued   BackupState = "queued"   // a backup is due, and waits for another backup to finish
	BackupWaits    BackupState = "waits"    // there is no backup yet, and none is overdue
	BackupOK       BackupState = "ok"
)

// backupOverdueDelay is how long after its scheduled time and jitter a missing backup counts as
// overdue.
const backupOverdueDelay = time.Hour

// backupStatuses describes every volume and host path with x-jaco-backup and each voter's state backups, ordered
// by deployment and volume.
func backupStatuses(in Input) []Backup {
	out := []Backup{}
	if in.View == nil {
		return out
	}
	view, records := in.View.InForce(in.Snapshot.DeploymentStatuses()), in.Snapshot.Backups()
	var queue []dueBackup
	witness := verified.NewWitness(in.Snapshot, in.View, in.Now)
	for name, a := range view.Deployments {
		for _, v := range a.Desired.BackedUp() {
			s, due := volumeBackupStatus(in, view, records, name, v, a.Desired.EngineVolume(v.Name))
			s.Lost, s.RestoreSteps = lostVolume(witness, name, v), witness.RestoreSteps(name, v)
			if v.HostPath != nil {
				s.HostPath = v.HostPath.Path
			}
			if problem := verified.PathBackupProblem(&view.Cluster, in.Snapshot.Format(), v); problem != "" {
				s.State, s.Reason = BackupFailed, problem
			} else if !due.IsZero() && !due.After(in.Now) {
				queue = append(queue, dueBackup{len(out), due})
			}
			out = append(out, s)
		}
	}
	markQueued(out, queue)
	if b := in.View.Cluster.Backup; b != nil && b.Cluster != nil {
		for node, votes := range in.Soft.Voters {
			if votes {
				out = append(out, stateBackupStatus(in, node, b.Cluster))
			}
		}
	}
	for i := range out {
		out[i].Code = backupCodes[out[i].State]
	}
	slices.SortFunc(out, func(a, b Backup) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(a.Volume, b.Volume))
	})
	return out
}

// volumeBackupStatus also returns when the volume's next scheduled backup is or was due, or zero.
func volumeBackupStatus(
	in Input, view *verified.View, records []cluster.Backup, deployment string, v *desired.Volume, engine string,
) (s Backup, due time.Time) {
	stored, _ := in.Snapshot.Backup(deployment, v.Name)
	record := stored
	if !record.Describes(engine) {
		record = cluster.Backup{}
	}
	source := record // the record that lists the backups
	if record.Saved.IsZero() {
		source = view.BackupsOf(records, cluster.DataName{Deployment: deployment, Volume: v.Name})
		inheritBackups(&record, source, in.Now)
	}
	if len(record.Listed()) == 0 && len(stored.Listed()) > 0 {
		// The volume had another Docker name, as before the undo of an imported volume's restore. A restore
		// can select those backups, but they do not count as backups of the present data.
		source, record.Target = stored, stored.Target
		record.SetEntries(stored.Listed(), in.Now)
	}
	record.Deployment, record.Volume, record.Node = deployment, v.Name, ""
	since := record.Saved
	if holder := cluster.BackupSource(in.Snapshot.VolumeCopies(engine), in.Snapshot.HostPaths(), deployment, v); holder != nil {
		record.Node, since = holder.Node, latestTime(since, holder.CreatedAt)
	}
	if next := v.Backup.Schedule.Next(since); record.Node != "" && record.Problem == "" && !since.IsZero() && !next.IsZero() && !v.Backup.Schedule.SkipMissed {
		due = next.Add(cluster.DataName{Deployment: deployment, Volume: v.Name}.Jitter(v.Backup.Jitter))
	}
	s = backupStatus(in, &record, v.Backup, since)
	for _, e := range source.Listed() {
		if view.RestoreVolumeField(deployment, v, &source, &e) == "" {
			continue
		}
		if i := slices.IndexFunc(s.Entries, func(o BackupEntry) bool { return o.At.Equal(e.At) && o.Cluster == e.Cluster }); i >= 0 {
			s.Entries[i].NeedsFormerName = true
		}
	}
	for _, earlier := range view.EarlierPathBackups(records, in.Snapshot.VolumeCopies(desired.BaseVolume(engine)), deployment, v) {
		s.addEarlier(in, &earlier, v.Backup)
	}
	return s, due
}

// addEarlier lists the backups of a record that the data had under another name.
func (s *Backup) addEarlier(in Input, record *cluster.Backup, plan *desired.VolumeBackup) {
	for _, e := range backupStatus(in, record, plan, time.Time{}).Entries {
		if !slices.ContainsFunc(s.Entries, func(o BackupEntry) bool { return o.At.Equal(e.At) && o.Cluster == e.Cluster }) {
			e.FormerName = cmp.Or(e.FormerName, cluster.DataName{Deployment: record.Deployment, Volume: record.Volume}.String())
			e.NeedsFormerName = true
			s.Entries = append(s.Entries, e)
		}
	}
	slices.SortStableFunc(s.Entries, func(a, b BackupEntry) int { return b.At.Compare(a.At) })
}

// dueBackup is an element of a list of Backup, whose next backup has been due since the given time.
type dueBackup struct {
	index int
	since time.Time
}

// markQueued finds the backups that wait for another backup. A node makes one backup at a time for each
// target, and starts with the backup that has been due the longest.
func markQueued(all []Backup, queue []dueBackup) {
	slices.SortFunc(queue, func(a, b dueBackup) int {
		x, y := &all[a.index], &all[b.index]
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(x.Deployment, y.Deployment), cmp.Compare(x.Volume, y.Volume))
	})
	first := map[[2]string]*Backup{}
	for _, due := range queue {
		b := &all[due.index]
		lane := [2]string{b.Node, b.Target}
		if ahead := first[lane]; ahead == nil {
			first[lane] = b
		} else if b.State == BackupOK || b.State == BackupWaits {
			b.State, b.Next = BackupQueued, optionalTime(due.since)
			b.Reason = fmt.Sprintf("waiting for the backup of %s/%s, because node %s makes one backup at a time to target %s",
				ahead.Deployment, ahead.Volume, b.Node, b.Target)
		}
	}
}

// inheritBackups fills in the backups from before a volume was renamed. It is used for a volume
// that has no backups under its new name yet.
func inheritBackups(b *cluster.Backup, former cluster.Backup, now time.Time) {
	entries := slices.Clone(former.Listed())
	for i := range entries {
		entries[i].FormerName = cmp.Or(entries[i].FormerName, cluster.DataName{Deployment: former.Deployment, Volume: former.Volume}.String())
	}
	b.Saved, b.Size, b.Added, b.Proved, b.Unproved, b.Warnings = former.Saved, former.Size, former.Added, former.Proved, former.Unproved, former.Warnings
	b.SetEntries(entries, now)
}

func stateBackupStatus(in Input, node string, plan *desired.VolumeBackup) Backup {
	record, _ := in.Snapshot.Backup(cluster.StateBackup, node)
	record.Deployment, record.Volume, record.Node = cluster.StateBackup, node, node
	return backupStatus(in, &record, plan, record.Saved)
}

// backupStatus builds the status for a backup record. A backup is overdue if it was scheduled after
// the time in the parameter since, and is late by more than the configured jitter plus
// backupOverdueDelay.
func backupStatus(in Input, record *cluster.Backup, plan *desired.VolumeBackup, since time.Time) Backup {
	s := Backup{
		Deployment: record.Deployment, Volume: record.Volume, Node: record.Node,
		Target: cmp.Or(plan.Target, record.Target), Schedule: plan.Schedule.String(), State: BackupOK,
		BeganAt: optionalTime(record.Began), EndedAt: optionalTime(record.Ended), SavedAt: optionalTime(record.Saved), Size: record.Size, Added: record.Added,
		ProvedAt: optionalTime(record.Proved), Kept: append([]time.Time{}, record.Kept...),
		Warnings: append([]cluster.BackupWarning{}, record.Warnings...), Entries: []BackupEntry{},
	}
	for _, e := range record.Listed() {
		entry := BackupEntry{At: e.At, Size: e.Size, Cluster: e.Cluster, Verification: e.Verification, Reason: e.Reason, FormerName: e.FormerName}
		entry.Code = codeIf(e.Reason, CodeBackupUnscheduled)
		if target, err := in.View.Cluster.BackupTarget(plan.Target); err == nil && target.Name != record.Target {
			entry.Target = record.Target
		}
		if e.KeepUntil.After(in.Now) {
			entry.KeepUntil = optionalTime(e.KeepUntil)
		}
		if e.Cluster == "" && e.At.Equal(record.Proved) {
			s.Verification = e.Verification
		}
		s.Entries = append(s.Entries, entry)
	}
	s.Next = optionalTime(plan.Schedule.Next(in.Now))
	due := plan.Schedule.Last(since, in.Now.Add(-plan.Jitter-backupOverdueDelay))
	target, err := in.View.Cluster.BackupTarget(plan.Target)
	if err == nil {
		s.Target = target.Name
	}
	switch {
	case err != nil:
		s.State, s.Reason = BackupFailed, err.Error()
	case record.Problem != "":
		s.State, s.Reason = BackupFailed, record.Problem
	case !due.IsZero() && !since.IsZero():
		s.State, s.Reason = BackupOverdue, "the backup scheduled for "+due.UTC().Format(time.RFC3339)+" has not been made"
		if s.Node == "" {
			s.Reason += ", because no node has the volume"
		}
	case record.Unproved != "":
		s.State, s.Reason = BackupUnproved, record.Unproved
	case record.Warning(cluster.BackupNotVerified) != nil:
		s.State, s.Reason = BackupUnproved, record.Warning(cluster.BackupNotVerified).Message
	case record.Saved.IsZero():
		s.State = BackupWaits
	}
	return s
}

func latestTime(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// OtherWarnings returns the warnings that State and Reason do not already report.
func (s *Backup) OtherWarnings() []cluster.BackupWarning {
	return slices.DeleteFunc(slices.Clone(s.Warnings), func(w cluster.BackupWarning) bool { return strings.HasPrefix(s.Reason, w.Message) })
}

// backupProblems holds the wording of each state that causes a warning.
var backupProblems = map[BackupState]string{
	BackupFailed:   "failed",
	BackupOverdue:  "is overdue",
	BackupUnproved: "could not be verified",
}

// backupWarnings returns the status warnings about backups, failures first.
func backupWarnings(in Input) causes {
	var out, others causes
	for _, s := range backupStatuses(in) {
		if problem, found := backupProblems[s.State]; found {
			last := "no backup exists yet"
			if s.SavedAt != nil {
				last = "newest backup: " + s.SavedAt.UTC().Format(time.RFC3339)
			}
			out.add(s.Code, fmt.Sprintf("backup of %s/%s %s (%s): %s", in.View.DisplayName(s.Deployment), s.Volume, problem, last, s.Reason))
		}
		for _, w := range s.OtherWarnings() {
			others.add(CodeBackupDoubtful, fmt.Sprintf("backup of %s/%s: %s", in.View.DisplayName(s.Deployment), s.Volume, w))
		}
	}
	records := in.Snapshot.Backups()
	for _, v := range in.Snapshot.Volumes() {
		if declared := in.View.DeclaredVolume(cluster.DataName{Deployment: v.Deployment, Volume: v.Name}); v.PinsService() && declared != nil &&
			declared.EngineName(v.Deployment) == v.DockerName && isFromFailedBackup(&v, records) {
			out.add(CodeBackupDoubtful, fmt.Sprintf("volume %s/%s was restored from the backup of %s, which failed verification: check the data, or restore another backup (see jaco status backups %[1]s)",
				v.Deployment, v.Name, v.AsOf.UTC().Format(time.RFC3339)))
		}
	}
	out = append(out, others...)
	const limit = 5
	if more := len(out) - limit; more > 0 {
		out.truncate(limit, fmt.Sprintf("%d more backup %s\nRun `jaco status backups` to list them.", more, cluster.OneOrMany(more, "warning", "warnings")))
	}
	return out
}
