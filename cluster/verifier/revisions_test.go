package verifier

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// setStatus records the status of a deployment, as the scheduler does.
func (b *bench) setStatus(s cluster.DeploymentStatus) {
	b.t.Helper()
	b.apply(b.now, &cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{s}})
}

func TestRevisionsInUseAreRetained(t *testing.T) {
	leader := newBench(t)
	absent := leader.follower(t)
	good := leader.release("good:1", "good:2", "good:3")
	leader.setStatus(cluster.DeploymentStatus{Name: "shop", Converged: good[2], Releases: good[:1]})
	bad := leader.release("bad:1", "bad:2", "bad:3", "bad:4", "bad:5", "bad:6")

	joined := leader.join(t, leader.checkpoint())
	joined.catchUp(leader)
	absent.catchUp(leader)
	leader.restartWith(func(*Record) {})
	for _, node := range []*bench{leader, joined, absent} {
		node.mustHaveRevisions("bad:6", "bad:5", "bad:4", "bad:3", "good:3", "good:1")
	}
	if got, want := leader.View().KnownFrom("shop"), leader.View().Deployments["shop"].Find(bad[2]).ClaimIndex; got != want {
		t.Errorf("the history is complete from index %d, want %d", got, want)
	}

	leader.setStatus(cluster.DeploymentStatus{Name: "shop", Converged: bad[5]})
	leader.release("next:1")
	leader.mustHaveRevisions("next:1", "bad:6", "bad:5", "bad:4")
}
