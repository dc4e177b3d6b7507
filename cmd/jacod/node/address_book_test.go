package node

import (
	"crypto/tls"
	"testing"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
)

// TestRaftConnectionFollowsTheServer dials a server at an address that it has left, and then gives that address to
// another server.
func TestRaftConnectionFollowsTheServer(t *testing.T) {
	t.Parallel()
	const old = "127.0.0.1:1" // never dialed
	m := newSignedFleet(t, onlyAlice).member()
	owner := m.info.Node
	dialer := address.RaftDialer{
		Servers: func() []consensus.Server { return []consensus.Server{{Name: owner, Address: old}} },
		Members: m.roster.members, DialTCP: m.machine.Dial,
		Config: func(node string) *tls.Config {
			return m.identity.ClientConfig(node, identity.ProtocolRaft, m.roster.nameOf)
		},
	}
	conn, err := dialer.Dial(t.Context(), old)
	check(t, err)
	defer conn.Close()
	_, err = conn.Write(nil)
	check(t, err)
	owner = "other"
	if _, err := conn.Write(nil); err == nil {
		t.Error("requests for another server use the connection")
	}
}
