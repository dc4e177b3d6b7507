package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// rolling is a cluster that is upgraded manually, one node at a time.
type rolling struct {
	*stage.Cluster
	t        *testing.T
	balancer *balancer
}

// TestRollingFromPreviousRelease upgrades three voters from the previous release to the current code.
func TestRollingFromPreviousRelease(t *testing.T) {
	old, present := buildRelease(t, rig.PreviousRelease), presentRelease(t)
	f := newRolling(t, old, 3)
	f.checkNoDowntime(fmt.Sprintf(nodeCheck, "5s"), func() {
		follower := f.Follower()
		f.install(present, follower)
		follower.Jaco("status", "shop", "--wait") // the old leader passes on only the fields that it knows
		f.install(old, follower)
		f.upgradeWithDowngrade(old, present)
		f.Deploy(f.shop(fmt.Sprintf(nodeCheck, "4s")))
	})
}

// nodeCheck is the line of an x-jaco-healthcheck, given its interval.
const nodeCheck = "    x-jaco-healthcheck: {path: /healthz, interval: %s}\n"

// shop returns the files of a routed service with additional lines.
func (f *rolling) shop(extra string) map[string]string {
	return map[string]string{
		stage.Path("shop"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: len(f.Members()), Extra: extra}),
		routesFile:         routes,
	}
}

// checkNoDowntime deploys a service with additional lines, and calls change while clients send requests to the
// service's route. No request may fail, and no container may be replaced.
func (f *rolling) checkNoDowntime(extra string, change func()) {
	f.t.Helper()
	f.Deploy(f.shop(extra))
	f.Settle(settleTime)
	running := f.Started("shop")
	f.balancer = startBalancer(f.t, f.Rig.LAN.NetNS, f.Members(), domain)

	change()
	f.Settle(settleTime)

	f.balancer.lostNothing(f.t)
	if now := f.Started("shop"); !maps.Equal(now, running) {
		f.t.Errorf("containers changed from %q to %q", running, now)
	}
}

// upgradeWithDowngrade upgrades all nodes but the last and downgrades them again, which is possible
// until the last node is upgraded. It then upgrades all nodes.
func (f *rolling) upgradeWithDowngrade(old, present release) {
	f.t.Helper()
	members := f.Members()
	last := len(members) - 1
	f.install(present, members[:last]...)
	f.install(old, members[:last]...)
	f.install(present, members...)
	f.waitForNewestFormat(members[last], present)
}

// newRolling creates a cluster that runs the given release. The test starts the edges itself, as a
// service manager would.
func newRolling(t *testing.T, of release, nodes int) *rolling {
	t.Helper()
	f := &rolling{t: t}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Nodes: nodes, NoInit: true, Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
		if err := link(node, of); err != nil {
			t.Fatal(err)
		}
		config.Jacod, config.Jaco = filepath.Join(node.Dir, "program", "jacod"), filepath.Join(node.Dir, "program", "jaco")
		config.Settings["edge"] = map[string]any{"socket": filepath.Join(node.Dir, "jacod", "edge.sock")}
	}})
	for _, m := range f.Members() {
		rig.Must[*rig.Proc](t)(m.StartEdge(t.Context()))
	}
	f.Init()
	for _, m := range f.Members()[1:] {
		f.Join(m)
	}
	f.waitUntilAllServe(of)
	return f
}

// link points node's jacod and jaco symlinks at the given release.
func link(node *rig.Node, of release) error {
	directory := filepath.Join(node.Dir, "program")
	errs := os.MkdirAll(directory, 0o755)
	for name, program := range map[string]string{"jacod": of.jacod, "jaco": of.jaco} {
		path := filepath.Join(directory, name)
		errs = errors.Join(errs, os.Symlink(program, path+".new"), os.Rename(path+".new", path))
	}
	return errs
}

// restart installs a release on m as a package would: it restarts the edge, and then jacod.
func (f *rolling) restart(m stage.Member, of release) error {
	f.t.Helper()
	f.Check(link(m.Node, of))
	f.Check(m.StopEdge(f.t.Context()))
	rig.Must[*rig.Proc](f.t)(m.StartEdge(f.t.Context()))
	f.Check(m.Stop(f.t.Context()))
	return m.Start(f.t.Context())
}

// startAll installs a release on all nodes, which must be stopped, and waits until they are ready.
func (f *rolling) startAll(of release) {
	f.t.Helper()
	for _, m := range f.Members() {
		f.Check(link(m.Node, of))
		f.Check(m.StopEdge(f.t.Context()))
		rig.Must[*rig.Proc](f.t)(m.StartEdge(f.t.Context()))
	}
	f.Start()
	f.waitUntilAllServe(of)
}

// waitUntilAllServe waits until all nodes are ready, and run the given release.
func (f *rolling) waitUntilAllServe(of release) {
	f.t.Helper()
	f.Eventually(settleTime, "all nodes to be ready with "+of.version, func(st *status.Status) (bool, string) {
		isMissing := func(m stage.Member) bool { return !serves(st, m.Name(), of) }
		return !slices.ContainsFunc(f.Members(), isMissing), summary(st)
	})
}

// upgrade restarts m with a release, and waits until status reports the node as ready.
func (f *rolling) upgrade(m stage.Member, of release) {
	f.t.Helper()
	f.Check(f.restart(m, of))
	f.Eventually(settleTime, m.Name()+" to be ready with "+of.version, func(st *status.Status) (bool, string) {
		return st.Cluster.Leader != "" && serves(st, m.Name(), of), summary(st)
	})
}

// waitForNewestFormat waits until the data directory of m, which runs the given release, has the newest log format.
func (f *rolling) waitForNewestFormat(m stage.Member, of release) {
	f.t.Helper()
	rig.Eventually(f.t, settleTime, "the format to be raised", func(context.Context) (bool, string) {
		format, err := datadir.LoadFormat(m.DataDir, of.version)
		return err == nil && format.Format == cluster.FormatNewest, fmt.Sprint(format, err)
	}, f.Cluster)
}

// install moves members to the given release one at a time. It takes each node out of the balancer,
// restarts it, and waits until status reports it as ready before it continues.
func (f *rolling) install(of release, members ...stage.Member) {
	f.t.Helper()
	began := time.Now()
	for _, m := range members {
		f.balancer.leave(f.t, m)
		f.upgrade(m, of)
		f.balancer.join(m)
	}
	f.t.Logf("%d nodes run %s after %s", len(members), of.version, time.Since(began).Round(100*time.Millisecond))
}

// serves reports whether the named node is ready, runs the given release, has a working firewall,
// and reports no problem.
func serves(st *status.Status, name string, of release) bool {
	n := stage.Node(st, name)
	return n != nil && n.State == cluster.NodeReady && n.Version == of.version && n.Firewall != nil && n.Firewall.Ready && n.Reason == ""
}
