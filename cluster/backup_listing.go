package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// BackupListing describes the last attempt to list the backups of a volume that no node holds. The
// record of such a volume may be out of date, for example after a recovery.
type BackupListing struct {
	At      time.Time // when the target was read; zero if no attempt has succeeded
	Problem string    // why the last attempt failed, or ""
	// Locked is the folder of a repository of the deployment that no known password opens, or "".
	// LockedAt is when that repository last changed. Of several, this is the newest.
	Locked   string
	LockedAt time.Time
	// Claim is the claim of the view under which the target was read. A later commit may give the volume
	// another name or target, under which it has other backups.
	Claim uint64
}

// The kinds of ReportBackupList and ReportBackupChoice.
const (
	KindReportBackupList   CommandKind = "backups-listed"
	KindReportBackupChoice CommandKind = "backup-chosen"
)

// ReportBackupList updates the backup record of a volume from a listing of its target. A voter sends
// it, or the node that is about to create the volume. If Listing.At is zero, only Listing.Problem is
// recorded.
//
// Apply returns ErrInvalid for a bad name or a list that is too long.
type ReportBackupList struct {
	Node       string
	Name       DataName
	DockerName string // the volume's name on the engine, according to the compose file
	Target     string
	Entries    []BackupEntry // limited as by Backup.SetEntries
	Listing    BackupListing
}

// Kind implements Command.
func (*ReportBackupList) Kind() CommandKind { return KindReportBackupList }

// Update returns a volume's backup record as the report changes it. The record may be zero.
func (c *ReportBackupList) Update(b Backup) Backup {
	if b.Deployment == "" || !b.Describes(c.DockerName) {
		b = Backup{Deployment: c.Name.Deployment, Volume: c.Name.Volume, DockerName: desired.BaseVolume(c.DockerName), CreateIndex: b.CreateIndex}
	}
	if c.Listing.At.IsZero() {
		b.Listing.Problem = c.Listing.Problem
		return b
	}
	b.Target, b.Listing, b.Saved, b.Proved, b.Size = c.Target, c.Listing, time.Time{}, time.Time{}, 0
	b.SetEntries(c.Entries, c.Listing.At)
	for _, e := range slices.Backward(b.Entries) {
		if e.Cluster == "" {
			b.Saved, b.Size = e.At, e.Size
		}
		if e.Cluster == "" && e.Verification.Passed() {
			b.Proved, b.Unproved = e.At, ""
		} else if e.Cluster == "" && e.Verification == VerificationFailed {
			b.Unproved = "the backup of " + e.At.UTC().Format(time.RFC3339) + " failed verification"
		}
	}
	return b
}

func (c *ReportBackupList) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := checkKey(ServiceKey{c.Name.Deployment, c.Name.Volume}); err != nil {
		return fmt.Errorf("backups of a volume: %w", err)
	}
	if len(c.Entries) > MaxKeptBackups+maxForeignBackups || c.Name.Deployment == StateBackup {
		return fmt.Errorf("%w: list of %d backups of %s", ErrInvalid, len(c.Entries), c.Name)
	}
	b := Backup{CreateIndex: t.index}
	if old := backups().get(t.tables, c.Name.String()); old != nil {
		b = *old
	}
	b = c.Update(b)
	b.ModifyIndex, t.changed = t.index, true
	return backups().put(t.tables, b)
}

func (c *ReportBackupList) describe(r *AuditRecord) string {
	r.Deployment, r.Node = c.Name.Deployment, c.Node
	if c.Listing.At.IsZero() {
		return fmt.Sprintf("the backups of %s at target %s could not be listed: %s", c.Name, c.Target, c.Listing.Problem)
	}
	text := fmt.Sprintf("target %s has %d %s of %s", c.Target, len(c.Entries), OneOrMany(len(c.Entries), "backup", "backups"), c.Name)
	if c.Listing.Locked != "" {
		text += "; no known password opens its repository " + c.Listing.Locked
	}
	return text
}

// ReportBackupChoice records the backup from which a node will fill a planned volume. The node sends
// it before it restores anything.
//
// Apply returns ErrConflict if the volume is not planned on that node.
type ReportBackupChoice struct {
	Node, DockerName string
	// Parent and AsOf identify the backup; see Lineage.
	Parent string
	AsOf   time.Time
}

// Kind implements Command.
func (*ReportBackupChoice) Kind() CommandKind { return KindReportBackupChoice }

func (c *ReportBackupChoice) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	old := volumes().get(t.tables, VolumeKey(c.Node, c.DockerName))
	if old == nil || old.State != VolumePlanned {
		return fmt.Errorf("%w: no restore of volume %s is planned on node %s", ErrConflict, c.DockerName, c.Node)
	}
	v := *old
	v.Origin, v.Parent, v.AsOf = OriginBackup, c.Parent, c.AsOf
	return t.putVolume(v)
}

func (c *ReportBackupChoice) describe(r *AuditRecord) string {
	r.Deployment, _, _ = strings.Cut(desired.VolumeFrom(c.DockerName), "/")
	r.Node = c.Node
	return fmt.Sprintf("node %s restores volume %s from the backup of %s made at %s", c.Node, c.DockerName, c.Parent, c.AsOf.UTC().Format(time.RFC3339))
}

func (w *encoder) backupListing(v BackupListing) *jacov1.BackupListing {
	if v == (BackupListing{}) {
		return nil
	}
	return &jacov1.BackupListing{At: w.time(v.At), Problem: w.text(v.Problem), Locked: w.text(v.Locked), LockedAt: w.time(v.LockedAt), Claim: v.Claim}
}

func (r *decoder) backupListing(m *jacov1.BackupListing) BackupListing {
	return BackupListing{At: r.time(m.GetAt()), Problem: m.GetProblem(), Locked: m.GetLocked(), LockedAt: r.time(m.GetLockedAt()), Claim: m.GetClaim()}
}

func (c *ReportBackupList) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportBackupList{ReportBackupList: &jacov1.ReportBackupList{
		Node: c.Node, Deployment: w.text(c.Name.Deployment), Volume: w.text(c.Name.Volume), Engine: w.text(c.DockerName), Target: w.text(c.Target),
		Entries: each(c.Entries, w.backupEntry), Listing: w.backupListing(c.Listing),
	}}
}

func (r *decoder) reportBackupList(m *jacov1.ReportBackupList) *ReportBackupList {
	return &ReportBackupList{
		Node: m.GetNode(), Name: DataName{m.GetDeployment(), m.GetVolume()}, DockerName: m.GetEngine(), Target: m.GetTarget(),
		Entries: each(m.GetEntries(), r.backupEntry), Listing: r.backupListing(m.GetListing()),
	}
}

func (c *ReportBackupChoice) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportBackupChoice{ReportBackupChoice: &jacov1.ReportBackupChoice{
		Node: c.Node, Engine: w.text(c.DockerName), Parent: w.text(c.Parent), AsOf: w.time(c.AsOf),
	}}
}

func (r *decoder) reportBackupChoice(m *jacov1.ReportBackupChoice) *ReportBackupChoice {
	return &ReportBackupChoice{Node: m.GetNode(), DockerName: m.GetEngine(), Parent: m.GetParent(), AsOf: r.time(m.GetAsOf())}
}
