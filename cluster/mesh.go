package cluster

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// MeshNode holds a member's WireGuard settings and address blocks. It is created when the node's
// edge reports its key, and deleted when the member is removed.
type MeshNode struct {
	Node string
	// PublicKey is the node's WireGuard key (Curve25519). The node generates the key pair, and the
	// private key never leaves it.
	PublicKey [32]byte
	// Port is WireGuard's UDP port on the host of Node.Address.
	Port uint16
	// Mode is the node's WireGuard implementation, "kernel" or "userspace".
	Mode string
	// Blocks are the /20 prefixes of the pool that belong to this node. It is empty until the
	// leader allocates the first block, and grows when the node runs low on addresses. All
	// addresses in the blocks are routed to the node.
	Blocks []netip.Prefix
	// Next is the address at which the search for a free subnet starts: the first address after the
	// newest slice. Released addresses are thus reused as late as possible, by which time no node
	// associates them with their former network.
	Next netip.Addr
	// UncleanSince is the raft index at which a replica on the node was last marked Lost. That
	// replica's container may still be running with its address, so none of the node's subnets is
	// released while the field is set. It is reset to 0 when the node reports in ReportMesh.Clean
	// that no such container remains.
	UncleanSince uint64

	CreateIndex uint64
	ModifyIndex uint64
}

// Address returns the node's own mesh address, which is the first host address of its first block.
// That address is never part of a container subnet. Address returns the zero address if the node
// has no block.
func (n *MeshNode) Address() netip.Addr {
	if len(n.Blocks) == 0 {
		return netip.Addr{}
	}
	return n.Blocks[0].Addr().Next()
}

// Slice is the subnet that one network uses on one node. It lies in one of the node's blocks and
// has its own bridge. When a slice is full, the network gets another slice on that node, whose
// containers belong to the same network.
type Slice struct {
	// Network is the network's name on the engine (see desired.Deployment.EngineNetwork). Slices
	// with the same name belong to the same network.
	Network string
	Node    string
	Serial  int // starts at 1
	Prefix  netip.Prefix

	CreateIndex uint64
	ModifyIndex uint64
}

// Gateway returns the bridge's address, which is the slice's first host address. The DNS server
// listens on it.
func (s *Slice) Gateway() netip.Addr { return s.Prefix.Masked().Addr().Next() }

// Capacity returns how many containers fit in the slice. The network, gateway and broadcast
// addresses are reserved.
func (s *Slice) Capacity() int { return 1<<(32-s.Prefix.Bits()) - 3 }

// sliceMark separates the network's name from the serial number in the Docker name of a second or
// later subnet, as in "NETWORK.jaco-2".
const sliceMark = ".jaco-"

// SliceNetwork returns the name of the Docker network for a slice. The first slice uses the
// network's own name, so that a node with one slice has the same names as with Compose.
func SliceNetwork(network string, serial int) string {
	if serial <= 1 {
		return network
	}
	return network + sliceMark + strconv.Itoa(serial)
}

// NetworkOfSlice is the inverse of SliceNetwork: it returns the network's name without the serial
// suffix.
func NetworkOfSlice(name string) string {
	network, number, found := strings.CutLast(name, sliceMark)
	if !found {
		return name
	}
	if n, err := strconv.Atoi(number); err != nil || n < 2 || strconv.Itoa(n) != number {
		return name
	}
	return network
}

// NetworkAddresses holds a replica's address in each network (Slice.Network) as a sorted,
// comparable string, such as "shop_back=10.64.0.19 shop_front=10.64.0.35". The empty string has no
// addresses.
type NetworkAddresses string

// NewNetworkAddresses encodes addresses by network. It omits invalid addresses.
func NewNetworkAddresses(addresses map[string]netip.Addr) NetworkAddresses {
	var parts []string
	for network, address := range addresses {
		if address.IsValid() {
			parts = append(parts, network+"="+address.String())
		}
	}
	slices.Sort(parts)
	return NetworkAddresses(strings.Join(parts, " "))
}

// All returns the addresses by network.
func (a NetworkAddresses) All() map[string]netip.Addr {
	all := map[string]netip.Addr{}
	for part := range strings.FieldsSeq(string(a)) {
		network, text, _ := strings.CutLast(part, "=")
		if address, err := netip.ParseAddr(text); err == nil {
			all[network] = address
		}
	}
	return all
}

// Sorted yields each network and its address, in the order of the network names.
func (a NetworkAddresses) Sorted() iter.Seq2[string, netip.Addr] {
	return func(yield func(string, netip.Addr) bool) {
		for part := range strings.FieldsSeq(string(a)) {
			network, text, _ := strings.CutLast(part, "=")
			if address, err := netip.ParseAddr(text); err == nil && !yield(network, address) {
				return
			}
		}
	}
}

// In returns the address in a network, or the zero address if there is none.
func (a NetworkAddresses) In(network string) netip.Addr {
	for part := range strings.FieldsSeq(string(a)) {
		if name, text, found := strings.CutLast(part, "="); found && name == network {
			address, _ := netip.ParseAddr(text) // a parse error yields the zero address
			return address
		}
	}
	return netip.Addr{}
}

// String returns a human-readable description of the slice.
func (s *Slice) String() string {
	return fmt.Sprintf("%s on %s: %s", SliceNetwork(s.Network, s.Serial), s.Node, s.Prefix)
}
