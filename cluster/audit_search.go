package cluster

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// AuditSearch narrows a read of the audit log. A zero field matches every entry.
type AuditSearch struct {
	// Type, Actor, Deployment and Revision are as in AuditFilter.
	Type, Actor, Deployment, Revision string
	// Replica is the ID of a replica that a plan creates or a node reports. Container is a prefix of
	// a reported container ID.
	Replica, Container string
	// Or lists alternatives to the fields above. Their other fields are ignored.
	Or []AuditSearch

	After, Before uint64    // exclusive bounds on the entry's number
	Since         time.Time // inclusive
	NewestFirst   bool
}

// SearchAudit iterates over the entries within the search's bounds. It skips the segments in which
// no entry can match the other fields, so the caller must still check each entry. It yields an
// error and stops if a segment that it needs is missing or damaged.
func (s *Snapshot) SearchAudit(q AuditSearch) iter.Seq2[AuditEntry, error] {
	return func(yield func(AuditEntry, error) bool) {
		sealed := s.LastSegment(AuditSegment).Last
		found := q.plan(s, sealed).segments(s)
		if q.NewestFirst {
			_ = s.yieldRecent(&q, sealed, yield) && s.yieldSealed(&q, found, yield)
		} else {
			_ = s.yieldSealed(&q, reversed(found), yield) && s.yieldRecent(&q, sealed, yield)
		}
	}
}

// covers reports whether an entry is within the search's bounds.
func (q *AuditSearch) covers(e *AuditEntry) bool {
	return e.Number > q.After && (q.Before == 0 || e.Number < q.Before) && (q.Since.IsZero() || !e.Time.Before(q.Since))
}

// yieldRecent yields the entries in the state, which follow the entry with the number sealed. It
// returns false if the iteration must stop.
func (s *Snapshot) yieldRecent(q *AuditSearch, sealed uint64, yield func(AuditEntry, error) bool) bool {
	after, last := max(sealed, q.After), s.AuditHead().Number
	for i := uint64(0); after < last && i < last-after; i++ {
		number := after + 1 + i
		if q.NewestFirst {
			number = last - i
		}
		if e := auditEntries().get(s.tables, numberKey(number)); e != nil && q.covers(e) && !yield(*e, nil) {
			return false
		}
	}
	return true
}

// yieldSealed yields the entries of the given segments. It returns false if the iteration must stop.
func (s *Snapshot) yieldSealed(q *AuditSearch, found iter.Seq2[Segment, error], yield func(AuditEntry, error) bool) bool {
	for segment, err := range found {
		var entries []AuditEntry
		if err == nil {
			entries, err = s.segment(segment)
		}
		if err != nil {
			yield(AuditEntry{}, err)
			return false
		}
		if q.NewestFirst {
			slices.Reverse(entries)
		}
		for i := range entries {
			if q.covers(&entries[i]) && !yield(entries[i], nil) {
				return false
			}
		}
	}
	return true
}

// reversed yields the segments in reverse order, or only the error if there is one.
func reversed(segments iter.Seq2[Segment, error]) iter.Seq2[Segment, error] {
	return func(yield func(Segment, error) bool) {
		var all []Segment
		for segment, err := range segments {
			if err != nil {
				yield(Segment{}, err)
				return
			}
			all = append(all, segment)
		}
		for _, segment := range slices.Backward(all) {
			if !yield(segment, nil) {
				return
			}
		}
	}
}

// segmentSearch selects audit segments by their numbers and summaries.
type segmentSearch struct {
	after, before uint64
	since         time.Time
	// matches reports whether the segments that a summary describes may be wanted. It is nil if
	// all segments are.
	matches func(m *summary, catalog bool) bool
}

// plan returns the search for the segments that q needs.
func (q *AuditSearch) plan(s *Snapshot, sealed uint64) segmentSearch {
	search := segmentSearch{after: q.After, before: q.Before, since: q.Since}
	if oldest := auditEntries().get(s.tables, numberKey(sealed+1)); oldest != nil && oldest.Time.Before(q.Since) {
		search.after = sealed
	}
	alternatives := [][]string{q.terms()}
	for i := range q.Or {
		alternatives = append(alternatives, q.Or[i].terms())
	}
	if len(alternatives[0]) > 0 || !q.Since.IsZero() {
		search.matches = func(m *summary, catalog bool) bool {
			lacks := func(term string) bool { return !m.has(term) && (!catalog || termField(term[0]) < termReplica) }
			return slices.ContainsFunc(alternatives, func(terms []string) bool { return !slices.ContainsFunc(terms, lacks) })
		}
	}
	return search
}

// terms returns the terms that a matching segment has.
func (q *AuditSearch) terms() (terms []string) {
	add := func(term func(termField, string) string, field termField, value string) {
		if value != "" {
			terms = append(terms, term(field, value))
		}
	}
	add(exactTerm, termType, q.Type)
	add(exactTerm, termActor, q.Actor)
	add(exactTerm, termDeployment, q.Deployment)
	add(exactTerm, termReplica, q.Replica)
	add(prefixTerm, termRevision, q.Revision)
	add(prefixTerm, termContainer, q.Container)
	return terms
}

// segments yields the selected segments, newest first.
func (q segmentSearch) segments(s *Snapshot) iter.Seq2[Segment, error] {
	return func(yield func(Segment, error) bool) {
		if s.LastSegment(AuditSegment).Last <= q.after {
			return
		}
		skip := false // the current catalog lists no wanted segment
		for segment, err := range s.SegmentFiles(AuditSegment) {
			var m *summary
			switch {
			case err != nil:
			case segment.Last <= q.after:
				return
			case !segment.Catalog && (skip || q.before > 0 && segment.First >= q.before):
				continue
			case q.matches == nil:
			case segment.Catalog:
				m = s.catalogSummary(segment)
			default:
				m, err = s.summaryOf(segment)
			}
			if err != nil {
				yield(Segment{}, err)
				return
			}
			skip = m != nil && (m.newest.Before(q.since) || !q.matches(m, segment.Catalog))
			if !skip && !segment.Catalog && !yield(segment, nil) {
				return
			}
			if m != nil && m.oldest.Add(time.Second).Before(q.since) && (skip || !segment.Catalog) {
				return // all remaining entries are older
			}
			skip = skip && segment.Catalog
		}
	}
}

// AuditEntryAt returns the audit entry of the raft log entry with the given index. The error wraps
// ErrNotFound if there is no such entry.
func (s *Snapshot) AuditEntryAt(index uint64) (AuditEntry, error) {
	q := AuditSearch{After: s.LastSegment(AuditSegment).Last}
	if oldest := auditEntries().get(s.tables, numberKey(q.After+1)); oldest != nil && oldest.Index > index {
		search := segmentSearch{matches: func(m *summary, _ bool) bool { return m.firstIndex <= index }}
		for segment, err := range search.segments(s) {
			if err != nil {
				return AuditEntry{}, err
			}
			q.After, q.Before = segment.First-1, segment.Last+1
			break
		}
	}
	for e, err := range s.SearchAudit(q) {
		if err != nil || e.Index == index {
			return e, err
		}
	}
	return AuditEntry{}, fmt.Errorf("audit entry for raft index %d: %w", index, ErrNotFound)
}

// IsRolloutOutcome reports whether events of the type describe the outcome of a rollout.
func (t EventType) IsRolloutOutcome() bool {
	return slices.Contains([]EventType{EventConverged, EventRolledBack, EventDegraded, EventInvalid, EventRetried}, t)
}

// RolloutEntries iterates over audit entries after the given number, oldest first. They include the
// first plan that created a replica of each of a deployment's revisions, and each event about their
// outcomes. It skips segments that only repeat known revisions, such as the runs of a job. It may
// omit the entries before the newest revisions, of which it covers at least the given number.
func (s *Snapshot) RolloutEntries(deployment string, after uint64, revisions int) iter.Seq2[AuditEntry, error] {
	return func(yield func(AuditEntry, error) bool) {
		name := []byte(deployment)
		mentions := func(e AuditEntry, err error) bool {
			return err == nil && !bytes.Contains(e.Received, name) || yield(e, err)
		}
		q := &AuditSearch{After: after}
		_ = s.yieldSealed(q, s.rolloutSegments(deployment, after, revisions), mentions) &&
			s.yieldRecent(q, s.LastSegment(AuditSegment).Last, mentions)
	}
}

// rolloutSegments yields the segments for RolloutEntries, oldest first.
func (s *Snapshot) rolloutSegments(deployment string, after uint64, revisions int) iter.Seq2[Segment, error] {
	type candidate struct {
		segment  Segment
		rollouts string
		outcome  bool
	}
	return func(yield func(Segment, error) bool) {
		var all []candidate
		var next candidate
		outcome, rollout := exactTerm(termOutcome, deployment), rolloutPrefix(deployment)
		search := segmentSearch{after: after, matches: func(m *summary, _ bool) bool {
			// The copy lets the rest of the summary be freed.
			next = candidate{rollouts: strings.Clone(m.withPrefix(rollout)), outcome: m.has(outcome)}
			return next.outcome || next.rollouts != ""
		}}
		seen := termSet{}
		for segment, err := range search.segments(s) {
			if err != nil {
				yield(Segment{}, err)
				return
			}
			next.segment = segment
			all = append(all, next)
			if seen.addAll(next.rollouts); len(seen) > revisions {
				break
			}
		}
		clear(seen)
		for _, c := range slices.Backward(all) {
			known := len(seen)
			if seen.addAll(c.rollouts); (c.outcome || len(seen) > known) && !yield(c.segment, nil) {
				return
			}
		}
	}
}

// RecordedEvent is an event together with its position in the audit log.
type RecordedEvent struct {
	Event

	Number uint64    // number of the audit entry
	Index  uint64    // raft index of the audit entry
	Time   time.Time // see AuditEntry.ProposedAt
	Actor  Actor     // the author of the audit entry
}

// Events iterates over the events in the audit log. It skips the audit entries up to and including
// the number given in the parameter after. It yields an error and stops if a segment is missing or
// does not match its hash.
func (s *Snapshot) Events(after uint64, newestFirst bool) iter.Seq2[RecordedEvent, error] {
	return s.SearchEvents(AuditSearch{After: after, NewestFirst: newestFirst})
}

// SearchEvents iterates over the events in the entries that SearchAudit yields.
func (s *Snapshot) SearchEvents(q AuditSearch) iter.Seq2[RecordedEvent, error] {
	return func(yield func(RecordedEvent, error) bool) {
		for e, err := range s.SearchAudit(q) {
			if err != nil {
				yield(RecordedEvent{}, err)
				return
			}
			actor, events := eventsOf(&e)
			if len(events) == 0 {
				continue
			}
			at := e.ProposedAt()
			if at.Before(q.Since) {
				continue
			}
			if q.NewestFirst {
				slices.Reverse(events)
			}
			for _, event := range events {
				if !yield(RecordedEvent{Event: event, Number: e.Number, Index: e.Index, Time: at, Actor: actor}, nil) {
					return
				}
			}
		}
	}
}

// eventsOf returns the events that an entry recorded, and the entry's author. It returns no events
// if the command was refused or is not a RecordEvents.
func eventsOf(e *AuditEntry) (Actor, []Event) {
	if e.Outcome != "" {
		return Actor{}, nil
	}
	entry, err := DecodeAudited(e.Received)
	if err != nil {
		return Actor{}, nil
	}
	if c, ok := entry.Command.(*RecordEvents); ok {
		return entry.Actor, each(c.Events, Event.WithLegacyFields)
	}
	return Actor{}, nil
}
