package show

import (
	"context"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// TestCheckConvergence checks the awaited head against accepted and refused commits. The scripts
// cover deployment states.
func TestCheckConvergence(t *testing.T) {
	for _, test := range []struct {
		name                   string
		head, accepted, newest string
		refused                string // the refused head, if any
		want                   waitOutcome
	}{
		{"accepted", commitB, commitB, commitB, "", waitOutcome{done: true, converged: true}},
		{"another one is accepted", commitB, commitA, commitA, "", waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"not judged yet", commitB, commitA, commitB, "", waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"refused", commitB, commitA, commitB, commitB, waitOutcome{done: true, message: "commit c3c3c3c3c3c3 was refused: bad\ndrop it"}},
		{"another was refused", commitB, commitB, commitB, commitA, waitOutcome{done: true, converged: true}},
		{"refused once, accepted now", commitB, commitB, commitB, commitB, waitOutcome{done: true, converged: true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			st := convergedStatus()
			st.Sync.Accepted, st.Sync.Head = test.accepted, test.newest
			if test.refused != "" {
				st.Sync.Refused = []status.Refusal{{Head: test.refused, Revision: commitC, Reason: "bad", Advice: "drop it"}}
			}
			if got := checkConvergence(st, test.head, cli.Target{}); got != test.want {
				t.Errorf("outcome %+v, want %+v", got, test.want)
			}
		})
	}
}

// branch is a fake client whose Refresh returns fixed values.
type branch struct {
	head     string
	contains bool
}

func (b branch) Refresh(context.Context, string) (string, bool, error) {
	return b.head, b.contains, nil
}

// TestAwaitedHead checks that the wait polls the branch when the status does not mention the
// awaited commit.
func TestAwaitedHead(t *testing.T) {
	for _, test := range []struct {
		name     string
		accepted string
		branch   branch
		want     waitOutcome
	}{
		{"the status is old", commitA, branch{commitB, true}, waitOutcome{message: "head b2b2b2b2b2b2 is not accepted yet"}},
		{"the branch has gone on", commitC, branch{commitC, true}, waitOutcome{done: true, converged: true}},
		{"the branch has gone on and the status is old", commitA, branch{commitC, true}, waitOutcome{message: "head c3c3c3c3c3c3 is not accepted yet"}},
		{"the branch was rewritten", commitA, branch{commitC, false}, waitOutcome{done: true, message: "commit b2b2b2b2b2b2 is no longer on the branch (the head is now c3c3c3c3c3c3)"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			status := convergedStatus()
			status.Sync.Accepted, status.Sync.Head = test.accepted, test.accepted
			awaited := awaitedHead{client: test.branch, commit: commitB}
			got, err := awaited.check(t.Context(), status, cli.Target{})
			if err != nil || got != test.want {
				t.Errorf("%+v, %v, want %+v", got, err, test.want)
			}
		})
	}
}

// TestWaitWithLaggingHead covers a push that a colleague's push follows at once.
func TestWaitWithLaggingHead(t *testing.T) {
	st := convergedStatus()
	st.Sync.Accepted, st.Sync.Head = commitC, commitB
	awaited := awaitedHead{client: branch{commitC, true}, commit: commitB}
	if got, err := awaited.check(t.Context(), st, cli.Target{}); err != nil || !got.converged {
		t.Errorf("the outcome is %+v, and the error is %v", got, err)
	}
}

// TestStaleStatusDoesNotDelayWait checks that a status that arrives soon after a poll neither sleeps nor polls.
func TestStaleStatusDoesNotDelayWait(t *testing.T) {
	st := convergedStatus()
	st.Sync.Accepted, st.Sync.Head = commitA, commitA
	awaited := awaitedHead{commit: commitB, lastRefresh: time.Now().Add(time.Hour)}
	if got, err := awaited.check(t.Context(), st, cli.Target{}); err != nil || !got.stale || got.done {
		t.Errorf("the outcome is %+v, and the error is %v", got, err)
	}
}
