package upgrade

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestApprovalsSurviveUpgrade upgrades the release that has log format 13, and with it the approval
// rules, while a change waits for its approval. Commits are deployed before, during and after the
// upgrade, and the whole history must verify.
func TestApprovalsSurviveUpgrade(t *testing.T) {
	bin := rig.Must[string](t)(rig.BuildRelease(t.Context(), rig.ThirdRelease, t.TempDir()))
	old := release{rig.ThirdRelease, filepath.Join(bin, "jacod"), filepath.Join(bin, "jaco")}
	present := release{"v1.1.0", rig.Must[string](t)(rig.Bin("jacod-new")), rig.Must[string](t)(rig.Bin("jaco"))}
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

	upgrade := func(m stage.Member) {
		f.Check(f.restart(m, present))
		f.Eventually(settleTime, m.Name()+" to be upgraded", func(st *status.Status) (bool, string) {
			return st.Cluster.Leader != "" && serves(st, m.Name(), present), summary(st)
		})
	}
	upgrade(n1)
	f.Commit(web("blog", "1"))
	f.Push()
	f.waitForService("blog", status.AxisSynced, "1")
	upgrade(n2)
	rig.Eventually(t, settleTime, "the format to be raised", func(context.Context) (bool, string) {
		format, err := datadir.LoadFormat(n2.DataDir, present.version)
		return err == nil && format.Format == cluster.FormatNewest, fmt.Sprint(format, err)
	}, f.Cluster)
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
