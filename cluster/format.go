package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// The log formats, which version the raft log's entries and the stored records. A format is used
// only once every member can read it; see SetFormat. Never renumber them.
const (
	// FormatFirst is the format of the first release, and of any log without a SetFormat.
	FormatFirst uint32 = 1
	// FormatVolumes adds SetFormat itself, ReportVolumes and ApplyPlan.Volumes.
	FormatVolumes uint32 = 2
	// FormatMoves adds MoveRepo.
	FormatMoves uint32 = 3
	// FormatRollback adds the rollback fields of DeploymentStatus.
	FormatRollback uint32 = 4
	// FormatJobs adds RequestRun, and the fields of Replica and Service for jobs with triggers.
	FormatJobs uint32 = 5
	// FormatBackups adds ReportBackup.
	FormatBackups uint32 = 6
	// FormatCopies adds ReportCopy, and the fields of Volume and VolumeReport that describe copies.
	FormatCopies uint32 = 7
	// FormatFailover adds ReportFencing, and the fields of Volume and VolumeReport for fencing and
	// for restores from backups.
	FormatFailover uint32 = 8
	// FormatLineage adds the lineage of volumes, the details of each backup, and backups on demand.
	FormatLineage uint32 = 9
	// FormatRevocation adds named and revocable tokens, and the rotation of the cluster's keys.
	FormatRevocation uint32 = 10
	// FormatTypedReasons adds typed fields for the facts that earlier formats store only in
	// sentences. legacy_text.go has those sentences.
	FormatTypedReasons uint32 = 11
	// FormatServing adds the facts that show whether replicas serve their clients, such as restart
	// counts and the state of routed ports.
	FormatServing uint32 = 12
	// FormatDelivery adds environments, size proofs, and the requests to restart a service, retry a
	// revision or run a one-off command.
	FormatDelivery uint32 = 13
	// FormatLogins is the first format whose readers all enforce `auth` on routes. Once it is in force,
	// an older version can neither join nor open a member's data.
	FormatLogins = FormatDelivery
	// FormatChanges verifies claims under signing.RulesChanges. It adds ReportBackupList and
	// ReportBackupChoice, and the records of host paths.
	// It also limits the stored request tags per signer, and cancels run and backup tags in a recovery.
	FormatChanges uint32 = 14
	// FormatNewest is the newest format that this version can read.
	FormatNewest = FormatChanges
)

// KindSetFormat is the kind of SetFormat.
const KindSetFormat CommandKind = "format-raised"

// SetFormat raises the log format. A format that is not above the current format changes nothing. A
// node that does not know the format stops applying entries. The command itself belongs to
// FormatVolumes.
type SetFormat struct {
	Format uint32
}

// Kind implements Command.
func (*SetFormat) Kind() CommandKind { return KindSetFormat }

func (t *applier) setFormat(c *SetFormat) error {
	if err := t.initialized(); err != nil {
		return err
	}
	m := *metas().get(t.txn, single)
	if c.Format <= m.format() {
		return nil
	}
	if m.format() < FormatDelivery && c.Format >= FormatDelivery {
		m.ActionsFrom = t.proposed
	}
	m.Format, m.ModifyIndex = c.Format, t.index
	t.changed = true
	return metas().put(t.txn, m)
}

// needFormat returns an error that wraps ErrConflict if the cluster's log format is older than the
// given format.
func (t *applier) needFormat(want uint32) error {
	if m := metas().get(t.txn, single); m == nil || m.format() < want {
		return fmt.Errorf("%w: it needs format %d of the log, which is not in force", ErrConflict, want)
	}
	return nil
}

// hasLineage reports whether the cluster's log format is FormatLineage or newer.
func (t *applier) hasLineage() bool { return t.needFormat(FormatLineage) == nil }

// format returns the cluster's current log format.
func (m *Meta) format() uint32 { return max(m.Format, FormatFirst) }

// Format returns the cluster's current log format, or FormatFirst if the cluster is not
// initialized.
func (s *Snapshot) Format() uint32 {
	if m, ok := find(s, metas(), single); ok {
		return m.format()
	}
	return FormatFirst
}

// FormatOf returns the lowest format in which c can be read. TestFormatOfEveryField checks it against
// the table in testdata/log_fields.txt.
func FormatOf(c Command) uint32 {
	switch c := c.(type) {
	case keyringCommand:
		return FormatRevocation
	case *UpdateNode:
		return c.Node.format()
	case *AdmitNode:
		return c.Node.format()
	case *InitCluster:
		return c.format()
	case *PutObjects:
		return c.format()
	case *SetSync:
		return c.format()
	case *objectDigests:
		return c.format()
	case *RecordEvents:
		if slices.ContainsFunc(c.Events, Event.hasTypedFields) {
			return FormatTypedReasons
		}
	case *RevokeToken:
		return FormatRevocation
	case *PutToken:
		if c.Token.CheckpointHash != [32]byte{} {
			return FormatDelivery
		}
		if c.Token.hasDetails() {
			return FormatRevocation
		}
	case *AdvanceRevision:
		if c.Claim.Rules != 0 {
			return FormatRevocation
		}
	case *ReportFencing:
		return FormatFailover
	case *ReportCopy:
		return FormatCopies
	case *ReportBackup:
		return c.format()
	case *ReportBackupList, *ReportBackupChoice:
		return FormatChanges
	case *ReportBackupResult:
		return FormatLineage
	case *RequestRun:
		if c.Request.hasActionDetails() {
			return FormatDelivery
		}
		if len(c.Request.Volumes) > 0 {
			return FormatLineage
		}
		return FormatJobs
	case *RetireEvidence:
		return FormatDelivery
	case *MoveRepo:
		return FormatMoves
	case *SetFormat:
		return FormatVolumes
	case *ReportVolumes:
		return c.format()
	case *ReportReplicas:
		if c.hasPorts() || c.hasStartPeriods() {
			return FormatServing
		}
		if c.hasTypedReasons() {
			return FormatTypedReasons
		}
	case *ApplyPlan:
		return c.format()
	}
	return FormatFirst
}

// format returns the lowest format that can store c.
func (c *ReportBackup) format() uint32 {
	switch {
	case c.Backup.Listing != BackupListing{} || slices.ContainsFunc(c.Backup.Entries, func(e BackupEntry) bool { return e.DockerName != "" }):
		return FormatChanges
	case c.Backup.Folder != "":
		return FormatRevocation
	case c.Backup.hasDetails():
		return FormatLineage
	}
	return FormatBackups
}

// format returns the lowest format that can store c.
func (c *ReportVolumes) format() uint32 {
	switch {
	case len(c.Paths) > 0:
		return FormatChanges
	case slices.ContainsFunc(c.Volumes, func(v VolumeReport) bool { return v.Parent != "" || !v.AsOf.IsZero() }):
		return FormatLineage
	case slices.ContainsFunc(c.Volumes, func(v VolumeReport) bool { return !v.Restored.IsZero() }):
		return FormatFailover
	case slices.ContainsFunc(c.Volumes, func(v VolumeReport) bool { return v.Partial || v.Generation > 0 }):
		return FormatCopies
	}
	return FormatVolumes
}

// format returns the lowest format that can store c.
func (c *ApplyPlan) format() uint32 {
	switch {
	case len(c.HostPaths) > 0, slices.ContainsFunc(c.Expect, func(e Expectation) bool { return e.Kind == ExpectHostPath }):
		return FormatChanges
	case c.hasActions():
		return FormatDelivery
	case c.hasPorts(), c.hasStartPeriods(), c.hasCrashCounts(), c.hasPullCredentials(), slices.ContainsFunc(c.Services, Service.hasServingFields):
		return FormatServing
	case c.hasTypedReasons():
		return FormatTypedReasons
	case c.hasRollbackData(), slices.ContainsFunc(c.Volumes, func(v Volume) bool { return v.Lineage != Lineage{} }):
		return FormatLineage
	case slices.ContainsFunc(c.Volumes, func(v Volume) bool { return v.Fenced || !v.Restored.IsZero() }):
		return FormatFailover
	case slices.ContainsFunc(c.Volumes, func(v Volume) bool { return v.IsCopy() || v.VolumeCopy != (VolumeCopy{}) }):
		return FormatCopies
	case c.hasSchedules():
		return FormatJobs
	case slices.ContainsFunc(c.Deployments, func(d DeploymentStatus) bool { return !d.RolledBack.IsZero() || d.Failure != "" }):
		return FormatRollback
	case len(c.Volumes) > 0, slices.ContainsFunc(c.Expect, func(e Expectation) bool { return e.Kind == ExpectVolume }):
		return FormatVolumes
	}
	return FormatFirst
}

// format returns the lowest format that can store c.
func (c *InitCluster) format() uint32 {
	switch {
	case c.Meta.Recovered:
		return FormatChanges
	case !c.Meta.ActionsFrom.IsZero():
		return FormatDelivery
	case len(c.Meta.Environments) > 0:
		return FormatDelivery
	case !c.Meta.Keys.isEmpty():
		return max(c.Node.format(), FormatRevocation)
	case c.Meta.Format != 0:
		return max(c.Node.format(), FormatVolumes)
	}
	return c.Node.format()
}

// format returns the lowest format that can store n.
func (n *Node) format() uint32 {
	switch {
	case n.hasTypedFields():
		return FormatTypedReasons
	case n.Rotation != NodeRotation{}:
		return FormatRevocation
	}
	return FormatFirst
}

// Permits returns an error that wraps ErrFormat if a member might be unable to read c. Such a
// command must not be proposed. SetFormat is always permitted, because the leader checks it against
// the heartbeats of all members. So is the first InitCluster with environments, which precedes
// SetFormat while the proposer is the only member.
func (s *State) Permits(c Command) error {
	if _, raises := c.(*SetFormat); raises {
		return nil
	}
	if first, is := c.(*InitCluster); is && len(first.Meta.Environments) > 0 && s.Read().Meta() == nil {
		return nil
	}
	if want, have := FormatOf(c), s.Read().Format(); want > have {
		return fmt.Errorf("%s: %w: the command needs log format %d, but the cluster uses format %d", c.Kind(), ErrFormat, want, have)
	}
	return nil
}

// recordPrefix is the size of a snapshot record's header: its kind and length.
const recordPrefix = 1 + 4

// maxSetFormat is an upper bound on the size of an encoded SetFormat entry.
const maxSetFormat = 1024

// RaisesFormat returns the format of an encoded SetFormat entry, or 0 for any other entry.
func RaisesFormat(data []byte) uint32 {
	if len(data) > maxSetFormat {
		return 0
	}
	m := &jacov1.Entry{}
	if proto.Unmarshal(data, m) != nil {
		return 0
	}
	return m.GetSetFormat().GetFormat()
}

// SnapshotFormat returns the log format of a snapshot, given its first bytes. known is false if
// more bytes are needed. Data that is not a snapshot is reported as FormatFirst, and fails later
// when it is loaded.
func SnapshotFormat(head []byte) (format uint32, known bool) {
	rest := head
	if n := min(len(rest), len(snapshotMagic)); string(rest[:n]) != snapshotMagic[:n] {
		return FormatFirst, true
	} else if n < len(snapshotMagic) {
		return 0, false
	}
	rest = rest[len(snapshotMagic):]
	for {
		if len(rest) < recordPrefix {
			return 0, false
		}
		kind, size := recordKind(rest[0]), int(binary.BigEndian.Uint32(rest[1:]))
		switch {
		case kind > recordMeta || size > MaxRecord:
			return FormatFirst, true
		case len(rest) < recordPrefix+size:
			return 0, false
		}
		if kind == recordMeta {
			m := &jacov1.Meta{}
			if proto.Unmarshal(rest[recordPrefix:recordPrefix+size], m) != nil {
				return FormatFirst, true
			}
			return max(m.GetFormat(), FormatFirst), true
		}
		rest = rest[recordPrefix+size:]
	}
}
