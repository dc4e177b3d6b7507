package stage

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "stage") }

func TestLeaderOf(t *testing.T) {
	says := func(node, leader string, term uint64) statusResult {
		member := Member{Daemon: &rig.Daemon{Node: &rig.Node{Space: rig.Space{Name: node}}}}
		return statusResult{member: member, status: &status.Status{Cluster: status.Cluster{Node: node, Leader: leader, Term: term}}}
	}
	silent := says("n3", "", 0)
	silent.status, silent.err = nil, errors.New("no answer")
	for name, test := range map[string]struct {
		answers []statusResult
		want    string
	}{
		"nobody answers":                     {[]statusResult{silent}, ""},
		"all agree":                          {[]statusResult{says("n1", "n2", 3), says("n2", "n2", 3), silent}, "n2"},
		"the leader itself is not heard":     {[]statusResult{says("n1", "n3", 3), says("n2", "n3", 3), silent}, ""},
		"a deposed one does not know yet":    {[]statusResult{says("n1", "n1", 3), says("n2", "n2", 4)}, "n2"},
		"a newer term has no leader yet":     {[]statusResult{says("n1", "n1", 3), says("n2", "", 4)}, ""},
		"the deposed one is asked last":      {[]statusResult{says("n2", "n2", 4), says("n1", "n1", 3)}, "n2"},
		"nobody knows one":                   {[]statusResult{says("n1", "", 4), says("n2", "", 4)}, ""},
		"another's word in the newest term":  {[]statusResult{says("n1", "n2", 4), says("n2", "n2", 3)}, ""},
		"one says it of itself, others late": {[]statusResult{says("n1", "n1", 4), says("n2", "", 3)}, "n1"},
	} {
		got, state := leaderOf(test.answers)
		if got != test.want {
			t.Errorf("%s: leader %q, want %q", name, got, test.want)
		}
		for _, a := range test.answers {
			if !strings.Contains(state, a.member.Name()) {
				t.Errorf("%s: state %q does not mention %s", name, state, a.member.Name())
			}
		}
	}
}

func TestTokenIn(t *testing.T) {
	const token = "jaco-join-1.4f6f9a3be8c011aa0123456789abcdef0123456789abcdef"
	for _, out := range []string{
		token + "\n",
		"Token, good for one node within 1h0m0s:\n\n  " + token + "\n\nOn the node: jaco bootstrap join --server 10.190.0.1:7000 --token " + token,
	} {
		if got := tokenIn(out); got != token {
			t.Errorf("%q: found %q", out, got)
		}
	}
}

func TestJoined(t *testing.T) {
	st := &status.Status{Nodes: []status.Node{
		{Name: "n1", State: cluster.NodeReady, Accepted: "abc"}, {Name: "n2", State: cluster.NodeReady}, {Name: "n3", State: cluster.NodeNotReady, Accepted: "abc"},
	}}
	for name, want := range map[string]bool{"n1": true, "n2": false, "n3": false, "n4": false} {
		if got := Joined(st, name); got != want {
			t.Errorf("%s joined: %v, want %v", name, got, want)
		}
	}
}

// TestCluster exercises Cluster's methods with one member and two nodes that have not joined, and
// then joins one of them.
func TestCluster(t *testing.T) {
	c := NewCluster(t, ClusterConfig{Nodes: 2, Registry: true, NoInit: true, Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
		if node.Name == "n2" {
			config.DataSize = 48 << 20
		}
	}})
	added := c.AddDaemon()
	if added.Name() != "n3" || len(c.Members()) != 3 || len(c.Running()) != 3 {
		t.Fatalf("added %s, with %d members and %d running; want n3, 3 and 3", added.Name(), len(c.Members()), len(c.Running()))
	}
	var ids []string
	for _, m := range c.Members() {
		ids = append(ids, rig.Must[string](t)(m.Node.Engine.ImageID(t.Context(), Image+":2")))
	}
	if slices.Sort(ids); len(slices.Compact(ids)) != 1 {
		t.Errorf("image IDs differ between nodes: %v", ids)
	}
	c.Check(c.Member(1).FillDisk(t.Context()))
	c.Check(c.Member(1).FreeDisk(t.Context()))

	c.Init()
	if leader := c.Leader(); leader.Name() != "n1" {
		t.Errorf("leader = %s, want n1", leader.Name())
	}
	pulled := Service{Name: "web", Image: c.Digests["1"], Replicas: 1}
	c.Deploy(map[string]string{Path("shop"): Compose(pulled)})
	placed := c.Containers()
	if len(placed) != 1 || placed[0].Node != "n1" || placed[0].Image != c.Digests["1"] {
		t.Errorf("containers: %+v", placed)
	}
	accepted := func(st *status.Status) (bool, string) { return st.Sync.Accepted != "", Summary(st) }
	c.EventuallyAny(5*time.Second, "any node to accept the commit", accepted)
	c.Eventually(5*time.Second, "the first node to accept the commit", accepted, c.Member(0))
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	failed := &recordingTB{TB: t, ctx: short}
	handle := *c
	handle.T = failed
	handle.Eventually(time.Second, "all nodes to have accepted", accepted)
	for _, want := range []string{"n2: ", "belongs to no cluster yet", "n1: leader \"n1\"", "=== n3: no status", "jacod started"} {
		if !strings.Contains(failed.said, want) {
			t.Errorf("failure message does not contain %q:\n%s", want, failed.said)
		}
	}

	c.Kill()
	if running := c.Running(); len(running) != 0 {
		t.Errorf("%d daemons are running, want 0", len(running))
	}
	c.Check(added.Node.PowerOff(t.Context()))
	c.Start()
	if running := c.Running(); len(running) != 2 {
		t.Errorf("%d daemons are running, want the 2 on powered nodes", len(running))
	}
	if text := c.Snapshot(1); !strings.Contains(text, "=== n3: powered off") {
		t.Errorf("snapshot:\n%s", text)
	}
	if placed, err := c.TryContainers(t.Context()); err != nil || len(placed) != 1 {
		t.Errorf("TryContainers = %v, %v; want 1 container", placed, err)
	}

	joining := c.Member(1)
	c.Join(joining)
	if st := joining.Status(); len(st.Nodes) != 2 || !Joined(st, joining.Name()) {
		t.Errorf("status after the second node joined, want 2 joined nodes:\n%s", Summary(st))
	}
}

// recordingTB is a rig.TB that records failures instead of failing the test.
type recordingTB struct {
	rig.TB
	ctx  context.Context
	said string
}

func (p *recordingTB) Context() context.Context { return p.ctx }
func (p *recordingTB) Fatal(args ...any)        { p.said += args[0].(error).Error() }
