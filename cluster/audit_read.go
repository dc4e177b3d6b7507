package cluster

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"
)

// AuditFilter selects audit records. A zero field matches every record.
type AuditFilter struct {
	Since       time.Time // inclusive
	After       uint64    // only records with a greater number
	Before      uint64    // only records with a smaller number
	Type        string
	Hide        []string // types of records to omit
	Deployment  string
	Revision    string // a full hash or a prefix
	Actor       string
	NewestFirst bool
	Limit       int // maximum number of records; 0 means no limit
	// Last, if not 0, selects only that many of the newest matching records. It must not exceed
	// MaxAuditLast.
	Last int
}

// RoutineTypes lists the types of the records that describe the cluster's own bookkeeping. The lists for people hide
// them by default, and so show what people did and what went wrong.
func RoutineTypes() []string {
	return []string{
		string(KindPutObjects), string(KindApplyPlan), string(KindPutSealed), string(KindWriteCertificates), string(KindLockCertificates),
		string(KindReportReplicas), string(KindReportMesh), string(KindReportVolumes), string(KindReportCopy),
		string(KindReportFencing), string(KindReportBackupList), string(KindReportKeys),
		string(KindRetireEvidence), string(EventNotified),
	}
}

// MaxAuditLast limits AuditFilter.Last, because those records are held in memory.
const MaxAuditLast = 10_000

// AuditEntries iterates over the whole audit log. It yields an error and stops if a segment is
// missing or does not match its hash.
func (s *Snapshot) AuditEntries(newestFirst bool) iter.Seq2[AuditEntry, error] {
	return s.SearchAudit(AuditSearch{NewestFirst: newestFirst})
}

// segment reads the entries of a segment.
func (s *Snapshot) segment(segment Segment) ([]AuditEntry, error) {
	body, err := s.ReadSegment(segment)
	if err != nil {
		return nil, fmt.Errorf("read audit log: %w", err)
	}
	return decodeSegment(segment, body)
}

// AuditEntry returns the entry with the given number. The error wraps ErrNotFound if there is no
// such entry.
func (s *Snapshot) AuditEntry(number uint64) (AuditEntry, error) {
	if number > 0 {
		for e, err := range s.SearchAudit(AuditSearch{After: number - 1, Before: number + 1}) {
			return e, err
		}
	}
	return AuditEntry{}, fmt.Errorf("audit entry %d: %w", number, ErrNotFound)
}

// ChainMatch is the result of comparing two audit chains.
type ChainMatch int

// The values of ChainMatch.
const (
	ChainUnknown ChainMatch = iota
	ChainSame
	ChainDiffers
)

// CompareAudit compares the head of another node's audit chain with this chain. It reads no segment files, so
// the result is ChainUnknown unless this state has the entry in memory.
func (s *Snapshot) CompareAudit(head AuditHead) ChainMatch {
	switch own := auditEntries().get(s.tables, numberKey(head.Number)); {
	case own == nil:
		return ChainUnknown
	case own.Hash == head.Hash:
		return ChainSame
	}
	return ChainDiffers
}

// AuditPasses checks that the audit chain contains the entry that the parameter head identifies, by
// number and hash, and that all later entries chain from that entry. The error wraps:
//   - ErrNotFound if the log does not reach that number yet, or a segment has not been fetched yet;
//   - ErrOtherChain if the entry has another hash, or the chain breaks after it;
//   - ErrCorrupt if the local data is damaged.
func (s *Snapshot) AuditPasses(head AuditHead) error { return s.auditPassesUntil(head, math.MaxUint64) }

// auditPassesUntil is like AuditPasses, but does not read the segments that start after the entry
// with the number until.
func (s *Snapshot) auditPassesUntil(head AuditHead, until uint64) error {
	if at := s.AuditHead().Number; at < head.Number {
		return fmt.Errorf("audit entry %d is beyond the last entry, %d: %w", head.Number, at, ErrNotFound)
	}
	// The in-memory entries always form a chain that continues the last segment: Load checks this,
	// and Apply preserves it.
	if head == (AuditHead{}) {
		return nil
	}
	if e := auditEntries().get(s.tables, numberKey(head.Number)); e != nil {
		return e.checkHead(head)
	}
	var before AuditHead // last entry of the previous segment
	for segment, err := range s.SegmentsAfter(AuditSegment, max(head.Number, 1)-1) {
		if segment.First > until {
			break
		}
		if err == nil {
			err = s.segmentPasses(segment, before, head)
		}
		if err != nil {
			return err
		}
		before = AuditHead{Number: segment.Last, Hash: segment.Head}
	}
	return nil
}

// segmentPasses checks the hash chain of one segment for AuditPasses. If the segment covers the
// number of the entry head, that entry's hash must match. A later segment must continue from the
// parameter before, which is the last entry of the previous segment.
func (s *Snapshot) segmentPasses(segment Segment, before, head AuditHead) error {
	entries, err := s.segment(segment)
	if err != nil {
		return err
	}
	// The segment's bytes match the hash in the state, so a wrong count means that the state is
	// wrong, not that the disk is damaged.
	if want := segment.Last - segment.First + 1; uint64(len(entries)) != want {
		return fmt.Errorf("%w: audit segment %d has %d entries instead of %d", ErrOtherChain, segment.First, len(entries), want)
	}
	if segment.First <= head.Number {
		if err := entries[head.Number-segment.First].checkHead(head); err != nil {
			return err
		}
		before = AuditHead{Number: segment.First - 1, Hash: entries[0].Previous} // earlier segments are not checked
	}
	if err := segment.holds(entries, before); err != nil {
		return fmt.Errorf("%w: %w", ErrOtherChain, err)
	}
	return nil
}

// checkHead returns an error that wraps ErrOtherChain unless e has head's number and hash.
func (e *AuditEntry) checkHead(head AuditHead) error {
	if e.Number != head.Number || e.Hash != head.Hash {
		return fmt.Errorf("%w: audit entry %d has the hash %x, expected %x", ErrOtherChain, e.Number, e.Hash[:6], head.Hash[:6])
	}
	return nil
}

// Audit iterates over the human-readable audit records that match the filter.
func (s *Snapshot) Audit(filter AuditFilter) iter.Seq2[AuditRecord, error] {
	if filter.Last > 0 {
		return s.auditLast(filter)
	}
	entries := s.SearchAudit(AuditSearch{
		Type: filter.Type, Actor: filter.Actor, Deployment: filter.Deployment, Revision: filter.Revision,
		After: filter.After, Before: filter.Before, Since: filter.Since, NewestFirst: filter.NewestFirst,
	})
	return func(yield func(AuditRecord, error) bool) {
		left := filter.Limit
		for e, err := range entries {
			if err != nil {
				yield(AuditRecord{}, err)
				return
			}
			record, _ := Describe(e) // an undecodable entry is shown with the type "unknown"
			if !filter.match(record) || record.Time.Before(filter.Since) {
				continue
			}
			if !yield(record, nil) {
				return
			}
			if left--; left == 0 {
				return
			}
		}
	}
}

// auditLast implements Audit for a filter that sets Last.
func (s *Snapshot) auditLast(filter AuditFilter) iter.Seq2[AuditRecord, error] {
	return func(yield func(AuditRecord, error) bool) {
		if filter.Last > MaxAuditLast {
			yield(AuditRecord{}, fmt.Errorf("%w: the limit of %d audit records is above the maximum of %d", ErrInvalid, filter.Last, MaxAuditLast))
			return
		}
		backward := filter
		backward.NewestFirst, backward.Limit, backward.Last = true, filter.Last, 0
		var records []AuditRecord
		for record, err := range s.Audit(backward) {
			if err != nil {
				yield(AuditRecord{}, err)
				return
			}
			records = append(records, record)
		}
		if !filter.NewestFirst {
			slices.Reverse(records)
		}
		for i := range records {
			if !yield(records[i], nil) {
				return
			}
		}
	}
}

func (f AuditFilter) match(r AuditRecord) bool {
	return !slices.Contains(f.Hide, r.Type) &&
		(f.Type == "" || r.Type == f.Type || slices.Contains(r.Events, f.Type)) &&
		(f.Actor == "" || r.Actor == f.Actor || r.Signer == f.Actor) &&
		(f.Deployment == "" || slices.Contains(strings.Split(r.Deployment, listSeparator), f.Deployment)) &&
		(f.Revision == "" || slices.ContainsFunc(strings.Split(r.Revision, listSeparator), func(revision string) bool {
			return strings.HasPrefix(revision, f.Revision)
		}))
}

// EntryProof is an audit entry and the result of checking it against the hash chain.
type EntryProof struct {
	Record         AuditRecord
	Previous, Hash [32]byte
	Size           int       // size of the log entry as received, in bytes
	Head           AuditHead // current head of the chain
	// Checked is the last entry up to which the chain was checked. It is Head.Number, unless the
	// entry is more than maxProofEntries old.
	Checked uint64
	// Problem is set if the entry does not match its hash, or the chain from the entry to Checked
	// is broken.
	Problem error
}

// maxProofEntries limits how far ProveEntry follows the hash chain.
const maxProofEntries = 16 * segmentEntries

// ProveEntry checks an audit entry and the hash chain from that entry towards the head.
func ProveEntry(s *Snapshot, number uint64) (*EntryProof, error) {
	e, err := s.AuditEntry(number)
	if err != nil {
		return nil, err
	}
	record, _ := Describe(e) // an entry that this version cannot decode still gets a record
	p := &EntryProof{Record: record, Previous: e.Previous, Hash: e.Hash, Size: len(e.Received), Head: s.AuditHead()}
	if p.Checked = number + maxProofEntries; p.Checked >= s.LastSegment(AuditSegment).First {
		p.Checked = p.Head.Number
	}
	if e.Hash != e.sum() {
		p.Problem = fmt.Errorf("%w: entry %d does not match its hash", ErrCorrupt, number)
	} else {
		p.Problem = s.auditPassesUntil(AuditHead{Number: number, Hash: e.Hash}, p.Checked)
	}
	return p, nil
}
