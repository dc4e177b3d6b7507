package upgrade

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// installAdvice is part of what status advises while a release is being skipped.
const installAdvice = "install the package of jacod v1.1.0 on every node"

// TestStoppedFirstRelease upgrades a stopped cluster of the first release. One follower has missed a
// commit, and a change waits for its approval.
func TestStoppedFirstRelease(t *testing.T) {
	old, present := buildRelease(t, rig.FirstRelease), presentRelease(t)
	f := newRolling(t, old, 3)
	bob := f.NewKey("bob")
	f.Deploy(map[string]string{"trust.yaml": fmt.Sprintf(`version: 2
root: {signers: [alice]}
signers: {alice: {keys: [%q]}, bob: {keys: [%q]}}
rules: [{paths: ["deployments/**"], signers: [alice]}]
`, strings.TrimSpace(f.Alice.Public), strings.TrimSpace(bob.Public))})
	f.Deploy(web("shop", "1", 3))
	f.Settle(settleTime)

	f.Check(f.Follower().Stop(t.Context()))
	f.Commit(web("blog", "1", 2))
	f.CommitAs(bob, web("shop", "2", 3))
	f.Push()
	f.waitForService("blog", status.AxisSynced, "1")
	running := f.Started("shop")
	maps.Copy(running, f.Started("blog"))
	f.StopAll()

	f.startAll(present)
	f.waitForService("blog", status.AxisSynced, "1")
	f.waitForService("shop", status.AxisAwaitingApproval, "1")
	f.Commit(web("wiki", "1", 3))
	f.Push()
	f.waitForService("wiki", status.AxisSynced, "1")
	now := f.Started("shop")
	if maps.Copy(now, f.Started("blog")); !maps.Equal(now, running) {
		t.Errorf("the upgrade replaced containers: %q became %q", running, now)
	}

	rig.Must[string](t)(f.Repo.Tag(t.Context(), "approve/shop/1", f.Head(), rig.CommitOptions{Message: "Approve", Key: f.Alice}))
	f.Check(f.Repo.Push(t.Context(), "refs/tags/approve/shop/1"))
	f.waitForService("shop", status.AxisSynced, "2")
	for _, m := range f.Members() {
		m.Jaco("audit", "verify", "--anchor", f.Anchor)
	}
}

// TestSkippedRelease first tries to skip a release by commit. It then installs the package on one node,
// which must harm no other node, and finally follows the advice of status.
func TestSkippedRelease(t *testing.T) {
	old, present := buildRelease(t, rig.SkippedRelease), presentRelease(t)
	f := newRolling(t, old, 3)
	f.checkNoDowntime("", func() {
		f.failUpgradeByCommit(old, present)

		upgraded := f.Follower()
		f.installWithoutWaiting(present, upgraded)
		f.Eventually(settleTime, "every node to report what to do", func(st *status.Status) (bool, string) {
			n := stage.Node(st, upgraded.Name())
			return n != nil && n.State == cluster.NodeNotReady && strings.Contains(n.Reason, installAdvice), summary(st)
		})
		if out := upgraded.Jaco("status"); !strings.Contains(strings.Join(strings.Fields(out), " "), installAdvice) {
			t.Errorf("status does not say what to do:\n%s", out)
		}
		f.holdElections(upgraded, old)
		f.deployRouteBeside(upgraded)

		for _, m := range f.Members() {
			if m.Name() != upgraded.Name() {
				f.installWithoutWaiting(present, m)
			}
		}
		f.Eventually(settleTime, "all nodes to be upgraded", func(st *status.Status) (bool, string) {
			return isUpgraded(st, present.version, ""), summary(st)
		})
		f.Deploy(web("blog", "2", 3)) // also fails if the failed trial is still reported
	})
	f.Any().Jaco("audit", "verify", "--anchor", f.Anchor)
}

// failUpgradeByCommit requests the present release in cluster.yaml, and waits until its trial has failed.
func (f *rolling) failUpgradeByCommit(old, present release) {
	f.t.Helper()
	program := rig.Must[[]byte](f.t)(os.ReadFile(present.jacod))
	base := serve(f.t, f.Cluster, map[string][]byte{"/" + present.version + "/jacod-" + runtime.GOARCH: program})
	f.Commit(map[string]string{"cluster.yaml": clusterFile(base, present.version, program)})
	f.Push()
	f.Any().Jaco("status", "--wait", "shop") // triggers a fetch
	f.Eventually(rolloutTimeout, "the trial to fail", func(st *status.Status) (bool, string) {
		return isUpgraded(st, old.version, installAdvice), summary(st)
	})
}

// installWithoutWaiting installs a release on m, and does not wait for the node to become ready.
func (f *rolling) installWithoutWaiting(of release, m stage.Member) {
	f.t.Helper()
	f.balancer.leave(f.t, m)
	f.Check(f.restart(m, of))
	f.balancer.join(m)
}

// holdElections kills the leader several times. The upgraded node must never win, and the log must keep its format.
func (f *rolling) holdElections(upgraded stage.Member, old release) {
	f.t.Helper()
	before := rig.Must[datadir.Format](f.t)(datadir.LoadFormat(upgraded.DataDir, old.version))
	for range 4 {
		leader := f.Leader()
		if leader.Name() == upgraded.Name() {
			f.t.Fatalf("%s leads nodes of %s", leader.Name(), old.version)
		}
		f.Kill(leader)
		stage.Pass(f.t, 3*time.Second) // longer than an election
		f.Start(leader)
		f.Eventually(settleTime, leader.Name()+" to be ready again", func(st *status.Status) (bool, string) {
			n := stage.Node(st, leader.Name())
			return st.Cluster.Leader != "" && n != nil && n.State == cluster.NodeReady, summary(st)
		})
	}
	for _, m := range f.Members() {
		if now := rig.Must[datadir.Format](f.t)(datadir.LoadFormat(m.DataDir, old.version)); now.Format != before.Format {
			f.t.Errorf("%s has log format %d, want %d", m.Name(), now.Format, before.Format)
		}
	}
}

// deployRouteBeside deploys a service with a route while a node waits with old data. That node must serve the route.
func (f *rolling) deployRouteBeside(waiting stage.Member) {
	f.t.Helper()
	const host = "blog.example.com"
	files := web("blog", "1", 2)
	files["deployments/blog/jaco.yaml"] = "routes:\n  - {domain: " + host + ", tls: off, service: web, port: 8080}\n"
	f.Commit(files)
	f.Push()
	f.waitForService("blog", status.AxisSynced, "1")
	rig.Eventually(f.t, settleTime, waiting.Name()+" to serve the new route", func(ctx context.Context) (bool, string) {
		code, _, err := get(ctx, f.Rig.LAN.NetNS, waiting.Node, host)
		return code == http.StatusOK, fmt.Sprint(code, err)
	}, f)
}

// web returns the compose file of a deployment with one service.
func web(deployment, tag string, replicas int) map[string]string {
	return map[string]string{stage.Path(deployment): stage.Compose(stage.Service{Name: "web", Tag: tag, Replicas: replicas})}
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
