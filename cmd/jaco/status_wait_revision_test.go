package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// acceptedCommits is a fake client whose CommitsSince returns fixed values.
type acceptedCommits []verified.BranchCommit

func (c acceptedCommits) CommitsSince(context.Context, string, string) ([]verified.BranchCommit, error) {
	return c, nil
}

// TestAwaitedRevision waits for commitB, which commitC follows.
func TestAwaitedRevision(t *testing.T) {
	converged := waitOutcome{done: true, converged: true}
	const note = `Superseded: commit c3c3c3c3c3c3 ("newer") replaced an image of commit b2b2b2b2b2b2. The result is for the newer image.`
	for _, test := range []struct {
		name             string
		accepted         string
		revision, target string
		sync             status.SyncAxis
		supersedes       bool
		undecided        bool
		want             waitOutcome
	}{
		{name: "not accepted yet", accepted: commitA, revision: commitA, target: commitA, sync: status.AxisSynced, undecided: true},
		{name: "later commit is refused", accepted: commitB, revision: commitB, target: commitB, sync: status.AxisSynced, want: converged},
		{name: "later commit changes another deployment", accepted: commitC, revision: commitB, target: commitB, sync: status.AxisSynced, want: converged},
		{name: "later commit keeps the image", accepted: commitC, revision: commitC, target: commitC, sync: status.AxisSynced, want: converged},
		{name: "later build is pending", accepted: commitC, revision: commitB, target: commitB, sync: status.AxisAwaitingApproval, supersedes: true, want: converged},
		{
			name: "later build runs", accepted: commitC, revision: commitC, target: commitC, sync: status.AxisSynced, supersedes: true,
			want: waitOutcome{done: true, converged: true, note: note},
		},
		{
			name: "later build failed", accepted: commitC, revision: commitA, target: commitC, sync: status.AxisHeld, supersedes: true,
			want: waitOutcome{done: true, message: "deployment shop: ", note: note},
		},
		{
			name: "revision is pending", accepted: commitC, revision: commitA, target: commitA, sync: status.AxisAwaitingApproval,
			want: waitOutcome{message: "shop is AwaitingApproval, Healthy", waiting: "Waiting for shop to roll out"},
		},
		{
			name: "rollout behind a pending commit", accepted: commitC, revision: commitA, target: commitB, sync: status.AxisAwaitingApproval,
			want: waitOutcome{message: "shop is AwaitingApproval, Healthy", waiting: "Waiting for shop to roll out"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			st := &status.Status{Deployments: []status.Deployment{
				{Name: "blog", Sync: status.AxisHeld},
				{Name: "shop", Revision: test.revision, Target: test.target, Sync: test.sync, Health: status.HealthHealthy},
			}}
			st.Sync.Accepted, st.Sync.Head = test.accepted, commitC
			if test.accepted == commitB {
				st.Sync.Refused = []status.Refusal{{Head: commitC, Revision: commitC}}
			}
			awaited := awaitedRevision{revision: commitB, client: acceptedCommits{{ID: commitB}, {ID: commitC, Subject: "newer", Supersedes: test.supersedes}}}
			got, accepted, err := awaited.check(t.Context(), st, target{deployment: "shop"})
			if err != nil || got != test.want || accepted == test.undecided {
				t.Errorf("%+v, accepted %t, %v; want %+v", got, accepted, err, test.want)
			}
		})
	}
}

// TestResolveRetries checks that a wait for shop@staging does not end at its first failed call.
func TestResolveRetries(t *testing.T) {
	token, err := newFakeToken(cluster.TokenRead, [32]byte{1})
	check(t, err)
	client, err := rpc.DialServer("https://"+rig.LoopbackAddress(t), token, time.Now)
	check(t, err)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := reconnector{notes: cancelingWriter(cancel), viaIngress: true}
	if _, err := r.resolveDeployment(ctx, client, "shop@staging", time.Hour); !errors.Is(err, rpc.ErrUnreachable) || ctx.Err() == nil {
		t.Errorf("error %v, want ErrUnreachable after a note about the retry", err)
	}
}

// cancelingWriter cancels a context at the first write.
type cancelingWriter context.CancelFunc

func (w cancelingWriter) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

func TestReconnector(t *testing.T) {
	down, other := fmt.Errorf("node: %w", rpc.ErrUnreachable), errors.New("bad certificate")
	for _, test := range []struct {
		viaIngress, answered bool
		err                  error
		want                 bool
	}{
		{false, false, down, false},
		{true, false, down, true},
		{true, false, other, false},
		{false, true, other, true},
		{true, true, cluster.ErrTokenRevoked, false},
		{true, true, rpc.ErrForbidden, false},
	} {
		var notes strings.Builder
		r := reconnector{notes: &notes, viaIngress: test.viaIngress, answered: test.answered}
		first, second := r.shouldRetry(t.Context(), test.err), r.shouldRetry(t.Context(), test.err)
		if once := strings.Count(notes.String(), "Retrying") == 1; first != test.want || second != test.want || once != test.want {
			t.Errorf("%+v: retries %t and %t, notes %q", test, first, second, notes.String())
		}
	}
}
