package verifier

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestMissingReports(t *testing.T) {
	commit := signing.Hash{1}
	claim := JournalEntry{Claim: 4, Commit: commit, Reason: signing.ReasonUnsigned, Detail: "no signature"}
	log := JournalEntry{Claim: 4, Reason: ReasonHistory, Detail: "another claim"}
	replica := func(id string) JournalEntry {
		return JournalEntry{Commit: commit, Reason: ReasonAssignment, Detail: "no such spec", Deployment: "shop", Service: "web", Replica: id}
	}
	report := func(revision signing.Hash, message string) reportKey {
		return reportKey{kind: cluster.EventLeaderMisbehaviour, revision: revision, message: message}
	}
	key := report(commit, "claim 4 refused (unsigned): no signature")
	for name, test := range map[string]struct {
		reported map[reportKey]int
		journal  []JournalEntry
		want     []cluster.Event
	}{
		"nothing":             {map[reportKey]int{}, nil, nil},
		"not heard of":        {map[reportKey]int{}, []JournalEntry{claim, log}, []cluster.Event{claim.Event(), log.Event()}},
		"reported":            {map[reportKey]int{key: 1, report(signing.Hash{}, "log refused (other-history): another claim"): 1}, []JournalEntry{claim, log}, nil},
		"once of twice":       {map[reportKey]int{key: 1}, []JournalEntry{claim, claim}, []cluster.Event{claim.Event()}},
		"two replicas, alike": {map[reportKey]int{report(commit, "no such spec"): 1}, []JournalEntry{replica("a"), replica("b")}, []cluster.Event{replica("b").Event()}},
		"of another commit":   {map[reportKey]int{report(signing.Hash{}, key.message): 1}, []JournalEntry{claim}, []cluster.Event{claim.Event()}},
		"an older one too":    {map[reportKey]int{key: 3}, []JournalEntry{claim}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(test.want, missingReports(test.reported, test.journal)); diff != "" {
				t.Errorf("reports (-want +got):\n%s", diff)
			}
		})
	}
}

// TestUnreportedFindsEveryReport stores the report for each kind of journal entry in a real state,
// and checks that the report then no longer counts as missing.
func TestUnreportedFindsEveryReport(t *testing.T) {
	for _, format := range []uint32{cluster.FormatRelease1, cluster.FormatNewest} {
		for _, reason := range []signing.Reason{
			signing.ReasonUnsigned, ReasonEvidence, ReasonDigest, ReasonPartial, ReasonClock, ReasonClockRight,
			ReasonHistory, ReasonForeign, ReasonAssignment, ReasonReanchored,
		} {
			r := clustertest.Initialized(t)
			r.Must(&cluster.SetFormat{Format: format})
			journal := []JournalEntry{{Time: r.Now, Claim: 4, Commit: signing.Hash{1}, Reason: reason, Detail: "a detail: with a colon"}}
			check := func(when, node string, want int) {
				t.Helper()
				if got, err := Unreported(r.State.Read(), node, journal); err != nil || len(got) != want {
					t.Errorf("format %d, %s, %s: %d reports are missing (%v), want %d", format, reason, when, len(got), err, want)
				}
			}
			record := func(e JournalEntry) { // the rig's entries are from node-1
				event := e.Event()
				if format < cluster.FormatOldest { // old logs have only the message
					event.Timing = cluster.ClaimTiming{}
				}
				r.Must(&cluster.RecordEvents{Events: []cluster.Event{event}})
			}
			altered := journal[0]
			altered.Detail = "another detail"
			record(altered)
			check("after an altered report", "node-1", 1)
			record(journal[0])
			check("after the report", "node-1", 0)
			check("after the report of another node", "node-2", 1)
		}
	}
}

// TestMisled checks that status shows a refusal for one day.
func TestMisled(t *testing.T) {
	at := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	v := &Verifier{lastRefused: &JournalEntry{Time: at, Claim: 4, Reason: signing.ReasonUnsigned, Detail: "no signature"}}
	for after, want := range map[time.Duration]string{
		refusalDisplayPeriod: "claim 4 refused (unsigned): no signature (2026-11-23T12:00:00Z)", refusalDisplayPeriod + 1: "",
	} {
		v.config.Now = func() time.Time { return at.Add(after) }
		if got, _ := v.Misled(); got != want {
			t.Errorf("after %s: %q, want %q", after, got, want)
		}
	}
}
