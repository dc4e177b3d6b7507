package node

import (
	"testing"
	"time"
)

// TestUntil checks the wait for the next assessment. A one-node cluster has none, and must not
// spin.
func TestUntil(t *testing.T) {
	now := time.Unix(1000, 0)
	leads := &term{member: &member{clock: func() time.Time { return now }}}
	for next, want := range map[time.Time]time.Duration{
		now.Add(time.Second): time.Second, now.Add(-time.Second): 0, {}: 1<<63 - 1,
	} {
		if got := leads.until(next); got != want {
			t.Errorf("until %v: %v, want %v", next, got, want)
		}
	}
}

// TestEndOfPauseWakesScheduler checks that the scheduler runs when a mass-loss pause ends early. The
// pause ends without a log entry if a silent node responds before it becomes Suspect.
func TestEndOfPauseWakesScheduler(t *testing.T) {
	r := newGuardRig(t)
	r.member.clock, r.member.info.Node = time.Now, "n1"
	leader, err := newTerm(&leadership{member: r.member}, nil)
	check(t, err)
	leader.massUntil = time.Now().Add(time.Minute)
	for _, want := range []bool{true, false} {
		_, _, err := leader.assessNodes(t.Context())
		check(t, err)
		select {
		case <-leader.replan:
			if !want {
				t.Error("an assessment without a change woke the scheduler")
			}
		default:
			if want {
				t.Error("the end of the pause did not wake the scheduler")
			}
		}
	}
}
