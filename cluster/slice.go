package cluster

import (
	"fmt"
	"net/netip"
	"strings"
)

// The prefix lengths of the smallest and largest slice, which hold 13 and 253 containers. A network
// that needs more addresses on one node gets additional slices.
const (
	MinSliceBits = 28
	MaxSliceBits = 24
)

// maxNetworkName limits the length of a network's name on the engine, which has the form
// jaco_DEPLOYMENT_NETWORK.
const maxNetworkName = 2*maxName + 6

func meshSlices() table[Slice] {
	return table[Slice]{
		in:  func(t *tables) *rows { return &t.meshSlices },
		key: func(s *Slice) string { return sliceKey(s.Node, s.Network, s.Serial) },
		indexes: map[string]func(*Slice) string{
			"network": func(s *Slice) string { return s.Network },
		},
	}
}

// slicesOnNode lists the slices of a node. Their keys start with the node's name.
func slicesOnNode(tx *tables, node string) []Slice {
	return meshSlices().list(tx, keyPrefix(node+"/"))
}

// sliceKey returns a key that sorts by node, network and serial. Names cannot contain "/".
func sliceKey(node, network string, serial int) string {
	return node + "/" + network + "/" + numberKey(uint64(serial))
}

// putSlice creates a slice.
func (t *applier) putSlice(s Slice) error {
	if err := s.check(); err != nil {
		return err
	}
	if meshSlices().get(t.tables, sliceKey(s.Node, s.Network, s.Serial)) != nil {
		return fmt.Errorf("%w: slice %d of %s on %s is there", ErrConflict, s.Serial, s.Network, s.Node)
	}
	n := meshNodes().get(t.tables, s.Node)
	if n == nil || !n.holds(s.Prefix) {
		return fmt.Errorf("%w: slice %s of %s lies in no block of node %q", ErrConflict, s.Prefix, s.Network, s.Node)
	}
	if s.Prefix.Contains(n.Address()) {
		return fmt.Errorf("%w: slice %s of %s holds the address of node %s", ErrConflict, s.Prefix, s.Network, s.Node)
	}
	// Each block belongs to one node, so only this node's slices can overlap.
	var other *Slice
	meshSlices().walk(t.tables, func(o *Slice) bool {
		if o.Prefix.Overlaps(s.Prefix) {
			other = o
		}
		return other == nil
	}, keyPrefix(s.Node+"/"))
	if other != nil {
		return fmt.Errorf("%w: slice %s of %s on %s overlaps with %s of %s", ErrConflict, s.Prefix, s.Network, s.Node, other.Prefix, other.Network)
	}
	moved := *n
	moved.Next = after(s.Prefix)
	if err := t.putMeshNode(moved); err != nil {
		return err
	}
	s.CreateIndex, s.ModifyIndex = t.index, t.index
	return meshSlices().put(t.tables, s)
}

// check validates the fields of a slice, independently of the state.
func (s *Slice) check() error {
	switch {
	case s.Network == "" || len(s.Network) > maxNetworkName || strings.Contains(s.Network, "/"):
		return fmt.Errorf("%w: slice of a network %q", ErrInvalid, s.Network)
	case NetworkOfSlice(s.Network) != s.Network:
		return fmt.Errorf("%w: slice of a network %q, which is a slice's name", ErrInvalid, s.Network)
	case s.Serial < 1:
		return fmt.Errorf("%w: slice %d of %s", ErrInvalid, s.Serial, s.Network)
	case !s.Prefix.Addr().Is4() || s.Prefix != s.Prefix.Masked() || s.Prefix.Bits() < MaxSliceBits || s.Prefix.Bits() > MinSliceBits:
		return fmt.Errorf("%w: slice %d of %s: prefix %s", ErrInvalid, s.Serial, s.Network, s.Prefix)
	}
	return nil
}

// holds reports whether p lies in one of the node's blocks.
func (n *MeshNode) holds(p netip.Prefix) bool {
	for _, block := range n.Blocks {
		if within(p, block) {
			return true
		}
	}
	return false
}

// dropSlice frees an unused slice (a network's subnet on one node). It fails while the node may
// still have containers of lost replicas, because those containers could be using the subnet's
// addresses.
func (t *applier) dropSlice(k SliceKey) error {
	key := sliceKey(k.Node, k.Network, k.Serial)
	s := meshSlices().get(t.tables, key)
	if s == nil {
		return fmt.Errorf("%w: no slice %d of %s on %s to drop", ErrConflict, k.Serial, k.Network, k.Node)
	}
	var user *Replica
	replicas().walk(t.tables, func(r *Replica) bool {
		if !r.Phase.Final() && s.Prefix.Contains(r.Addresses.In(s.Network)) {
			user = r
		}
		return user == nil
	}, indexed("node", k.Node))
	if user != nil {
		return fmt.Errorf("%w: slice %s of %s on %s holds replica %s", ErrConflict, s.Prefix, s.Network, s.Node, user.ID)
	}
	if n := meshNodes().get(t.tables, k.Node); n != nil {
		if n.UncleanSince != 0 {
			return fmt.Errorf("%w: slice %s of %s on %s may hold replicas that were lost at %d", ErrConflict, s.Prefix, s.Network, s.Node, n.UncleanSince)
		}
		if err := t.putMeshNode(*n); err != nil { // bump the node's ModifyIndex, which also covers its slices
			return err
		}
	}
	t.changed = true
	return meshSlices().drop(t.tables, key)
}

// after returns the first address after the end of a prefix.
func after(p netip.Prefix) netip.Addr {
	return addressAt(addressNumber(p.Addr()) + 1<<(32-p.Bits()))
}

// addressAt converts a number to an IPv4 address.
func addressAt(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)})
}
