package notify

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// wantAsked checks which statuses the notifier has requested since the last call.
func (r *rig) wantAsked(when string, want ...string) {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := slices.Compact(slices.Sorted(slices.Values(r.asked))); !slices.Equal(got, want) {
		r.t.Errorf("%s, the notifier requested the status of %q, want %q", when, got, want)
	}
	r.asked = nil
}

// TestEvaluatesOnlyWhatChanged also checks that a change which the notifier cannot see coming is
// reported within fullInterval.
func TestEvaluatesOnlyWhatChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		blog := shop(revisionA, revisionA, status.HealthHealthy, "")
		blog.Name = "blog"
		r.deployment(blog)
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		defer r.lead()()
		r.want("at first")
		r.wantAsked("at first", "all")

		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "web failed"))
		r.want("shop is degraded", "*degraded* [prod] deployment shop")
		r.wantAsked("after a change to shop", "shop")

		r.mu.Lock()
		r.status.Deployments[0].Health = status.HealthDegraded // for example, because of a heartbeat
		r.mu.Unlock()
		after(fullInterval)
		r.want("blog is degraded", "*degraded* [prod] deployment blog")
		after(2 * fullInterval)
		r.wantAsked("a while later", "all", "blog")
		after(10 * fullInterval)
		r.wantAsked("in an idle cluster")

		r.apply(&cluster.UpdateNode{Node: node("n1", cluster.NodeNotReady)})
		after(evaluateInterval)
		r.wantAsked("after a change to a node", "all")
	})
}

// TestUsersOfAnAuthServiceAreEvaluated checks that an outage of a shared auth service is reported at once
// for the deployments that use it.
func TestUsersOfAnAuthServiceAreEvaluated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		route := desired.Route{Auth: &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "shop", Service: "sso"}}}
		r.view.Deployments["wiki"] = &verified.Accepted{Name: "wiki", Desired: &desired.Deployment{Routes: []desired.Route{route}}}
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		defer r.lead()()
		r.want("at first")
		r.wantAsked("at first", "all")
		r.deployment(shop(revisionA, revisionA, status.HealthProgressing, ""))
		r.want("after a change to shop")
		r.wantAsked("after a change to shop", "shop", "wiki")
	})
}
