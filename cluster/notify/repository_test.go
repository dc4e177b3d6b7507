package notify

import (
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

func TestRepositoryProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer stop()
		sync := func(state cluster.SyncState, reason string) {
			r.set(func(st *status.Status, _ *verified.View) { st.Sync.State, st.Sync.Reason = state, reason })
		}
		const failing = "*repository* [prod] the cluster cannot fetch the fleet repository, so new commits are not deployed: "
		const working = "*repository* [prod] the cluster can fetch the fleet repository again"
		sync(cluster.SyncUnreachable, "connection refused")
		after(repositoryDelay / 2)
		sync(cluster.SyncSynced, "")
		after(repositoryDelay)
		r.want("a brief outage")
		sync(cluster.SyncUnreachable, "connection refused")
		after(repositoryDelay / 2)
		sync(cluster.SyncUnreachable, "timeout")
		after(repositoryDelay / 2)
		r.want("a long outage whose error changes", failing+"timeout")
		sync(cluster.SyncSynced, "")
		r.want("the end of the outage", working)
		sync(cluster.SyncStalled, "branch main does not exist")
		after(repositoryDelay)
		r.want("a deleted branch", failing+"branch main does not exist")
	})
}

// TestOutdatedNoticeHasCommand checks that the notification includes the command that approves the
// running revision again.
func TestOutdatedNoticeHasCommand(t *testing.T) {
	st := &status.Status{Deployments: []status.Deployment{{Name: "shop", Sync: status.AxisPolicyOutdated}}}
	st.Sync.Outdated = []status.Outdated{{Pending: status.Pending{Deployment: "shop", Command: "git tag -s"}}}
	for _, f := range channelFacts(input{status: st}) {
		if f.subject == "policy/shop" && f.notice.Command == "git tag -s" {
			return
		}
	}
	t.Error("no notification has the command")
}
