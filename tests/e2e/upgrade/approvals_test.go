package upgrade

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestApprovalsSurviveUpgrade upgrades the release that has log format 13, and with it the approval
// rules, while a change waits for its approval. Commits are deployed before, during and after the
// upgrade, and the whole history must verify.
func TestApprovalsSurviveUpgrade(t *testing.T) {
	old := buildRelease(t, rig.ThirdRelease)
	present := presentRelease(t)
	f := newRolling(t, old, 2)
	n1, n2, bob := f.Named("n1"), f.Named("n2"), f.NewKey("bob")
	web := func(deployment, tag string) map[string]string {
		return map[string]string{stage.Path(deployment): stage.Compose(stage.Service{Name: "web", Tag: tag, Replicas: 2})}
	}
	f.Deploy(map[string]string{"trust.yaml": fmt.Sprintf(`version: 2
root: {signers: [alice]}
signers: {alice: {keys: [%q]}, bob: {keys: [%q]}}
rules: [{paths: ["deployments/**"], signers: [alice]}]
`, strings.TrimSpace(f.Alice.Public), strings.TrimSpace(bob.Public))})
	f.Deploy(web("shop", "1"))
	f.Settle(settleTime)
	running := f.Started("shop")
	f.CommitAs(bob, web("shop", "2"))
	f.Push()
	f.waitForService("shop", status.AxisAwaitingApproval, "1")

	f.upgrade(n1, present)
	f.Commit(web("blog", "1"))
	f.Push()
	f.waitForService("blog", status.AxisSynced, "1")
	f.upgrade(n2, present)
	f.waitForNewestFormat(n2, present)
	f.Commit(web("blog", "2"))
	f.Push()
	f.waitForService("blog", status.AxisSynced, "2")
	f.waitForService("shop", status.AxisAwaitingApproval, "1")
	if now := f.Started("shop"); !maps.Equal(now, running) {
		t.Errorf("the upgrade replaced containers: %q became %q", running, now)
	}

	rig.Must[string](t)(f.Repo.Tag(t.Context(), "approve/shop/1", f.Head(), rig.CommitOptions{Message: "Approve", Key: f.Alice}))
	f.Check(f.Repo.Push(t.Context(), "refs/tags/approve/shop/1"))
	f.waitForService("shop", status.AxisSynced, "2")
	n1.Jaco("audit", "verify", "--anchor", f.Anchor)
}

// waitForService waits until a deployment is healthy, has the given sync state, and runs the given
// tag of the image in its only service.
func (f *rolling) waitForService(deployment string, sync status.SyncAxis, tag string) {
	f.t.Helper()
	f.Eventually(settleTime, fmt.Sprintf("%s to be %s with tag %s", deployment, sync, tag), func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, deployment)
		return d != nil && d.Sync == sync && d.Health == status.HealthHealthy && d.Services[0].Image == stage.Image+":"+tag, fmt.Sprintf("%+v", d)
	})
}
