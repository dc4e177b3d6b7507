package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "cluster") }

// deployTime is the timeout for deploying nine replicas on a busy machine.
const deployTime = 90 * time.Second

// shopServices are the services of the shop deployment. Each has three replicas.
var shopServices = [...]string{"api", "web", "worker"}

// shop returns the shop deployment with the same message for all services.
func shop(message string) map[string]string { return shopOf([...]string{message, message, message}) }

// shopOf returns the shop deployment with a separate message for each service.
func shopOf(messages [len(shopServices)]string) map[string]string {
	var services []stage.Service
	for i, name := range shopServices {
		services = append(services, stage.Service{Name: name, Tag: "1", Replicas: 3, Env: map[string]string{"MESSAGE": messages[i]}})
	}
	return map[string]string{stage.Path("shop"): stage.Compose(services...)}
}

// TestByWebhook tests a cluster whose git host serves the repository over HTTP and sends webhooks.
// The cluster grows from 3 to 7 nodes, refuses invalid join tokens, and removes a node.
func TestByWebhook(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP})
	for _, step := range []struct {
		name string
		run  func(*testing.T, *stage.Cluster)
	}{
		{"a push is deployed and spread", deployed},
		{"a follower takes a delivery", followerDelivery},
		{"any node gives all logs", logsAnywhere},
		{"status from afar", fromAfar},
		{"tokens that are refused, and five nodes", refusedTokens},
		{"seven nodes", seven},
		{"a node is removed", removed},
		{"churn", churn},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			c.In(t)
			step.run(t, c)
		}) {
			t.FailNow() // each step depends on the previous step
		}
	}
}

func deployed(t *testing.T, c *stage.Cluster) {
	files := shop("first")
	files["cluster.yaml"] = "sync: {interval: 1h}\n" // for followerDelivery
	commit := c.Commit(files)
	c.Push()
	c.Deliver(c.Leader())
	c.Settle(deployTime)
	c.Deliver(c.Leader()) // the wait for the next poll may have begun with the old interval
	c.WantSpread("shop", 3)
	acceptedByAll(t, c, commit)
	warned(t, c.Leader().Status(), "")
}

// acceptedByAll waits until every running node has accepted commit and reports that all other nodes
// have accepted it too.
func acceptedByAll(t *testing.T, c *stage.Cluster, commit string) {
	t.Helper()
	for _, m := range c.Running() {
		m.Eventually(deployTime, "all to have accepted "+commit[:12], func(st *status.Status) (bool, string) {
			ok := stage.Node(st, st.Cluster.Node) != nil && st.Sync.Accepted == commit && st.Sync.Anchor == c.Anchor && len(st.Sync.Signers) == 1
			for i := range st.Nodes {
				ok = ok && st.Nodes[i].Accepted == commit
			}
			return ok, stage.Summary(st)
		})
	}
}

// warned checks that a cluster warning contains text. If text is "", it checks that there are no
// warnings.
func warned(t *testing.T, st *status.Status, text string) {
	t.Helper()
	all := strings.Join(st.Cluster.Warnings, "\n")
	if text == "" && all != "" || !strings.Contains(all, text) {
		t.Errorf("warnings = %q, want %q", all, text)
	}
}

func followerDelivery(t *testing.T, c *stage.Cluster) {
	leader := c.Leader()
	for _, m := range c.Running() {
		if m.Name() == leader.Name() {
			continue
		}
		files := shop("told to " + m.Name())
		files["cluster.yaml"] = "sync: {interval: 30s}\n"
		commit := c.Commit(files)
		c.Push()
		c.Deliver(m)
		// The next poll is an hour away, so only the webhook can cause a fetch.
		c.Eventually(deployTime, "the commit from the webhook to be accepted", func(st *status.Status) (bool, string) {
			return st.Sync.Accepted == commit, stage.Summary(st)
		})
		c.Settle(deployTime)
		return
	}
	t.Fatal("there is no follower")
}

func logsAnywhere(t *testing.T, c *stage.Cluster) {
	for _, m := range c.Running() {
		out := m.Jaco("status", "logs", "shop/api")
		for slot := 1; slot <= 3; slot++ {
			if want := fmt.Sprintf("api.%d  web 1 listens on", slot); !strings.Contains(out, want) {
				t.Errorf("logs from %s do not include replica %d:\n%s", m.Name(), slot, out)
			}
		}
	}
}

// fromAfar uses a read token to read status and logs from a machine outside the cluster.
func fromAfar(t *testing.T, c *stage.Cluster) {
	jaco := rig.Must[string](t)(rig.Bin("jaco"))
	file := filepath.Join(c.Rig.LAN.Dir, "reader.token")
	c.Check(os.WriteFile(file, []byte(c.Member(1).Token("--read")), 0o600))
	read := func(m stage.Member, args ...string) (string, error) {
		return c.Rig.LAN.Run(t.Context(), jaco, append([]string{"--server", m.Server(), "--token-file", file}, args...)...)
	}
	for _, m := range c.Running() {
		out, err := read(m, "status", "nodes")
		if err != nil || !strings.Contains(out, "n3") {
			t.Errorf("status from %s: %v\n%s", m.Name(), err, out)
		}
	}
	if out, err := read(c.Member(2), "status", "logs", "shop/web"); err != nil || !strings.Contains(out, "web.2  web 1") {
		t.Errorf("remote status logs: error %v, want the log of web.2:\n%s", err, out)
	}
	if _, err := read(c.Member(0), "bootstrap", "token"); err == nil {
		t.Error("bootstrap token succeeded with a read token")
	}
	c.Check(os.WriteFile(file, []byte(c.Member(0).Token()), 0o600))
	if _, err := read(c.Member(0), "status"); rig.ExitCode(err) != 1 {
		t.Errorf("status with a join token = %v, want exit code 1", err)
	}
}

func seven(t *testing.T, c *stage.Cluster) {
	stage.Full(t)
	for range 2 {
		c.AddMember()
	}
	c.Eventually(time.Minute, "5 of 7 nodes to be voters", votes(5, 7))
	c.Settle(deployTime)
	acceptedByAll(t, c, c.Head())
	c.Deploy(shop("by seven"))
	c.Settle(deployTime)
}

// votes returns a condition that is true when the cluster has the given numbers of voters and
// nodes, and all nodes are ready.
func votes(voters, nodes int) func(*status.Status) (bool, string) {
	return func(st *status.Status) (bool, string) {
		roles := 0
		for i := range st.Nodes {
			if st.Nodes[i].Role == "voter" {
				roles++
			}
		}
		return st.Cluster.Voters == voters && roles == voters && st.Cluster.Nodes == nodes && st.Cluster.Ready == nodes, stage.Summary(st)
	}
}

// removed removes the leader, which is harder than removing a follower, and then joins it again.
func removed(t *testing.T, c *stage.Cluster) {
	gone := c.Leader()
	var rest []stage.Member
	for _, m := range c.Running() {
		if m.Name() != gone.Name() {
			rest = append(rest, m)
		}
	}
	files := shop("without " + gone.Name())
	files["cluster.yaml"] = fmt.Sprintf("nodes:\n  %s: {availability: removed}\n", gone.Name())
	c.Commit(files)
	c.Push()
	c.Deliver(rest[0])
	c.Eventually(time.Minute, gone.Name()+" to be removed from the member list", func(st *status.Status) (bool, string) {
		ok, state := votes((len(rest)-1)/2*2+1, len(rest))(st) // the number of voters is odd
		return ok && stage.Node(st, gone.Name()) == nil, state
	}, rest...)
	c.Eventually(deployTime, "the removed node's replicas to run elsewhere", func(st *status.Status) (bool, string) {
		return stage.Whole(stage.Deployment(st, "shop")), stage.Summary(st)
	}, rest...)

	lockedOut(t, c, gone, rest[0])
	c.Check(gone.Kill(t.Context()))
	c.Check(gone.Wipe(t.Context()))
	c.Commit(map[string]string{"cluster.yaml": "sync: {interval: 30s}\n"})
	c.Push()
	rest[0].Converge()
	c.Check(gone.Start(t.Context()))
	c.Join(gone)
	c.Settle(deployTime)
}

// lockedOut restarts the removed node. It must not rejoin the cluster or accept new commits, and it
// must report that it was removed.
func lockedOut(t *testing.T, c *stage.Cluster, gone, other stage.Member) {
	t.Helper()
	c.Check(gone.Restart(t.Context()))
	commit := c.Commit(shop("not for " + gone.Name()))
	c.Push()
	other.Converge()
	gone.Eventually(30*time.Second, "status to report that the node is not a member", func(st *status.Status) (bool, string) {
		said := strings.Join(st.Cluster.Warnings, "\n")
		return strings.Contains(said, "removed"), said + "\n" + stage.Summary(st)
	})
	if st := gone.Status(); st.Sync.Accepted == commit || st.Cluster.Leader != "" {
		t.Errorf("the removed node still follows the cluster:\n%s", stage.Summary(st))
	}
	if _, err := gone.Run(t.Context(), "bootstrap", "token"); err == nil {
		t.Error("bootstrap token succeeded on a removed node")
	}
	if node := stage.Node(other.Status(), gone.Name()); node != nil {
		t.Errorf("the removed node is back: %+v", node)
	}
}
