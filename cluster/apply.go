package cluster

import (
	"fmt"
	"time"
)

// applier is the write transaction that applies one log entry. The field proposed is the timestamp that
// the proposer gave the entry. The field now is the applied time: that timestamp, raised if
// necessary so that it never decreases from one entry to the next.
type applier struct {
	tables   *tables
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
	return e.Command.apply(t)
}

// record appends the audit entry for an applied or refused command, and stores the entry's index
// and time as the last applied. If the state then holds too many audit entries, record moves the
// oldest into a segment.
func (t *applier) record(e Entry, received []byte, refusal error) error {
	p := readPosition(t.tables)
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
	if err := auditEntries().put(t.tables, entry); err != nil {
		return err
	}
	if err := t.seal(entry.Number); err != nil {
		return err
	}
	return positions().put(t.tables, position{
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

// clockTime returns t.now, unless a clock that was ahead has stopped the log's time. Use it for a time that is displayed or
// compared with a clock, and that orders no records.
func (t *applier) clockTime() time.Time {
	if !t.rules().keepsClockTimes {
		return t.now
	}
	return displayTime(t.now, t.proposed)
}
