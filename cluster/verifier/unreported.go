package verifier

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxReportedEntries limits Unreported to this many of the newest journal entries. Reporting
	// older entries would add no information.
	maxReportedEntries = 64
	// reportSlack is how far this node's clock may have been ahead of the audit log's timestamps.
	reportSlack = time.Hour
	// refusalDisplayPeriod is how long status shows a refusal.
	refusalDisplayPeriod = 24 * time.Hour
)

// Unreported returns the events for a node's journal entries that are missing from the audit log,
// oldest first. Reports can be lost in two ways. A dishonest leader may drop a report even after
// acknowledging it, and a node may stop before its report arrives.
func Unreported(s *cluster.Snapshot, node string, journal []JournalEntry) ([]cluster.Event, error) {
	journal = journal[max(0, len(journal)-maxReportedEntries):]
	if len(journal) == 0 {
		return nil, nil
	}
	since, self := journal[0].Time.Add(-reportSlack), cluster.Actor{Kind: cluster.ActorNode, Name: node}
	reported := map[reportKey]int{}
	search := cluster.AuditSearch{Type: string(cluster.EventLeaderMisbehaviour), Or: []cluster.AuditSearch{{Type: string(cluster.EventReanchored)}}, Since: since}
	for e, err := range s.SearchEvents(search) {
		if err != nil {
			return nil, fmt.Errorf("read reported refusals from the audit log: %w", err)
		}
		if e.Actor == self {
			reported[keyOf(e.Event)]++
		}
	}
	return missingReports(reported, journal), nil
}

// reportKey identifies a report by its stored fields, never by the text that is displayed for it.
// The key includes the whole message, so that a report that a leader has altered counts as missing.
type reportKey struct {
	kind     cluster.EventType
	revision signing.Hash
	timing   cluster.ClaimTiming
	message  string
}

func keyOf(e cluster.Event) reportKey {
	return reportKey{kind: e.Type, revision: e.Revision, timing: e.Timing, message: e.Message}
}

// missingReports returns the events for the journal entries that the audit log lacks. The map
// "reported" counts how often each report occurs in the audit log, because the journal may contain
// duplicates.
func missingReports(reported map[reportKey]int, journal []JournalEntry) []cluster.Event {
	var left []cluster.Event
	for i := range journal {
		event := journal[i].Event()
		key := keyOf(event)
		if reported[key]--; reported[key] < 0 {
			left = append(left, event)
		}
	}
	return left
}

// Misled describes the last claim, assignment or log that this node refused, for status output. It
// returns "" if the node has no refusal from the last 24 hours. The result isDate is set if only a timestamp was refused.
func (v *Verifier) Misled() (text string, isDate bool) {
	last := v.LastRefused()
	if last == nil || v.config.Now().Sub(last.Time).Abs() > refusalDisplayPeriod {
		return "", false
	}
	return fmt.Sprintf("%s (%s)", last.Event().Message, last.Time.Format(time.RFC3339)), last.Reason == ReasonClock
}
