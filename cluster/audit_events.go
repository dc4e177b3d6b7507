package cluster

import (
	"iter"
	"slices"
	"time"
)

// RecordedEvent is an event together with its position in the audit log.
type RecordedEvent struct {
	Event

	Number uint64    // number of the audit entry
	Index  uint64    // raft index of the audit entry
	Time   time.Time // applied time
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
			if q.NewestFirst {
				slices.Reverse(events)
			}
			for _, event := range events {
				if !yield(RecordedEvent{Event: event, Number: e.Number, Index: e.Index, Time: e.Time, Actor: actor}, nil) {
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
