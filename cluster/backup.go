package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// StateBackup is the deployment name under which backups of the cluster's own state are recorded.
// These backups use the node's name as their volume name. No real deployment can be named
// StateBackup.
const StateBackup = signing.ClusterUnit

// Backup is the backup record of one volume, or of one node's copy of the cluster's state
// (StateBackup). It is read by status, by failover, and by the next node that holds the volume.
type Backup struct {
	Deployment string
	Volume     string // the name in the compose file
	Node       string // the node that made the last backup
	Target     string // the name in cluster.yaml
	// Began and Ended are the start and end of the last backup run. Problem is why that run failed,
	// or "".
	Began, Ended time.Time
	Problem      string
	// Saved is when the newest backup started. Size is that backup's size in bytes. Added is the
	// number of bytes that the backup added to the repository.
	Saved       time.Time
	Size, Added int64
	// SaveSeconds is how long the newest backup took to save. It is 0 for the first backup in a target, and for a
	// backup with a configured schedule.
	SaveSeconds int64
	// Proved is the time of the newest verified backup. Unproved is why a later backup failed
	// verification, or "".
	Proved   time.Time
	Unproved string
	// Kept lists the times of this cluster's backups, newest first.
	Kept []time.Time

	// DockerName is the Docker name of the volume that was saved. Apply sets it.
	DockerName string
	// Entries lists the backups in the repository, newest first.
	Entries []BackupEntry
	// Repository identifies the backup target. Place is a fingerprint of the target's location.
	Repository, Place string
	// Warnings lists possible problems with the newest backup.
	Warnings []BackupWarning

	// Folder is the location of the newest backup's repository in the target, or "" for the shared
	// repository.
	Folder string

	// Listing is set if a node has read the target since the last backup.
	Listing BackupListing

	CreateIndex uint64
	ModifyIndex uint64
}

// KindReportBackup is the kind of ReportBackup.
const KindReportBackup CommandKind = "backup-reported"

// ReportBackup replaces the backup record of a volume. Only the node with the volume's live copy
// may send it. For the cluster's own state, each node reports its own record. Apply sets
// Backup.Node, Backup.DockerName and the indexes.
//
// Apply returns ErrInvalid for a bad name, a run that ended before it began, or a list that is too
// long. It returns ErrConflict if the node does not have the volume.
type ReportBackup struct {
	Node       string
	DockerName string // the volume's name on the node's engine
	Backup     Backup
}

// Kind implements Command.
func (*ReportBackup) Kind() CommandKind { return KindReportBackup }

func backups() table[Backup] {
	return table[Backup]{
		in: func(t *tables) *rows { return &t.backups },
		key: func(b *Backup) string {
			if b.Deployment == "" {
				return ""
			}
			return b.Deployment + "/" + b.Volume
		},
	}
}

func (c *ReportBackup) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	b := c.Backup
	if t.rules().hasLineage {
		b.DockerName = c.DockerName
	}
	if err := checkKey(ServiceKey{b.Deployment, b.Volume}); err != nil {
		return fmt.Errorf("backup of a volume: %w", err)
	}
	if b.Began.IsZero() || b.Ended.Before(b.Began) || len(b.Kept) > MaxKeptBackups || b.Size < 0 || b.Added < 0 {
		return fmt.Errorf("%w: backup of %s/%s: began %s, ended %s, %d kept", ErrInvalid, b.Deployment, b.Volume, b.Began, b.Ended, len(b.Kept))
	}
	if len(b.Entries) > MaxKeptBackups+maxForeignBackups || len(b.Warnings) > maxBackupWarnings {
		return fmt.Errorf("%w: backup of %s/%s: %d entries, %d warnings", ErrInvalid, b.Deployment, b.Volume, len(b.Entries), len(b.Warnings))
	}
	if b.Deployment == StateBackup {
		if b.Volume != c.Node || nodes().get(t.tables, c.Node) == nil {
			return fmt.Errorf("%w: node %s does not have what node %s keeps of the cluster", ErrConflict, c.Node, b.Volume)
		}
	} else if t.rules().hasLineage {
		if err := t.checkBackupOwner(c.Node, c.DockerName, DataName{b.Deployment, b.Volume}); err != nil {
			return err
		}
	} else if v := volumes().get(t.tables, VolumeKey(c.Node, c.DockerName)); v == nil || v.State != VolumePresent ||
		v.Deployment != "" && v.Deployment != b.Deployment {
		return fmt.Errorf("%w: node %s does not have the volume %s of %s", ErrConflict, c.Node, c.DockerName, b.Deployment)
	}
	b.Node, b.CreateIndex, b.ModifyIndex = c.Node, t.index, t.index
	if old := backups().get(t.tables, b.Deployment+"/"+b.Volume); old != nil {
		b.CreateIndex = old.CreateIndex
	}
	t.changed = true
	return backups().put(t.tables, b)
}

// dropNodeBackups deletes the state backup record of a removed node.
func (t *applier) dropNodeBackups(node string) error {
	return backups().drop(t.tables, StateBackup+"/"+node)
}

// Backup returns the backup record of a volume.
func (s *Snapshot) Backup(deployment, volume string) (Backup, bool) {
	return find(s, backups(), deployment+"/"+volume)
}

// Backups lists the backup records by deployment and volume.
func (s *Snapshot) Backups() []Backup { return backups().list(s.tables, allRecords()) }

// describe returns the audit message for a run.
func (c *ReportBackup) describe(r *AuditRecord) string {
	r.Deployment, r.Node = c.Backup.Deployment, c.Node
	b := &c.Backup
	name := b.Deployment + "/" + b.Volume
	switch {
	case b.Problem != "":
		return fmt.Sprintf("the backup of %s to %s failed: %s", name, b.Target, b.Problem)
	case b.Unproved != "":
		return fmt.Sprintf("the backup of %s to %s failed its test restore: %s", name, b.Target, b.Unproved)
	case b.Proved.Equal(b.Saved):
		return fmt.Sprintf("%s was backed up to %s (%d bytes) and passed a test restore", name, b.Target, b.Size)
	}
	return fmt.Sprintf("%s was backed up to %s (%d bytes)", name, b.Target, b.Size)
}

// firstBackupDelay is the age of a new volume at its first default backup, which shows that the target works.
const firstBackupDelay = 5 * time.Minute

// FirstDefaultAt returns when the first backup with the default schedule is due, or zero if that backup has been
// made. The backups before updates do not count, because they are not verified. See ScheduledAfter for since.
func (b *Backup) FirstDefaultAt(plan *desired.VolumeBackup, since time.Time) time.Time {
	hasFirst := slices.ContainsFunc(b.Listed(), func(e BackupEntry) bool { return e.Reason != BeforeUpdate })
	if !plan.DefaultSchedule || hasFirst || since.IsZero() {
		return time.Time{}
	}
	return since.Add(firstBackupDelay)
}

// slowBackupFactor is the inverse of the share of time that the backups of a volume may take with the default schedule.
const slowBackupFactor = 10

// ScheduledAfter returns the time after which a volume's schedule selects its next backup. The parameter since is
// the time of the last backup. With the default schedule, a slow backup postpones the next one.
func (b *Backup) ScheduledAfter(plan *desired.VolumeBackup, since time.Time) time.Time {
	if !plan.DefaultSchedule || !since.Equal(b.Saved) {
		return since
	}
	interval := time.Duration(b.SaveSeconds) * time.Second * slowBackupFactor
	return since.Add(max(0, interval-DataName{b.Deployment, b.Volume}.Jitter(plan.Jitter)))
}

func (w *encoder) backup(v Backup) *jacov1.Backup {
	return &jacov1.Backup{
		Deployment: w.text(v.Deployment), Volume: w.text(v.Volume), Node: v.Node, Target: w.text(v.Target), Began: w.time(v.Began), Ended: w.time(v.Ended),
		Problem: w.text(v.Problem), Saved: w.time(v.Saved), Size: v.Size, Added: v.Added, Proved: w.time(v.Proved), Unproved: w.text(v.Unproved),
		Kept: each(v.Kept, w.time), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
		Engine: w.text(v.DockerName), Entries: each(v.Entries, w.backupEntry), Repository: w.text(v.Repository), Place: w.text(v.Place),
		Warnings: each(v.Warnings, w.backupWarning), Folder: w.text(v.Folder), Listing: w.backupListing(v.Listing),
		SaveSeconds: v.SaveSeconds,
	}
}

func (r *decoder) backup(m *jacov1.Backup) Backup {
	return Backup{
		Deployment: m.GetDeployment(), Volume: m.GetVolume(), Node: m.GetNode(), Target: m.GetTarget(), Began: r.time(m.GetBegan()), Ended: r.time(m.GetEnded()),
		Problem: m.GetProblem(), Saved: r.time(m.GetSaved()), Size: m.GetSize(), Added: m.GetAdded(), Proved: r.time(m.GetProved()), Unproved: m.GetUnproved(),
		Kept: each(m.GetKept(), r.time), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		DockerName: m.GetEngine(), Entries: each(m.GetEntries(), r.backupEntry), Repository: m.GetRepository(), Place: m.GetPlace(),
		Warnings: each(m.GetWarnings(), r.backupWarning), Folder: m.GetFolder(), Listing: r.backupListing(m.GetListing()),
		SaveSeconds: m.GetSaveSeconds(),
	}
}

// checkBackupOwner checks that a node which reports a backup holds the volume's live copy (the copy
// that services use), or the host path, or reports its own copy. The error wraps ErrConflict.
//
// The state machine cannot read compose files, so it cannot always map a name to a volume. Two
// other checks cover that gap: the leader, which has the files, calls HoldsVolume before proposing,
// and readers call Backup.Describes.
func (t *applier) checkBackupOwner(node, engine string, name DataName) error {
	isOwnCopy := t.rules().backsUpCopies && desired.IsCopyOn(name.Volume, node)
	if isOwnCopy || t.holdsPathOf(node, engine, name) {
		return nil
	}
	live := t.liveCopy(engine)
	if live == nil || live.Node != node {
		return fmt.Errorf("%w: node %s does not have the live copy of volume %s", ErrConflict, node, engine)
	}
	if !t.isVolumeOf(live, name) {
		return fmt.Errorf("%w: volume %s on node %s is not the volume %s", ErrConflict, engine, node, name)
	}
	return nil
}

func (t *applier) liveCopy(engine string) *Volume {
	return LiveCopy(volumes().list(t.tables, indexed("engine", engine)), engine)
}

// isVolumeOf reports whether v can be the volume with the given deployment and compose name. Any
// node can report a volume with any labels, so labels are trusted only for a volume that the
// scheduler has used.
func (t *applier) isVolumeOf(v *Volume, name DataName) bool {
	old := backups().get(t.tables, name.String())
	switch {
	case v.DockerName == desired.BaseVolume(v.DockerName) && desired.VolumeFrom(v.DockerName) == name.String(),
		old != nil && old.DockerName == v.DockerName,
		v.Origin != OriginFound && v.Origin != "" && (DataName{v.Deployment, v.Name}) == name:
		return true
	case slices.ContainsFunc(replicas().list(t.tables, indexed("node", v.Node)), func(r Replica) bool { return r.Deployment == name.Deployment }):
		// For a renamed or external volume, the only evidence of ownership is that the deployment
		// has a replica on the volume's node.
		return true
	case v.Deployment != "" && v.Deployment != name.Deployment, old != nil && old.DockerName != "" && t.liveCopy(old.DockerName) != nil:
		return false
	}
	return !slices.ContainsFunc(volumes().list(t.tables, allRecords()), func(other Volume) bool {
		return other.Node != v.Node && other.DockerName != v.DockerName && other.PinsService() && (DataName{other.Deployment, other.Name}) == name
	})
}
