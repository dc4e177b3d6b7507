package cluster

import (
	"encoding/binary"
	"fmt"
)

// When the state holds more than recentAudit audit entries, the oldest segmentEntries of them are
// moved into a segment. Every node does so at the same entry.
const (
	recentAudit    = 2048
	segmentEntries = 1024
)

// segmentMagic starts the bytes of a segment.
const segmentMagic = "JACO audit segment 1\n"

// seal moves the oldest audit entries into a segment if the state holds more than recentAudit
// entries. The parameter newest is the number of the newest entry.
func (t *applier) seal(newest uint64) error {
	if newest-lastSegment(t.tables, AuditSegment).Last <= recentAudit {
		return nil
	}
	var entries []AuditEntry
	auditEntries().walk(t.tables, func(e *AuditEntry) bool {
		entries = append(entries, *e)
		return len(entries) < segmentEntries
	}, allRecords())
	for _, e := range entries {
		if err := auditEntries().drop(t.tables, numberKey(e.Number)); err != nil {
			return err
		}
	}
	last := entries[len(entries)-1]
	return t.addSegment(Segment{First: entries[0].Number, Last: last.Number, Head: last.Hash}, encodeSegment(entries))
}

// encodeSegment returns the bytes of a segment: segmentMagic, then each entry prefixed with its
// length.
func encodeSegment(entries []AuditEntry) []byte {
	body := []byte(segmentMagic)
	for i := range entries {
		e := entries[i].Encode()
		body = binary.BigEndian.AppendUint64(body, uint64(len(e)))
		body = append(body, e...)
	}
	return body
}

// decodeSegment returns the entries in the body of an audit segment.
func decodeSegment(s Segment, body []byte) ([]AuditEntry, error) {
	r := &byteReader{data: body}
	if string(r.bytes(uint64(len(segmentMagic)))) != segmentMagic {
		return nil, fmt.Errorf("%w: audit segment %d: no header", ErrCorrupt, s.First)
	}
	var entries []AuditEntry
	for len(r.data) > 0 {
		e, err := DecodeAuditEntry(r.bytes(r.uint64()))
		if err != nil {
			return nil, fmt.Errorf("audit segment %d: %w", s.First, err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// checkAuditSegment checks that body holds the entries from First to Last as an unbroken chain that
// ends in Head.
func checkAuditSegment(s Segment, body []byte) error {
	entries, err := decodeSegment(s, body)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return fmt.Errorf("%w: audit segment %d is empty", ErrCorrupt, s.First)
	}
	return s.holds(entries, AuditHead{Number: s.First - 1, Hash: entries[0].Previous})
}

// holds checks that the entries form a hash chain. The chain must continue from the entry given in
// the parameter head, and end at the segment's last entry.
func (s Segment) holds(entries []AuditEntry, head AuditHead) error {
	for i := range entries {
		if err := entries[i].CheckFollows(head); err != nil {
			return fmt.Errorf("audit segment %d: %w", s.First, err)
		}
		head = AuditHead{Number: entries[i].Number, Hash: entries[i].Hash}
	}
	if head != (AuditHead{Number: s.Last, Hash: s.Head}) {
		return fmt.Errorf("%w: audit segment %d ends at entry %d, which does not match the recorded last entry %d", ErrCorrupt, s.First, head.Number, s.Last)
	}
	return nil
}
