package recover

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "recover") }

// patience is the timeout for the cluster's automatic reactions, with a margin for busy machines.
const patience = 90 * time.Second

// TestRecover powers off two of three voters, recovers the cluster with the third voter and a
// worker, and then brings the two lost nodes back. No container on the surviving nodes may restart.
func TestRecover(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 4, Transport: stage.HTTP})
	c.Deploy(map[string]string{stage.Path("web"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 4})})
	c.Settle(patience)
	survivor, other, lost := parts(c)
	home := lost[0].Name()
	c.Deploy(map[string]string{stage.Path("db"): "services:\n  db:\n    image: " + stage.Image + ":1\n    pull_policy: never\n    volumes: [\"data:/data\"]\n" +
		"    deploy: {placement: {constraints: [\"node.hostname == " + home + "\"]}}\nvolumes: {data: {}}\n"})
	c.Settle(patience)
	for _, m := range lost {
		c.Check(m.Node.PowerOff(t.Context()))
	}
	alive := []stage.Member{survivor, other}
	c.Eventually(patience, "no leader", func(st *status.Status) (bool, string) {
		return !st.Cluster.Quorum, stage.Summary(st)
	}, alive...)
	t.Logf("$ jaco status\n%s", survivor.Jaco("status"))
	before := c.Started("web")

	if said := other.JacoFails(1, "bootstrap", "recover"); !strings.Contains(said, "run this on "+survivor.Name()) {
		t.Errorf("recover on the non-voter %s = %s, want it to name the surviving voter", other.Name(), said)
	}
	said := survivor.JacoFails(1, "bootstrap", "recover")
	if t.Logf("$ jaco bootstrap recover </dev/null\n%s", said); !strings.Contains(said, "nothing was changed") {
		t.Error("recover did not require confirmation")
	}
	t.Logf("$ jaco bootstrap recover --yes\n%s", survivor.Jaco("bootstrap", "recover", "--yes"))
	c.Eventually(patience, "the remaining nodes to replace the lost replicas", replaced(survivor.Name(), 2), alive...)
	unchanged(t, c, before)
	if db := stage.Deployment(survivor.Status(), "db"); db.Health == status.HealthHealthy || !strings.Contains(db.Reason, home) {
		t.Errorf("the database, whose data is on %s, is %s: %s", home, db.Health, db.Reason)
	}

	before = c.Started("web")
	for _, m := range lost {
		c.Check(m.Node.PowerOn(t.Context()))
		c.Start(m)
	}
	c.Eventually(patience, "the lost nodes to learn that they are cut off", func(st *status.Status) (bool, string) {
		said := strings.Join(st.Cluster.Warnings, "\n")
		return !st.Cluster.Quorum && strings.Contains(said, "was recovered on node "+survivor.Name()), said
	}, lost...)
	t.Logf("$ jaco status # on %s\n%s", lost[0].Name(), lost[0].Jaco("status"))
	c.Commit(map[string]string{stage.Path("more"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 2})})
	c.Push()
	c.Deliver(survivor)
	c.Eventually(patience, "the next commit to run", func(st *status.Status) (bool, string) {
		more := stage.FindService(st, "more", "web")
		return more != nil && more.Running == 2 && st.Cluster.Nodes == 2, stage.Summary(st)
	}, alive...)
	unchanged(t, c, before)

	for _, m := range lost {
		c.Check(m.Stop(t.Context()))
		c.Check(m.KillEdge(t.Context()))
		c.Check(os.Rename(m.DataDir, m.DataDir+".old"))
		c.Start(m)
		m.Jaco(stage.JoinArgs(survivor.Server(), survivor.Token())...)
	}
	c.Settle(patience)
	c.Eventually(patience, "three of four nodes to be voters", func(st *status.Status) (bool, string) {
		return st.Cluster.Voters == 3 && st.Cluster.Ready == 4, stage.Summary(st)
	})
	db := stage.FindService(survivor.Status(), "db", "db")
	if len(db.Replicas) != 1 || db.Replicas[0].Node != home {
		t.Errorf("want one database replica on %s, which has its data; got %+v", home, db.Replicas)
	}
	t.Logf("$ jaco audit --type recovered\n%s", survivor.Jaco("audit", "--type", "recovered"))
	t.Logf("$ jaco audit verify\n%s", survivor.Jaco("audit", "verify", "--anchor", c.Anchor))
}

// parts assigns the nodes their roles in the test: survivor is a voter other than the leader, other
// is the worker, and lost holds the remaining two voters.
func parts(c *stage.Cluster) (survivor, other stage.Member, lost []stage.Member) {
	status := c.Leader().Status()
	for i := range status.Nodes {
		node := &status.Nodes[i]
		switch m := c.Named(node.Name); {
		case node.Role != "voter":
			other = m
		case node.Name != status.Cluster.Leader && survivor.Daemon == nil:
			survivor = m
		default:
			lost = append(lost, m)
		}
	}
	if survivor.Daemon == nil || other.Daemon == nil || len(lost) != 2 {
		c.T.Fatal("want three voters of four:\n" + stage.Summary(status))
	}
	return survivor, other, lost
}

// replaced returns a condition that holds once the cluster has the given leader and number of
// nodes, and all four web replicas run.
func replaced(leader string, nodes int) func(*status.Status) (bool, string) {
	return func(st *status.Status) (bool, string) {
		web := stage.FindService(st, "web", "web")
		return st.Cluster.Leader == leader && st.Cluster.Nodes == nodes && web != nil && web.Running == 4, stage.Summary(st)
	}
}

// unchanged fails the test if a container in before has restarted or no longer exists.
func unchanged(t *testing.T, c *stage.Cluster, before map[string]string) {
	t.Helper()
	after := c.Started("web")
	for _, container := range slices.Sorted(maps.Keys(before)) {
		if after[container] != before[container] {
			t.Errorf("container %s was restarted: start time changed from %s to %q", container, before[container], after[container])
		}
	}
}
