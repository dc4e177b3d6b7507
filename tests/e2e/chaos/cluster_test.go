package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// survivorName is the node that only the faults with restartsAll restart.
	survivorName = "n1"
	// storeName is the node that has the store's volume.
	storeName = "n3"
	// diskSize is large enough for a data directory, and small enough to fill quickly.
	diskSize = 256 << 20
	// restartDelay is RestartSec in jacod's systemd unit.
	restartDelay = time.Second
)

// cluster is the cluster under test, with its workload and its observer.
type cluster struct {
	*stage.Cluster
	t        *testing.T
	observer *observer.Observer
	pager    *stage.Chat // the webhook channel

	release  int    // of the web service in the latest commit
	head     string // the latest commit
	rolledAt time.Time
	// earlierOutages is the result of storeOutages before the fault failing-requests.
	earlierOutages string
	// exited holds the nodes whose jacod has exited unexpectedly in this round.
	exited map[string]bool
	// clone is the most recent copy of the store's node.
	clone *rig.Daemon
}

// startCluster creates the cluster, deploys the workload and starts the observer.
func startCluster(t *testing.T, seed uint64) *cluster {
	c := &cluster{t: t, exited: map[string]bool{}}
	onLoop := rig.LoopMissing() == nil
	c.Cluster = stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.HTTP,
		Settings:  map[string]any{"log": map[string]string{"level": "info"}}, // debug would log every request
		Images:    []rig.Image{{Ref: storeImage, Binary: rig.Must[string](t)(rig.Bin("store"))}},
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
			config.DataSize = diskSize
			config.DataOnLoop = onLoop
			if err := addPagerSecret(node, config); err != nil {
				t.Fatal(err)
			}
		},
	})
	c.pager = c.NewChat(t)
	dir := filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "tmp", "chaos", fmt.Sprintf("%s-seed-%d", time.Now().Format("20060102-150405"), seed))
	c.Check(os.MkdirAll(dir, 0o755))
	timeline := rig.Must[*os.File](t)(os.Create(filepath.Join(dir, "timeline.log")))
	t.Logf("the timeline and the logs are saved in %s", dir)

	var nodes []observer.Machine
	for _, m := range c.Members() {
		nodes = append(nodes, machineOf(m.Daemon))
	}
	c.observer = observer.New(c.Rig.LAN.NetNS.HTTPClient(), timeline, nodes)
	stop := c.observer.Watch(t.Context())
	t.Cleanup(func() {
		stop()
		c.reportViolations()
		timeline.Close()
		c.saveLogs(dir)
	})
	c.push(workloadFiles(c.pager.URL))
	c.awaitRecovery()
	return c
}

func machineOf(d *rig.Daemon) observer.Machine {
	return observer.Machine{Name: d.Node.Name, Address: d.Node.Address, Jaco: d.Run, Engine: d.Node.Engine.Docker}
}

// reportTo makes the cluster report failures to the subtest t until that subtest ends.
func (c *cluster) reportTo(t *testing.T) {
	c.In(t)
	parent := c.t
	c.t, c.exited = t, map[string]bool{}
	t.Cleanup(func() { c.t = parent })
}

// logf writes a line to the test's log and to the timeline.
func (c *cluster) logf(format string, args ...any) {
	c.t.Helper()
	text := fmt.Sprintf(format, args...)
	c.t.Log(time.Now().Format(time.TimeOnly), text)
	c.observer.Log(text)
}

// saveLogs copies the logs of all machines to dir, because closing the rig removes them.
func (c *cluster) saveLogs(dir string) {
	for _, node := range c.Rig.Nodes {
		for _, path := range rig.Must[[]string](c.t)(filepath.Glob(filepath.Join(node.Dir, "*.log"))) {
			c.Check(os.WriteFile(filepath.Join(dir, node.Name+"-"+filepath.Base(path)), rig.Must[[]byte](c.t)(os.ReadFile(path)), 0o644))
		}
	}
}

// isLeader reports whether a node's latest status names that node as the leader.
func (c *cluster) isLeader(m stage.Member) bool {
	st := c.observer.Status(m.Name())
	return st != nil && st.Cluster.Leader == m.Name()
}

// restartExited restarts every jacod that has exited, as systemd would. No fault justifies an exit, so
// the test fails.
func (c *cluster) restartExited() {
	for _, m := range c.Members() {
		if m.Node.Off() || m.Running() {
			continue
		}
		if !c.exited[m.Name()] {
			c.exited[m.Name()] = true
			c.t.Errorf("jacod on %s exited: %v\n%s", m.Name(), m.Proc().Err(), m.Tail(10))
		}
		stage.Pass(c.t, restartDelay)
		if err := m.Start(c.t.Context()); err != nil {
			c.observer.Log(err.Error()) // the next poll tries again
		}
	}
}
