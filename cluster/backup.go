package cluster

import (
	"fmt"
	"slices"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// StateBackup stands for the deployment in the name of a backup of the cluster's own state, with
// the name of the node in the place of the volume's: no deployment can be called that.
const StateBackup = signing.ClusterUnit

// maxKeptBackups bounds how many backups of a volume are remembered. The repository has them all.
const maxKeptBackups = 64

// Restoring begins the reason of a replica that waits for its data to be restored, which takes as
// long as it takes.
const Restoring = "restores "

// Backup is what is known of the backups of one volume, whichever node has it, or of what one
// node keeps of the cluster (StateBackup). The backups are in their repository: this is for
// status, and for the node that has the volume next.
type Backup struct {
	Deployment string
	Volume     string // as its file calls it
	Node       string // that made the last one
	Target     string // of cluster.yaml
	// Began and Ended are of the newest run, Problem is why it failed; "": it did not.
	Began, Ended time.Time
	Problem      string
	// Saved is when the newest backup was begun. Size is what it holds, in bytes, and Added how
	// much of that was new to its repository.
	Saved       time.Time
	Size, Added int64
	// Proved is the newest backup that was restored and found right, Unproved why a later one
	// was not.
	Proved   time.Time
	Unproved string
	// Kept are the backups that can be restored, the newest first.
	Kept []time.Time

	// The fields below are written from FormatLineage on.

	// Engine is the engine's name of the volume that was saved. Apply sets it.
	Engine string
	// Entries lists the backups in the repository, newest first.
	Entries []BackupEntry
	// Repository is the identity of the repository, and Place a fingerprint of its location.
	Repository, Place string

	CreateIndex uint64
	ModifyIndex uint64
}

// hasDetails reports whether the record uses fields that need FormatLineage.
func (b *Backup) hasDetails() bool {
	return b.Engine != "" || len(b.Entries) > 0 || b.Repository != "" || b.Place != ""
}

// KindReportBackup is the kind of ReportBackup.
const KindReportBackup CommandKind = "backup-reported"

// ReportBackup is what the node that has a volume says of its backups; it takes the place of what
// was known. Of the cluster's own state each node speaks for itself. Backup.Node and the indexes
// are set by Apply. ErrInvalid: a bad name, a run that ended before it began, or too many
// backups. ErrConflict: that node has no such volume.
type ReportBackup struct {
	Node   string
	Engine string // the volume's name on the node's engine
	Backup Backup
}

// Kind implements Command.
func (*ReportBackup) Kind() CommandKind { return KindReportBackup }

func backups() table[Backup] {
	return table[Backup]{name: "backup", key: func(b *Backup) string {
		if b.Deployment == "" {
			return ""
		}
		return b.Deployment + "/" + b.Volume
	}}
}

func (t *tx) reportBackup(c *ReportBackup) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := t.needFormat(FormatBackups); err != nil {
		return err
	}
	b := c.Backup
	if b.hasDetails() {
		if err := t.needFormat(FormatLineage); err != nil {
			return err
		}
	}
	if t.hasFormat(FormatLineage) {
		b.Engine = c.Engine
	}
	if err := checkKey(ServiceKey{b.Deployment, b.Volume}); err != nil {
		return fmt.Errorf("backup of a volume: %w", err)
	}
	if b.Began.IsZero() || b.Ended.Before(b.Began) || len(b.Kept) > maxKeptBackups || b.Size < 0 || b.Added < 0 {
		return fmt.Errorf("%w: backup of %s/%s: began %s, ended %s, %d kept", ErrInvalid, b.Deployment, b.Volume, b.Began, b.Ended, len(b.Kept))
	}
	if b.Deployment == StateBackup {
		if b.Volume != c.Node || nodes().get(t.Txn, c.Node) == nil {
			return fmt.Errorf("%w: node %s does not have what node %s keeps of the cluster", ErrConflict, c.Node, b.Volume)
		}
	} else if v := volumes().get(t.Txn, VolumeKey(c.Node, c.Engine)); v == nil || v.State != VolumeHeld || v.Deployment != "" && v.Deployment != b.Deployment {
		return fmt.Errorf("%w: node %s does not have the volume %s of %s", ErrConflict, c.Node, c.Engine, b.Deployment)
	}
	b.Node, b.CreateIndex, b.ModifyIndex = c.Node, t.index, t.index
	if old := backups().get(t.Txn, b.Deployment+"/"+b.Volume); old != nil {
		b.CreateIndex = old.CreateIndex
	}
	t.changed = true
	return backups().put(t.Txn, b)
}

// leaveBackups forgets how the backups of a node that is gone stood.
func (t *tx) leaveBackups(node string) error {
	return backups().drop(t.Txn, StateBackup+"/"+node)
}

// Backup returns what is known of the backups of a volume.
func (s *Snapshot) Backup(deployment, volume string) (Backup, bool) {
	return find(s, backups(), deployment+"/"+volume)
}

// Backups lists what is known of backups, by deployment and volume.
func (s *Snapshot) Backups() []Backup { return backups().list(s.tx, keyIndex) }

// Good is when the newest backup was begun that is not known to be wrong; zero: there is none.
func (b *Backup) Good() time.Time {
	if b.Unproved != "" {
		return b.Proved
	}
	return b.Saved
}

// Keep sets which backups there are, given the times of all.
func (b *Backup) Keep(all []time.Time) {
	b.Kept = slices.Clone(all)
	slices.SortFunc(b.Kept, func(x, y time.Time) int { return y.Compare(x) })
	b.Kept = b.Kept[:min(len(b.Kept), maxKeptBackups)]
}

// describe says for the audit log how a run ended.
func (c *ReportBackup) describe() string {
	b := &c.Backup
	name := b.Deployment + "/" + b.Volume
	switch {
	case b.Problem != "":
		return fmt.Sprintf("the backup of %s to %s failed: %s", name, b.Target, b.Problem)
	case b.Unproved != "":
		return fmt.Sprintf("the backup of %s to %s could not be restored: %s", name, b.Target, b.Unproved)
	case b.Proved.Equal(b.Saved):
		return fmt.Sprintf("%s was backed up to %s (%d bytes) and restored to prove it", name, b.Target, b.Size)
	}
	return fmt.Sprintf("%s was backed up to %s (%d bytes)", name, b.Target, b.Size)
}

func (w *encoder) backup(v Backup) *jacov1.Backup {
	return &jacov1.Backup{
		Deployment: w.text(v.Deployment), Volume: w.text(v.Volume), Node: v.Node, Target: w.text(v.Target), Began: w.time(v.Began), Ended: w.time(v.Ended),
		Problem: w.text(v.Problem), Saved: w.time(v.Saved), Size: v.Size, Added: v.Added, Proved: w.time(v.Proved), Unproved: w.text(v.Unproved),
		Kept: each(v.Kept, w.time), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
		Engine: w.text(v.Engine), Entries: each(v.Entries, w.backupEntry), Repository: w.text(v.Repository), Place: w.text(v.Place),
	}
}

func (r *decoder) backup(m *jacov1.Backup) Backup {
	return Backup{
		Deployment: m.GetDeployment(), Volume: m.GetVolume(), Node: m.GetNode(), Target: m.GetTarget(), Began: r.time(m.GetBegan()), Ended: r.time(m.GetEnded()),
		Problem: m.GetProblem(), Saved: r.time(m.GetSaved()), Size: m.GetSize(), Added: m.GetAdded(), Proved: r.time(m.GetProved()), Unproved: m.GetUnproved(),
		Kept: each(m.GetKept(), r.time), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		Engine: m.GetEngine(), Entries: each(m.GetEntries(), r.backupEntry), Repository: m.GetRepository(), Place: m.GetPlace(),
	}
}
