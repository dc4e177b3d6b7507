package cluster

import (
	"fmt"
	"slices"
	"time"
)

// applier is the write transaction that applies one log entry. The field proposed is the timestamp that
// the proposer gave the entry. The field now is the applied time: that timestamp, raised if
// necessary so that it never decreases from one entry to the next.
type applier struct {
	txn      *tables
	objects  ObjectStore
	segments SegmentStore
	index    uint64

	proposed time.Time
	now      time.Time
	changed  bool // the entry changed something besides the audit log
}

// apply executes the entry's command. An error for which Stops is true is fatal. Any other error
// means that the command was refused. In both cases the caller must abort the transaction.
func (t *applier) apply(e Entry) error {
	if e.Time.IsZero() || e.Actor.Kind == "" || e.Actor.Name == "" {
		return fmt.Errorf("%w: an entry needs a time and an actor", ErrInvalid)
	}
	switch c := e.Command.(type) {
	case *InitCluster:
		return t.initCluster(c)
	case *UpdateNode:
		return t.updateNode(c)
	case *PutObjects:
		return t.putObjects(c)
	case *AdvanceRevision:
		return t.advanceRevision(c)
	case *RetireEvidence:
		return t.retireEvidence(c)
	case *RecordRefusal:
		return t.recordRefusal(c)
	case *SetSync:
		return t.setSync(c)
	case *ApplyPlan:
		return t.applyPlan(c)
	case *ReportReplicas:
		return t.reportReplicas(c)
	case *RecordEvents:
		return t.recordEvents(c)
	case *PutSealed:
		return t.putSealed(c)
	case *PutToken:
		return t.putToken(c)
	case *RevokeToken:
		return t.revokeToken(c)
	case *AdmitNode:
		return t.admitNode(c)
	case *RemoveNode:
		return t.removeNode(c)
	case *ReportMesh:
		return t.reportMesh(c)
	case *WriteCertificates:
		return t.writeCertificates(c)
	case *LockCertificates:
		return t.lockCertificates(c)
	case *SetFormat:
		return t.setFormat(c)
	case *ReportVolumes:
		return t.reportVolumes(c)
	case *MoveRepo:
		return t.moveRepo(c)
	case *RequestRun:
		return t.requestRun(c)
	case *ReportFencing:
		return t.reportFencing(c)
	case *ReportCopy:
		return t.reportCopy(c)
	case keyringCommand:
		return c.apply(t)
	}
	return t.applyBackupReport(e.Command)
}

// applyBackupReport executes a node's report about backups, and refuses any other command.
func (t *applier) applyBackupReport(command Command) error {
	switch c := command.(type) {
	case *ReportBackup:
		return t.reportBackup(c)
	case *ReportBackupList:
		return t.reportBackupList(c)
	case *ReportBackupChoice:
		return t.reportBackupChoice(c)
	case *ReportBackupResult:
		return t.reportBackupResult(c)
	}
	return fmt.Errorf("%w: %T", ErrUnknownCommand, command)
}

// recordEvents only validates the events. They change no table, and are stored only in the audit
// entry that tx.record writes.
func (t *applier) recordEvents(c *RecordEvents) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Events) == 0 {
		return fmt.Errorf("%w: no events", ErrInvalid)
	}
	for _, e := range c.Events {
		if e.Type == "" {
			return fmt.Errorf("%w: an event needs a type", ErrInvalid)
		}
	}
	if t.needFormat(FormatDelivery) == nil && slices.ContainsFunc(c.Events, func(e Event) bool { return e.Type == EventRecovered }) {
		return t.cancelActions()
	}
	if slices.ContainsFunc(c.Events, Event.hasTypedFields) {
		return t.needFormat(FormatTypedReasons)
	}
	return nil
}

// record appends the audit entry for an applied or refused command, and stores the entry's index
// and time as the last applied. If the state then holds too many audit entries, record moves the
// oldest into a segment.
func (t *applier) record(e Entry, received []byte, refusal error) error {
	p := readPosition(t.txn)
	if stripped := withoutBodies(e.Command); stripped != nil {
		var err error
		if received, err = Encode(Entry{Time: e.Time, Actor: e.Actor, Command: stripped}); err != nil {
			return fmt.Errorf("%w: audit entry: %w", ErrStorage, err)
		}
	}
	entry := AuditEntry{
		Number: p.Audit.Number + 1, Index: t.index, Time: t.now, Received: received, Previous: p.Audit.Hash,
	}
	if refusal != nil {
		entry.Outcome = t.outcome(refusal)
	}
	entry.Hash = entry.sum()
	if err := auditEntries().put(t.txn, entry); err != nil {
		return err
	}
	if err := t.seal(entry.Number); err != nil {
		return err
	}
	return positions().put(t.txn, position{
		Index: t.index, Time: t.now, Audit: AuditHead{Number: entry.Number, Hash: entry.Hash},
	})
}

// withoutBodies returns the form in which the audit log stores PutObjects and WriteCertificates.
// Their payloads are stored elsewhere, so digests replace the payloads. It returns nil for all
// other commands, which are logged unchanged.
func withoutBodies(c Command) Command {
	switch c := c.(type) {
	case *PutObjects:
		return c.digests()
	case *WriteCertificates:
		return c.digests()
	}
	return nil
}
