package verifier

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

func TestMissingReports(t *testing.T) {
	commit := signing.Hash{1}
	claim := JournalEntry{Claim: 4, Commit: commit, Reason: signing.ReasonUnsigned, Detail: "no signature"}
	log := JournalEntry{Claim: 4, Reason: ReasonHistory, Detail: "another claim"}
	replica := func(id string) JournalEntry {
		return JournalEntry{Commit: commit, Reason: ReasonAssignment, Detail: "no such spec", Deployment: "shop", Service: "web", Replica: id}
	}
	key := reportKey{commit.String(), "claim 4 refused (unsigned): no signature"}
	for name, test := range map[string]struct {
		reported map[reportKey]int
		journal  []JournalEntry
		want     []cluster.Event
	}{
		"nothing":             {map[reportKey]int{}, nil, nil},
		"not heard of":        {map[reportKey]int{}, []JournalEntry{claim, log}, []cluster.Event{claim.Event(), log.Event()}},
		"reported":            {map[reportKey]int{key: 1, {"", "log refused (other-history): another claim"}: 1}, []JournalEntry{claim, log}, nil},
		"once of twice":       {map[reportKey]int{key: 1}, []JournalEntry{claim, claim}, []cluster.Event{claim.Event()}},
		"two replicas, alike": {map[reportKey]int{{commit.String(), "no such spec"}: 1}, []JournalEntry{replica("a"), replica("b")}, []cluster.Event{replica("b").Event()}},
		"of another commit":   {map[reportKey]int{{"", key.message}: 1}, []JournalEntry{claim}, []cluster.Event{claim.Event()}},
		"an older one too":    {map[reportKey]int{key: 3}, []JournalEntry{claim}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(test.want, missingReports(test.reported, test.journal)); diff != "" {
				t.Errorf("reports (-want +got):\n%s", diff)
			}
		})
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
		if got := v.Misled(); got != want {
			t.Errorf("after %s: %q, want %q", after, got, want)
		}
	}
}
