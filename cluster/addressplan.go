package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// ErrNoAddresses is returned when the address pool has no free block.
var ErrNoAddresses = errors.New("no free block")

// FewSlices is the threshold for allocating another address block to a node. The node receives its
// next block when its blocks have room for at most this many subnets (slices) of the minimum size.
const FewSlices = 8

// SlicesPerBlock is the number of minimum-size subnets (slices) that fit in one address block.
const SlicesPerBlock = 1 << (MinSliceBits - BlockBits)

// AddressPlan allocates mesh addresses: blocks (a node's address ranges) and slices (a network's
// subnets within those blocks). The allocations do not overlap, so Apply accepts them. Use a new
// AddressPlan for each scheduling pass, because an allocation counts as used even if it is never
// applied. It is not safe for concurrent use.
//
// A node's slices are read once, on first use, so a plan that changes one node among a thousand is
// cheap.
type AddressPlan struct {
	pool   netip.Prefix
	taken  []uint64 // one bit per block of the pool
	next   int      // all blocks before this index are allocated
	nodes  map[string]*nodePlan
	slices []Slice // sorted by node
}

// nodePlan tracks the allocations of one node.
type nodePlan struct {
	node    *MeshNode
	blocks  []blockPlan
	next    int            // start of the next search, counted in minimum-size slices across all blocks
	serials map[string]int // highest serial by network; nil until first needed
}

// blockPlan tracks the used parts of one address block, with one bit per minimum-size subnet.
type blockPlan struct {
	first uint32 // the block's first address
	used  [SlicesPerBlock / 64]uint64
}

// NewAddressPlan returns a plan for the pool (Meta.Pool) and its existing nodes and slices, which
// may be in any order. It does not modify its arguments.
func NewAddressPlan(pool netip.Prefix, nodes []MeshNode, given []Slice) *AddressPlan {
	if !pool.IsValid() {
		pool = DefaultPool()
	}
	byNode := func(a, b Slice) int { return cmp.Compare(a.Node, b.Node) }
	if !slices.IsSortedFunc(given, byNode) {
		given = slices.SortedStableFunc(slices.Values(given), byNode)
	}
	p := &AddressPlan{pool: pool, nodes: make(map[string]*nodePlan, len(nodes)), slices: given}
	p.taken = make([]uint64, (p.blocks()+63)/64)
	for i := range nodes {
		p.nodes[nodes[i].Node] = &nodePlan{node: &nodes[i]}
		for _, block := range nodes[i].Blocks {
			p.allocateBlock(block)
		}
	}
	return p
}

// blocks returns the number of blocks in the pool.
func (p *AddressPlan) blocks() int { return 1 << max(BlockBits-p.pool.Bits(), 0) }

// allocateBlock marks a block as allocated. It ignores a block outside the pool.
func (p *AddressPlan) allocateBlock(block netip.Prefix) {
	if within(block, p.pool) && block.Bits() == BlockBits {
		i := (addressNumber(block.Addr()) - addressNumber(p.pool.Addr())) >> (32 - BlockBits)
		p.taken[i/64] |= 1 << (i % 64)
	}
}

// Block allocates another block to a node. The error wraps ErrNoAddresses if the pool is exhausted,
// and ErrNotFound if the node is not in the mesh.
func (p *AddressPlan) Block(node string) (netip.Prefix, error) {
	n := p.nodes[node]
	if n == nil {
		return netip.Prefix{}, fmt.Errorf("allocate an address block for node %s: %w: the node is not in the mesh", node, ErrNotFound)
	}
	for ; p.next < p.blocks(); p.next++ {
		if p.taken[p.next/64]&(1<<(p.next%64)) != 0 {
			continue
		}
		block := netip.PrefixFrom(addressAt(addressNumber(p.pool.Addr())+uint32(p.next)<<(32-BlockBits)), BlockBits)
		p.allocateBlock(block)
		p.open(n)
		n.addBlock(block)
		return block, nil
	}
	return netip.Prefix{}, fmt.Errorf("the address pool %s has %w for node %s", p.pool, ErrNoAddresses, node)
}

// Slice allocates a network's next subnet on a node. The subnet is sized for the number of
// containers, but is no larger than MaxSliceBits allows. If no free range is that large, Slice
// allocates a smaller subnet.
//
// If the node's address blocks are full, Slice also allocates a new block and returns it as the
// second result. That result is nil otherwise.
//
// The error wraps ErrNoAddresses if the pool is exhausted, and ErrNotFound if the node is not in
// the mesh.
func (p *AddressPlan) Slice(network, node string, containers int) (s Slice, given *NodeBlock, err error) {
	n := p.nodes[node]
	if n == nil {
		return Slice{}, nil, fmt.Errorf("allocate a subnet of network %s: %w: node %s is not in the mesh", network, ErrNotFound, node)
	}
	p.open(n)
	length := sliceBits(containers)
	prefix := n.allocatePrefix(length)
	if !prefix.IsValid() {
		block, err := p.Block(node)
		if err != nil {
			return Slice{}, nil, err
		}
		given = &NodeBlock{Node: node, Prefix: block}
		prefix = n.allocatePrefix(length)
	}
	if n.serials == nil {
		n.serials = map[string]int{}
		for _, o := range p.planFor(node) {
			n.serials[o.Network] = max(n.serials[o.Network], o.Serial)
		}
	}
	n.serials[network]++
	return Slice{Network: network, Node: node, Serial: n.serials[network], Prefix: prefix}, given, nil
}

// sliceBits returns the prefix length of the smallest subnet that fits the given number of
// containers. It returns MaxSliceBits if even the largest subnet is too small.
func sliceBits(containers int) int {
	length := MinSliceBits
	for length > MaxSliceBits && containers > sliceCapacity(length) {
		length--
	}
	return length
}

// sliceCapacity returns Slice.Capacity for a prefix length.
func sliceCapacity(length int) int { return 1<<(32-length) - 3 }

// planFor returns the existing slices of a node.
func (p *AddressPlan) planFor(node string) []Slice {
	from, _ := slices.BinarySearchFunc(p.slices, node, func(s Slice, node string) int { return cmp.Compare(s.Node, node) })
	to := from
	for to < len(p.slices) && p.slices[to].Node == node {
		to++
	}
	return p.slices[from:to]
}

// open loads a node's existing blocks and slices on first use.
func (p *AddressPlan) open(n *nodePlan) {
	if n.blocks != nil || len(n.node.Blocks) == 0 {
		return
	}
	for _, block := range n.node.Blocks {
		n.addBlock(block)
	}
	for _, s := range p.planFor(n.node.Node) {
		n.mark(s.Prefix)
	}
	if !n.node.Next.IsValid() {
		return
	}
	last := addressNumber(n.node.Next) - 1 // last address of the newest slice
	for i := range n.blocks {
		if at := (last - n.blocks[i].first) >> (32 - MinSliceBits); last >= n.blocks[i].first && at < SlicesPerBlock {
			n.next = i*SlicesPerBlock + int(at) + 1
		}
	}
}

// addBlock adds a block to the node. The first slice of the first block is reserved, because it
// contains the node's own address.
func (n *nodePlan) addBlock(block netip.Prefix) {
	b := blockPlan{first: addressNumber(block.Addr())}
	if len(n.blocks) == 0 {
		b.used[0] = 1
	}
	n.blocks = append(n.blocks, b)
}

// mark records a slice as allocated.
func (n *nodePlan) mark(prefix netip.Prefix) {
	first, size := addressNumber(prefix.Addr()), 1<<max(MinSliceBits-prefix.Bits(), 0)
	for i := range n.blocks {
		b := &n.blocks[i]
		if at := int(first-b.first) >> (32 - MinSliceBits); first >= b.first && at < SlicesPerBlock {
			b.used[at/64] |= pieces(size) << (at % 64)
		}
	}
}

// pieces returns a mask with the lowest size bits set.
func pieces(size int) uint64 { return 1<<size - 1 }

// allocatePrefix allocates a free prefix of the given length or, failing that, the largest smaller prefix
// that is free. It returns the zero prefix if the node's blocks are full.
func (n *nodePlan) allocatePrefix(length int) netip.Prefix {
	for ; length <= MinSliceBits; length++ {
		size := 1 << (MinSliceBits - length)
		all := len(n.blocks) * SlicesPerBlock
		start := (n.next + size - 1) / size * size
		for step := 0; step < all; step += size {
			at := (start + step) % all
			b, in := &n.blocks[at/SlicesPerBlock], at%SlicesPerBlock
			if b.used[in/64]&(pieces(size)<<(in%64)) != 0 {
				continue
			}
			b.used[in/64] |= pieces(size) << (in % 64)
			n.next = at + size
			return netip.PrefixFrom(addressAt(b.first+uint32(in)<<(32-MinSliceBits)), length)
		}
	}
	return netip.Prefix{}
}

// addressNumber converts an IPv4 address to an integer. It returns 0 for any other address.
func addressNumber(a netip.Addr) uint32 {
	if !a.Is4() {
		return 0
	}
	b := a.As4()
	return uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
}
