package edgestate

import (
	"net/netip"

	"github.com/jaco-sh/jaco/cluster"
)

// firstReservedBits is the prefix length of a new cluster's reserved range, which holds 16 blocks.
const firstReservedBits = 16

// ReservedRange returns the part of the pool that nodes cut off from the outside network. The rest of
// the pool is routed like any other address.
//
// Blocks are allocated from the start of the pool. The range starts there too, and doubles until its
// first half contains all prefixes in use. Its second half covers the blocks that the leader allocates
// next, so a node isolates a peer's new block before it learns of that block. Prefixes outside the pool
// are ignored.
func ReservedRange(pool netip.Prefix, inUse ...netip.Prefix) netip.Prefix {
	pool = pool.Masked()
	bits := max(firstReservedBits, pool.Bits())
	for _, p := range inUse {
		for bits > pool.Bits() && pool.Contains(p.Addr()) && !inFirstHalf(p, pool.Addr(), bits) {
			bits--
		}
	}
	return netip.PrefixFrom(pool.Addr(), bits)
}

// inFirstHalf reports whether p lies in the first half of the prefix start/bits.
func inFirstHalf(p netip.Prefix, start netip.Addr, bits int) bool {
	return p.Bits() > bits && netip.PrefixFrom(start, bits+1).Contains(p.Addr())
}

// ReservedRangeOf returns the reserved range for the blocks in a snapshot of an initialized cluster.
func ReservedRangeOf(s *cluster.Snapshot) netip.Prefix {
	var blocks []netip.Prefix
	for _, n := range s.MeshNodes() {
		blocks = append(blocks, n.Blocks...)
	}
	return ReservedRange(s.Meta().Pool, blocks...)
}

// ReservedRange returns the reserved range for the blocks of the state's nodes.
func (e *State) ReservedRange() netip.Prefix {
	var blocks []netip.Prefix
	for i := range e.Nodes {
		blocks = append(blocks, e.Nodes[i].Blocks...)
	}
	return ReservedRange(e.Pool, blocks...)
}
