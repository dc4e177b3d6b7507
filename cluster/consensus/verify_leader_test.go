package consensus

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestVerifyRoundsAreShared makes a call every millisecond for a second. The leadership is lost
// halfway, so each later call must fail, even if an earlier round is still running.
func TestVerifyRoundsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, lostAt := &verifyRounds{turn: make(chan struct{}, 1)}, time.Now().Add(450*time.Millisecond)
		var succeeded atomic.Int64
		round := func(uint64) error {
			if !time.Now().Before(lostAt) {
				return ErrNotLeader
			}
			succeeded.Add(1)
			<-time.After(100 * time.Millisecond)
			return nil
		}
		var calls sync.WaitGroup
		for i := range 1000 {
			calls.Go(func() {
				late := !time.Now().Before(lostAt)
				if err := v.verify(t.Context(), round); late && !errors.Is(err, ErrNotLeader) || i < 390 && err != nil {
					t.Errorf("call %d = %v; made after the loss of leadership: %t", i, err, late)
				}
			})
			<-time.After(time.Millisecond)
		}
		calls.Wait()
		if got := succeeded.Load(); got != 5 {
			t.Errorf("%d successful rounds, want 5", got)
		}
	})
}

// TestNonVoterCannotConfirmLeadership leaves the leader with one non-voter, and without the other
// voter. Until its lease expires, the leader still considers itself the leader.
func TestNonVoterCannotConfirmLeadership(t *testing.T) {
	r := newRig(t, 3)
	if err := r.form().Promote(r.ctx, r.nodes[1].name); err != nil {
		t.Fatal(err)
	}
	var leader *testNode
	eventually(t, "both voters confirm the leader", func() bool {
		leader = r.leader(r.nodes[:2]...)
		return leader.VerifyLeader(r.ctx) == nil
	})
	r.others(leader)[0].isolate()
	if err := leader.VerifyLeader(r.ctx); !errors.Is(err, ErrNotLeader) {
		t.Errorf("VerifyLeader without a majority of the voters = %v, want ErrNotLeader", err)
	}
}

// TestOnlyFreshResponsesConfirmARound covers a leader that resumes after a pause, and then reads the
// responses to heartbeats from before the pause.
func TestOnlyFreshResponsesConfirmARound(t *testing.T) {
	servers := []Server{{Name: "self", Voter: true}, {Name: "a", Voter: true}, {Name: "b", Voter: true}}
	round := heartbeatRound{term: 7, number: 5}
	for name, c := range map[string]struct {
		accepted heartbeatRound
		want     bool
	}{
		"an earlier round": {heartbeatRound{term: 7, number: 4}, false},
		"another term":     {heartbeatRound{term: 6, number: 5}, false},
		"this round":       {round, true},
		"a later round":    {heartbeatRound{term: 7, number: 6}, true},
	} {
		var responses heartbeatResponses
		responses.record("a", c.accepted)
		if got := responses.confirm(round, "self", servers); got != c.want {
			t.Errorf("%s: confirm = %t, want %t", name, got, c.want)
		}
	}
}
