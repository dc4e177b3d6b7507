package show

import (
	"context"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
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
			outcomes.Derive(st)
			st.Sync.Accepted, st.Sync.Head = test.accepted, commitC
			if test.accepted == commitB {
				st.Sync.Refused = []status.Refusal{{Head: commitC, Revision: commitC}}
			}
			awaited := awaitedRevision{revision: commitB, client: acceptedCommits{{ID: commitB}, {ID: commitC, Subject: "newer", Supersedes: test.supersedes}}}
			got, accepted, err := awaited.check(t.Context(), st, cli.Target{Deployment: "shop"})
			if err != nil || got != test.want || accepted == test.undecided {
				t.Errorf("%+v, accepted %t, %v; want %+v", got, accepted, err, test.want)
			}
		})
	}
}

func TestWaitEndsAtAHeldCommitOfABot(t *testing.T) {
	st := &status.Status{Deployments: []status.Deployment{{
		Name: "shop", Revision: commitA, Target: commitB, Sync: status.AxisHeld, Health: status.HealthHealthy,
		RolledBackOnRequest: true, RollbackHold: true, AwaitsPerson: true,
	}}}
	st.Sync.Accepted = commitB
	for _, target := range []cli.Target{{}, {Deployment: "shop"}} {
		awaited := awaitedRevision{revision: commitB, client: acceptedCommits{{ID: commitB}}}
		got, accepted, err := awaited.check(t.Context(), st, target)
		const why = "deployment shop stays rolled back until a person releases revision b2b2b2b2b2b2"
		if err != nil || !accepted || !got.done || got.converged || got.summary != why {
			t.Errorf("target %+v: %+v, accepted %t, %v", target, got, accepted, err)
		}
	}
}
