package address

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

// move replaces a member's recorded address, as long as that address is from.
type move struct{ from, to string }

// Moved holds the unrecorded addresses by node name. A published map is never modified.
type Moved map[string]move

// Apply returns the members with their new addresses.
func (moved Moved) Apply(members []rpc.MemberKey) []rpc.MemberKey {
	members = slices.Clone(members)
	for i := range members {
		if address, found := moved[members[i].Name]; found && address.from == members[i].Address {
			members[i].Address = address.to
		}
	}
	return members
}

// Book holds the current Moved. It is safe for concurrent use.
type Book struct {
	writing sync.Mutex
	moved   atomic.Pointer[Moved] // nil until the first update
}

// Current returns the same pointer until the addresses change. It is nil before the first change.
func (b *Book) Current() *Moved { return b.moved.Load() }

func (b *Book) read() Moved {
	if moved := b.moved.Load(); moved != nil {
		return *moved
	}
	return nil
}

// set records that a node has moved from the address that this node uses for it.
func (b *Book) set(node, from, to string) {
	b.update(func(moved Moved) {
		if before, found := moved[node]; found && before.to == from {
			from = before.from
		}
		moved[node] = move{from, to}
	})
}

func (b *Book) remove(node string) {
	b.update(func(moved Moved) { delete(moved, node) })
}

func (b *Book) update(edit func(Moved)) {
	b.writing.Lock()
	defer b.writing.Unlock()
	moved := Moved{}
	maps.Copy(moved, b.read())
	edit(moved)
	b.moved.Store(&moved)
}

// RaftDialer opens raft's connections. The raft membership is the last place to get a new address, so RaftDialer
// uses it only to find a server's name.
type RaftDialer struct {
	Servers func() []consensus.Server
	Members func() []rpc.MemberKey
	Config  func(node string) *tls.Config
	DialTCP rpc.Dial
}

// Dial connects to the server that has an address in the raft membership.
func (d RaftDialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	name, members := d.serverAt(address), d.Members()
	i := slices.IndexFunc(members, func(peer rpc.MemberKey) bool {
		return peer.Name == name || name == "" && peer.Address == address // a removed server still gets the entry that removes it
	})
	if i < 0 {
		return nil, fmt.Errorf("dial %s: no member has this address", address)
	}
	peer := members[i]
	config := func(string) (*tls.Config, error) { return d.Config(peer.Name), nil }
	conn, err := rpc.Dialer(config, d.DialTCP)(ctx, peer.Address)
	if secured, ok := conn.(*tls.Conn); ok && peer.Address != address {
		return redirectedConn{secured, func() bool { return d.serverAt(address) == name }}, nil
	}
	return conn, err
}

// serverAt returns the name of the raft server with an address, or "".
func (d RaftDialer) serverAt(address string) string {
	for _, server := range d.Servers() {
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
