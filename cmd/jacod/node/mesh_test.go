package node

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/fakeedge"
)

// TestDaemonWithEdge creates a one-node cluster with a fake edge, and checks the data that jacod
// and the edge exchange.
func TestDaemonWithEdge(t *testing.T) {
	n := newTestNode(t)
	edge := fakeedge.Start(t, n.config.Edge.Socket)
	n.conflicts = []string{"10.64.0.0/16 via eth0"}
	n.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	request := &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}}
	_, err := n.client.Init(t.Context(), request)
	if err == nil || !strings.Contains(err.Error(), "10.64.0.0/10 overlaps addresses that this host uses: 10.64.0.0/16 via eth0; choose another range with --pool") {
		t.Errorf("a pool in which the host has a route: %v", err)
	}
	n.conflicts = nil
	request.Pool = netip.MustParsePrefix("198.51.100.0/20")
	if _, err = n.client.Init(t.Context(), request); err == nil || !strings.Contains(err.Error(), "pool 198.51.100.0/20") {
		t.Errorf("an invalid pool: %v", err)
	}
	if got := names(t, n.config.DataDir); len(got) != 1 || got[0] != "lock" {
		t.Errorf("refused inits leave %q", got)
	}
	request.Pool = netip.MustParsePrefix("10.128.0.0/12")
	_, err = n.client.Init(t.Context(), request)
	check(t, err)
	n.waitLeader(t)
	n.eventually(t, "the pool", func() bool { return edge.Last().Pool == request.Pool })
	n.eventually(t, "the edge in the node's status", func() bool {
		node := n.node(t)
		return node.WireGuard == "userspace" && node.Firewall != nil && node.Firewall.Ready && node.Firewall.Generation == 1
	})
	edge.ChangeReport(func(r *edgestate.Report) {
		r.PeersAt, r.Peers = 1, []edgestate.PeerStatus{{Node: "n2", MTU: 1420}}
		r.Firewall = edgestate.FirewallStatus{Reason: "operation not permitted", Generation: 2}
		r.Events = []edgestate.Event{fakeedge.Repaired(1, "rule 3 was gone")}
	})
	n.eventually(t, "the lost firewall", func() bool {
		node := n.node(t)
		return node.Firewall != nil && !node.Firewall.Ready && strings.Contains(node.Reason, "containers cannot start: operation not permitted") && len(node.Peers) == 1
	})
	n.eventually(t, "the acknowledgement", func() bool { return edge.Pending() == 0 })
	n.wantAudited(t, "firewall-repaired", 1)
	n.wantAudited(t, string(cluster.KindReportMesh), 1)
	n.stop(t)

	// The edge resends the first event to the next process.
	edge.ChangeReport(func(r *edgestate.Report) {
		r.Events = []edgestate.Event{fakeedge.Repaired(1, "rule 3 was gone"), fakeedge.Repaired(2, "rule 4 was gone")}
	})
	n.start(t)
	n.waitLeader(t)
	n.eventually(t, "the acknowledgement", func() bool { return edge.Pending() == 0 })
	n.wantAudited(t, "firewall-repaired", 2)
	n.wantAudited(t, string(cluster.KindReportMesh), 1)
	n.stop(t)
}

// node returns this node's status.
func (n *testNode) node(t *testing.T) status.Node {
	t.Helper()
	st, err := n.client.Status(t.Context())
	check(t, err)
	if len(st.Nodes) == 0 {
		return status.Node{}
	}
	return st.Nodes[0]
}

// wantAudited checks the number of audit entries of a type.
func (n *testNode) wantAudited(t *testing.T, kind string, want int) {
	t.Helper()
	var got []string
	check(t, n.client.Audit(t.Context(), rpc.AuditRequest{Type: kind}, func(r cluster.AuditRecord) error {
		got = append(got, r.Message)
		return nil
	}))
	if len(got) != want {
		t.Errorf("the audit log has %d of %s, want %d: %q", len(got), kind, want, got)
	}
}

// TestJoinChecksRoutesBeforeUsingToken checks that a node whose routes overlap the pool cannot
// join, and that its token stays valid.
func TestJoinChecksRoutesBeforeUsingToken(t *testing.T) {
	one, two := newTestNode(t), newTestNode(t)
	two.config.Name = "n2"
	one.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := one.client.Init(t.Context(), &rpc.InitRequest{
		ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}, Pool: netip.MustParsePrefix("10.128.0.0/12"),
	})
	check(t, err)
	one.waitLeader(t)
	token, err := one.client.IssueToken(t.Context(), cluster.TokenJoin, time.Hour)
	check(t, err)

	two.conflicts = []string{"10.128.0.0/16 via eth0", "10.128.7.0/24 via br-1a2b"}
	two.start(t)
	join := &rpc.JoinClusterRequest{Server: one.config.Listen, Token: token.Token}
	_, err = two.client.JoinCluster(t.Context(), join)
	if err == nil || !strings.Contains(err.Error(), "10.128.0.0/16 overlaps addresses that this host uses: 10.128.0.0/16 via eth0, 10.128.7.0/24 via br-1a2b") ||
		!strings.Contains(err.Error(), "the token is still valid") {
		t.Errorf("a node with routes in the pool: %v", err)
	}
	if got := names(t, two.config.DataDir); len(got) != 1 || got[0] != "lock" {
		t.Errorf("a refused join leaves %q", got)
	}
	two.conflicts = nil
	_, err = two.client.JoinCluster(t.Context(), join)
	check(t, err)
	_, err = two.client.JoinCluster(t.Context(), join)
	if err == nil || errors.Is(err, cluster.ErrToken) {
		t.Errorf("a second join: %v", err)
	}

	// The leader receives the other node's peers in one heartbeat, and keeps them after later
	// heartbeats.
	edge := fakeedge.Start(t, two.config.Edge.Socket)
	edge.ChangeReport(func(r *edgestate.Report) {
		r.PublicKey = []byte(strings.Repeat("b", 32))
		r.PeersAt, r.Peers = 1, []edgestate.PeerStatus{{Node: "n1", MTU: 1420}}
	})
	other := func() status.Node {
		st, err := one.client.Status(t.Context())
		check(t, err)
		return st.Nodes[len(st.Nodes)-1]
	}
	one.eventually(t, "the other's peers", func() bool { return len(other().Peers) == 1 && other().WireGuard == "userspace" })
	edge.ChangeReport(func(r *edgestate.Report) { r.Firewall.Generation = 9 })
	one.eventually(t, "another heartbeat", func() bool { return other().Firewall.Generation == 9 })
	if n := other(); n.Name != "n2" || len(n.Peers) != 1 {
		t.Errorf("after a heartbeat without new probes: %+v", n)
	}
	two.stop(t)
	one.stop(t)
}
