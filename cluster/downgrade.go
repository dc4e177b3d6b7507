package cluster

import (
	"time"
)

// Downgrade returns c in a form that every member can read. In an older format, it returns a copy
// without the fields that only add detail, such as reason codes. The texts then carry the same facts.
// Every proposal passes through Downgrade, except for the records that have a method ForFormat.
func (s *State) Downgrade(c Command) Command {
	format := s.Read().Format()
	if format < FormatRelease5 {
		c = withoutBackupEnvironments(c)
	}
	if format >= FormatRelease3 {
		return c
	}
	switch c := c.(type) {
	case *UpdateNode:
		return &UpdateNode{Node: c.Node.WithoutTypedFields(), Expect: c.Expect}
	case *RecordEvents:
		return &RecordEvents{Events: each(c.Events, Event.withoutTypedFields)}
	case *ReportBackup:
		return &ReportBackup{Node: c.Node, DockerName: c.DockerName, Backup: c.Backup.withoutDetails()}
	}
	return c
}

// withoutBackupEnvironments returns c, or a copy of a backup report without BackupEntry.Environment.
func withoutBackupEnvironments(c Command) Command {
	clearEnvironment := func(e BackupEntry) BackupEntry { e.Environment = ""; return e }
	switch c := c.(type) {
	case *ReportBackup:
		report := *c
		report.Backup.Entries = each(c.Backup.Entries, clearEnvironment)
		return &report
	case *ReportBackupList:
		report := *c
		report.Entries = each(c.Entries, clearEnvironment)
		return &report
	}
	return c
}

// ForFormat returns the record as a log of the given format stores it. The scheduler compares the
// result with the stored record, so that an idle cluster writes nothing.
func (s Service) ForFormat(format uint32) Service {
	if format < FormatRelease5 {
		s.ReasonCode = s.ReasonCode.WithoutDetail()
	}
	if format >= FormatRelease3 {
		return s
	}
	s.Reason, s.ReasonCode = legacyServiceReason(s.ReasonCode, s.Reason), ""
	if m := s.Rollout.SlotMove; m != (SlotMove{}) {
		s.Rollout.Reason, s.Rollout.SlotMove = legacySlotMove(m), SlotMove{}
	}
	return s
}

// ForFormat is like Service.ForFormat, for the agent. From FormatRelease3 on, a reason without a code
// gets ReplicaOther, so its text is never parsed.
func (p ReplicaReport) ForFormat(format uint32) ReplicaReport {
	if format < FormatRelease8 {
		p.Check = CheckState{}
	}
	if format < FormatRelease5 {
		p.ReasonCode = p.ReasonCode.WithoutDetail()
	}
	if format < FormatRelease3 {
		p.Reason, p.ReasonCode, p.StartPeriod = legacyReplicaReason(p.ReasonCode, p.Reason), "", 0
	} else if p.Reason != "" && p.ReasonCode == "" {
		p.ReasonCode = ReplicaOther
	}
	return p
}

// ForFormat is like Service.ForFormat.
func (d DeploymentStatus) ForFormat(format uint32) DeploymentStatus {
	if format < FormatRelease8 {
		d = d.WithoutDowngrade()
	}
	if format < FormatRelease5 {
		d.Releases, d.Hold.Awaits = d.Releases[:min(len(d.Releases), 1)], nil
	}
	if format < FormatRelease7 {
		if !d.Hold.Revision.IsZero() { // the hold replaces the rollback
			d.FailedReplica, d.PullCredentials = "", ""
		}
		d = d.withHoldAsRollback().withRollbackAsHold()
		d.RollbackHold = false
	}
	if format < FormatRelease6 {
		d.RollbackSignedAt = time.Time{}
	}
	if format < FormatRelease4 {
		d.Releases, d.FailedReplica = nil, ""
	}
	if format >= FormatRelease3 {
		return d
	}
	if d.PullCredentials = ""; d.FailedService != "" {
		d.Failure, d.FailedService = legacyFailure(d.FailedService, d.Failure), ""
	}
	return d
}
