package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Only a leader can record a new address, and no leader is elected while the voters dial each other's old
// addresses. A node therefore keeps the new addresses that it has learned in memory until a leader records them.

// movedAddress replaces a member's recorded address, as long as that address is from.
type movedAddress struct{ from, to string }

// movedAddresses holds the unrecorded addresses by node name. A published map is never modified.
type movedAddresses map[string]movedAddress

// apply returns the members with their new addresses.
func (moved movedAddresses) apply(members []rpc.MemberKey) []rpc.MemberKey {
	members = slices.Clone(members)
	for i := range members {
		if address, found := moved[members[i].Name]; found && address.from == members[i].Address {
			members[i].Address = address.to
		}
	}
	return members
}

// addressBook holds the current movedAddresses. It is safe for concurrent use.
type addressBook struct {
	writing sync.Mutex
	moved   atomic.Pointer[movedAddresses] // nil until the first update
}

func (b *addressBook) read() movedAddresses {
	if moved := b.moved.Load(); moved != nil {
		return *moved
	}
	return nil
}

// set records that a node has moved from the address that this node uses for it.
func (b *addressBook) set(node, from, to string) {
	b.update(func(moved movedAddresses) {
		if before, found := moved[node]; found && before.to == from {
			from = before.from
		}
		moved[node] = movedAddress{from, to}
	})
}

func (b *addressBook) remove(node string) {
	b.update(func(moved movedAddresses) { delete(moved, node) })
}

func (b *addressBook) update(edit func(movedAddresses)) {
	b.writing.Lock()
	defer b.writing.Unlock()
	moved := movedAddresses{}
	maps.Copy(moved, b.read())
	edit(moved)
	b.moved.Store(&moved)
}

// raftDialer opens raft's connections. The raft membership is the last place to get a new address, so raftDialer
// uses it only to find a server's name.
type raftDialer struct {
	servers func() []consensus.Server
	members func() []rpc.MemberKey
	config  func(node string) *tls.Config
	dial    rpc.Dial
}

// Dial connects to the server that has an address in the raft membership.
func (d raftDialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	name, members := d.serverAt(address), d.members()
	i := slices.IndexFunc(members, func(peer rpc.MemberKey) bool {
		return peer.Name == name || name == "" && peer.Address == address // a removed server still gets the entry that removes it
	})
	if i < 0 {
		return nil, fmt.Errorf("dial %s: no member has this address", address)
	}
	peer := members[i]
	config := func(string) (*tls.Config, error) { return d.config(peer.Name), nil }
	conn, err := rpc.Dialer(config, d.dial)(ctx, peer.Address)
	if secured, ok := conn.(*tls.Conn); ok && peer.Address != address {
		return redirectedConn{secured, func() bool { return d.serverAt(address) == name }}, nil
	}
	return conn, err
}

// serverAt returns the name of the raft server with an address, or "".
func (d raftDialer) serverAt(address string) string {
	for _, server := range d.servers() {
		if server.Address == address {
			return server.Name
		}
	}
	return ""
}

// redirectedConn is a raft connection to a server that has left the dialed address. Raft pools connections by address.
// If another server took over that address, raft would reuse the connection, and count one server's answers twice.
type redirectedConn struct {
	*tls.Conn
	valid func() bool // the raft membership still lists the server at the dialed address
}

// Write implements net.Conn.
func (c redirectedConn) Write(p []byte) (int, error) {
	if !c.valid() {
		return 0, errors.New("the server's address has changed")
	}
	return c.Conn.Write(p)
}
