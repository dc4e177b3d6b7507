package node

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestAddressChange restarts a cluster's only node with another address, and follows the advice. It then repeats the
// change with follow_address, and with an address that the command names.
func TestAddressChange(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	n.waitLeader(t)
	restart := func(advertise string, follow bool) {
		n.stop(t)
		n.config.AdvertiseAddress, n.config.FollowAddress = advertise, follow
		n.start(t)
	}
	withPort := func(ip string) string {
		return netip.AddrPortFrom(netip.MustParseAddr(ip), listenAddress(n.config.Listen).Port()).String()
	}
	awaitAddress := func(ip string) {
		n.eventually(t, "the address "+ip, func() bool {
			st, err := n.client.Status(t.Context())
			return err == nil && len(st.Nodes) == 1 && st.Nodes[0].Address == withPort(ip) &&
				!strings.Contains(strings.Join(st.Cluster.Warnings, ""), "has changed")
		})
	}

	restart("127.0.0.2", false)
	advised := func(warning string) bool {
		return strings.Contains(warning, "jaco bootstrap join --server "+withPort("127.0.0.2"))
	}
	n.eventually(t, "the advice in status and in the log", func() bool {
		st, err := n.client.Status(t.Context())
		return err == nil && slices.ContainsFunc(st.Cluster.Warnings, advised) && advised(n.log.String())
	})
	_, err = n.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: withPort("127.0.0.2")})
	check(t, err)
	awaitAddress("127.0.0.2")

	restart("127.0.0.3", true)
	awaitAddress("127.0.0.3")

	restart("", false) // no interface has the address, as behind NAT
	n.waitLeader(t)
	choice := rpc.AddressChoice{Address: netip.MustParseAddr("127.0.0.4")}
	_, err = n.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: withPort("127.0.0.4"), Address: choice})
	check(t, err)
	awaitAddress("127.0.0.4")
	restart("", false)
	awaitAddress("127.0.0.4")
	n.stop(t)
}

// TestCloneDoesNotTakeTheAddress sends the report of a copy of the running node.
func TestCloneDoesNotTakeTheAddress(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	m := f.member()
	before, _ := m.state.Read().Node(m.info.Node)
	settings := config.Default(m.info.Node)
	settings.FollowAddress = true
	report := address.FindChange(settings, netip.MustParseAddrPort(before.Address), true, []host.Address{{Interface: "eth0", Address: netip.MustParseAddr("10.0.0.6")}})
	m.addresses.HandleChange(t.Context(), &m.term.Load().addresses, m.info.Node, *report)
	if after, _ := m.state.Read().Node(m.info.Node); after.Address != before.Address {
		t.Errorf("the node has moved to %s", after.Address)
	}
	pending := m.term.Load().addresses.Pending(m.state.Read(), time.Now())[m.info.Node]
	if warning := status.DescribeAddressChange(m.info.Node, pending); !strings.Contains(warning, "two machines") || !strings.Contains(warning, "10.0.0.6") {
		t.Errorf("the warning is %q", warning)
	}
}
