package cluster

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// TestDate checks that a claim is dated no earlier than a previous claim that is ahead by at most
// ClockTolerance, that claims further ahead are ignored, and that a plan is dated after all
// entries.
func TestDate(t *testing.T) {
	r := initialized(t)
	now := r.now
	commit := anchorObject().ID
	for i, dated := range []time.Duration{-time.Hour, 2 * time.Minute, time.Minute, time.Hour} {
		r.applyEntry(Entry{
			Time: now.Add(dated), Actor: Actor{Kind: ActorNode, Name: "node-1"},
			Command: &AdvanceRevision{Claim: Claim{Number: uint64(i) + 1, From: signing.Hash{byte(i + 1)}, Commit: commit}},
		})
	}
	if last, _ := r.state.Read().LastClaim(); last.Number != 4 {
		t.Fatalf("the last claim is %d", last.Number)
	}
	for _, test := range []struct {
		command   Command
		now, want time.Duration
	}{
		{&AdvanceRevision{}, 0, 2 * time.Minute},
		{&AdvanceRevision{}, 3 * time.Minute, 3 * time.Minute},
		{&AdvanceRevision{}, -4 * time.Minute, time.Minute},
		{&AdvanceRevision{}, -30 * time.Minute, -30 * time.Minute},
		{&AdvanceRevision{}, 58 * time.Minute, time.Hour},
		{&RecordEvents{}, 0, 0},
		{&ApplyPlan{}, 0, time.Hour + 1},
		{&ApplyPlan{}, time.Hour, time.Hour + 1},
		{&ApplyPlan{}, 2 * time.Hour, 2 * time.Hour},
	} {
		if got := r.state.Date(test.command, now.Add(test.now)).Sub(now); got != test.want {
			t.Errorf("%s at %s is dated %s, want %s", test.command.Kind(), test.now, got, test.want)
		}
	}
}
