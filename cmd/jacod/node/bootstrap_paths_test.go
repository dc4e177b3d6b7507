package node

import (
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestJoinNeedsEveryFollower(t *testing.T) {
	var open, filtered testRoutes // n3 dials through filtered
	one, two := open.newNode(t, "n1", "eth0=203.0.113.1"), open.newNode(t, "n2", "eth0=203.0.113.2")
	three := filtered.newNode(t, "n3", "eth0=203.0.113.3")
	for address, n := range map[string]*testNode{"203.0.113.1": one, "203.0.113.2": two, "203.0.113.3": three} {
		n.start(t)
		open.Store(n.at(address), n.config.Listen)
	}
	filtered.Store(one.at("203.0.113.1"), one.config.Listen)
	_, err := one.initWith(t, "")
	check(t, err)
	one.waitLeader(t)
	issue := func() rpc.Token {
		return rig.Must[*rpc.IssuedToken](t)(one.client.IssueToken(t.Context(), cluster.TokenJoin, time.Hour)).Token
	}
	join := func(n *testNode, address string, token rpc.Token) error {
		choice := rpc.AddressChoice{Address: netip.MustParseAddr(address), Command: "JOIN"}
		_, err := n.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: one.config.Listen, Token: token, Address: choice})
		return err
	}
	check(t, join(two, "203.0.113.2", issue()))

	token := issue()
	wantRefusal(t, join(three, "203.0.113.3", token), "cannot connect to node n2", "The token is still valid",
		"on n2, allow TCP port "+strconv.Itoa(int(two.config.ControlPort()))+" from 203.0.113.3")
	filtered.Store(two.at("203.0.113.2"), two.config.Listen)
	check(t, join(three, "203.0.113.3", token))
	three.stop(t)
	two.stop(t)
	one.stop(t)
}
