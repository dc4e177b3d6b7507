package age

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "bench/age") }

var oldCommits = flag.Int("commits", 20_000, "number of commits of the old cluster")

const (
	youngCommits = 200
	// The old cluster accepts spacing commits between two measurements, so that they fall on
	// different points between two snapshots, and between two retirements of evidence.
	restarts = 8
	joins    = 2
	spacing  = 23
	// settleTime lets a measurement include work that a node starts after it is ready.
	settleTime = 2 * time.Second
)

// BenchmarkAge measures a cluster with 200 accepted commits, and then another with 20,000. Each
// result is the worst of several measurements. The young cluster's metrics end in "-young".
func BenchmarkAge(b *testing.B) {
	for b.Loop() {
		young := newCluster(b, "-young")
		young.history.add(youngCommits)
		young.run(0)
		old := newCluster(b, "")
		old.history.add(*oldCommits)
		old.run(spacing)
	}
}

// agedCluster starts as one node with one running container.
type agedCluster struct {
	*stage.Cluster
	b       *testing.B
	first   stage.Member
	history *history
	suffix  string // of the names of metrics
}

func newCluster(b *testing.B, suffix string) *agedCluster {
	b.Helper()
	c := stage.NewCluster(b, stage.ClusterConfig{
		Nodes: 1, Settings: map[string]any{"log": map[string]string{"level": "info"}},
		Daemon: func(_ *rig.Node, config *rig.DaemonConfig) { config.DataSize = 2 << 30 }, // a tmpfs, which makes fsync free
	})
	c.Deploy(map[string]string{stage.Path("shop"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1})})
	return &agedCluster{Cluster: c, b: b, first: c.Member(0), history: newHistory(b, c), suffix: suffix}
}

// run takes all measurements, adds the given number of commits between them, and stops the nodes.
func (c *agedCluster) run(commitsBetween int) {
	c.b.Log(rig.Must[string](c.b)(c.first.Node.Run(c.b.Context(), "du", "--all", "--max-depth=2", "--threshold=1M", "--block-size=1M", c.first.DataDir)))
	var restart, admit, join usage
	for range restarts {
		restart = restart.worst(c.restart())
		c.history.add(commitsBetween)
	}
	c.trace().report(c.b, "trace"+c.suffix)
	c.audit()
	for i := range joins {
		c.history.add(commitsBetween)
		m, admitted, joined := c.join()
		admit, join = admit.worst(admitted), join.worst(joined)
		if i == 0 {
			c.backfill(m)
		}
	}
	for name, cost := range map[string]usage{"restart": restart, "admit": admit, "join": join} {
		cost.report(c.b, name+c.suffix)
	}
	for _, m := range c.Running() {
		c.Check(m.Kill(c.b.Context()))
	}
}

// restart kills the first node's jacod, and returns the new process's cost until the cluster has
// converged.
func (c *agedCluster) restart() usage {
	c.Check(c.first.Kill(c.b.Context()))
	c.Check(c.first.Start(c.b.Context()))
	c.first.Eventually(time.Minute, "a status", func(*status.Status) (bool, string) { return true, "" })
	c.first.Converge()
	<-time.After(settleTime)
	cost := usageOf(c.b, c.first)
	c.b.Logf("restart at %d commits: %v", c.history.commits, cost)
	return cost
}

// join adds a node. It returns the cost to the first node and to the new node, until the new node has
// accepted the newest commit. That includes the first moments of copying the history.
func (c *agedCluster) join() (m stage.Member, admit, join usage) {
	m = c.AddDaemon()
	admitting := measure(c.b, c.first)
	m.Jaco(stage.JoinArgs(c.first.Server(), c.first.Token())...)
	m.Converge()
	admit, join = admitting(), usageOf(c.b, m)
	if accepted := m.Status().Sync.Accepted; accepted != c.history.head {
		c.b.Fatalf("%s has accepted %s, want %s", m.Name(), accepted, c.history.head)
	}
	c.b.Logf("join at %d commits: first node %v; new node %v", c.history.commits, admit, join)
	return m, admit, join
}

// backfill reports the cost to both nodes while a new node copies the first node's segments.
func (c *agedCluster) backfill(m stage.Member) {
	sending, receiving := measure(c.b, c.first), measure(c.b, m)
	var size int64
	for _, file := range rig.Must[[]os.DirEntry](c.b)(os.ReadDir(filepath.Join(c.first.DataDir, datadir.AuditDirectory))) {
		size += rig.Must[os.FileInfo](c.b)(file.Info()).Size()
		rig.Eventually(c.b, 15*time.Minute, "a copy of "+file.Name(), func(context.Context) (bool, string) {
			_, err := os.Stat(filepath.Join(m.DataDir, datadir.AuditDirectory, file.Name()))
			return err == nil, fmt.Sprint(err)
		}, m)
	}
	sending().report(c.b, "backfill-sender"+c.suffix)
	receiving().report(c.b, "backfill"+c.suffix)
	c.b.ReportMetric(float64(size)/(1<<20), "MiB/segments"+c.suffix)
}

// trace returns the cost to the node of tracing the container, which dates from the first commit.
func (c *agedCluster) trace() usage {
	container := c.first.Containers()[0].ID
	const times = 10
	tracing := measure(c.b, c.first)
	for range times {
		var report proof.TraceReport
		c.Check(json.Unmarshal([]byte(c.first.Jaco("audit", "trace", container, "-o", "json")), &report))
		if len(report.Signers) != 1 || report.Claim.Entry == 0 {
			c.b.Fatalf("incomplete trace: %+v", report)
		}
	}
	cost := tracing()
	cost.cpu /= times
	return cost
}

// audit reports the cost of exporting and verifying the whole history.
func (c *agedCluster) audit() {
	bundle := filepath.Join(c.b.TempDir(), "audit.bundle")
	exporting := measure(c.b, c.first)
	_, export := runJaco(c.b, c.first, "audit", "export", "-o", bundle)
	exporting().report(c.b, "export-node"+c.suffix)
	export.report(c.b, "export"+c.suffix)

	_, live := runJaco(c.b, c.first, "audit", "verify")
	text, offline := runJaco(c.b, c.first, "audit", "verify", "--bundle", bundle, "--anchor", c.Anchor, "-o", "json")
	live.worst(offline).report(c.b, "verify"+c.suffix)
	var report proof.BundleReport
	c.Check(json.Unmarshal(text, &report))
	if len(report.Claims) < c.history.commits || report.Accepted.String() != c.history.head {
		c.b.Fatalf("verified %d claims up to %s, want %d up to %s", len(report.Claims), report.Accepted, c.history.commits, c.history.head)
	}
}
