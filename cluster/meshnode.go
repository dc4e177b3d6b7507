package cluster

import (
	"fmt"
	"net/netip"
	"slices"
)

// BlockBits is the prefix length of the blocks that are allocated to nodes.
const BlockBits = 20

// DefaultPool returns the mesh's address pool for clusters that were initialized without a pool.
func DefaultPool() netip.Prefix { return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 64}), 10) }

// privatePools returns the ranges that may contain a pool: private addresses (RFC 1918) and the
// shared address space (RFC 6598).
func privatePools() [4]netip.Prefix {
	return [4]netip.Prefix{
		netip.PrefixFrom(netip.AddrFrom4([4]byte{10}), 8),
		netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 16}), 12),
		netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 168}), 16),
		netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10),
	}
}

// CheckPool returns an error that wraps ErrInvalid unless pool is a private IPv4 prefix that holds
// at least one block. The zero prefix is valid and means DefaultPool.
func CheckPool(pool netip.Prefix) error {
	switch {
	case pool == netip.Prefix{}:
		return nil
	case !pool.IsValid() || !pool.Addr().Is4():
		return fmt.Errorf("%w: pool %s is no IPv4 prefix", ErrInvalid, pool)
	case pool != pool.Masked():
		return fmt.Errorf("%w: pool %s begins at %s", ErrInvalid, pool, pool.Masked())
	case pool.Bits() > BlockBits:
		return fmt.Errorf("%w: pool %s does not hold one /%d", ErrInvalid, pool, BlockBits)
	}
	for _, private := range privatePools() {
		if within(pool, private) {
			return nil
		}
	}
	return fmt.Errorf("%w: pool %s is not of private addresses", ErrInvalid, pool)
}

// within reports whether all of inner is in outer.
func within(inner, outer netip.Prefix) bool {
	return inner.IsValid() && outer.IsValid() && inner.Bits() >= outer.Bits() && outer.Contains(inner.Addr())
}

// pool returns the cluster's address pool, or DefaultPool if the state records none.
func (m *Meta) pool() netip.Prefix {
	if m.Pool.IsValid() {
		return m.Pool
	}
	return DefaultPool()
}

func meshNodes() table[MeshNode] {
	return table[MeshNode]{
		in:  func(t *tables) *rows { return &t.meshNodes },
		key: func(n *MeshNode) string { return n.Node },
		indexes: map[string]func(*MeshNode) string{
			"key": func(n *MeshNode) string { return string(n.PublicKey[:]) },
		},
	}
}

func (c *ReportMesh) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	switch {
	case c.PublicKey == [32]byte{}:
		return fmt.Errorf("%w: node %q has no key for the mesh", ErrInvalid, c.Node)
	case c.Port == 0:
		return fmt.Errorf("%w: node %q has no port for the mesh", ErrInvalid, c.Node)
	case c.Mode != "kernel" && c.Mode != "userspace":
		return fmt.Errorf("%w: node %q has mode %q in the mesh", ErrInvalid, c.Node, c.Mode)
	case c.Clean >= t.index:
		return fmt.Errorf("%w: node %q is clean as of index %d, which is to come", ErrInvalid, c.Node, c.Clean)
	case nodes().get(t.tables, c.Node) == nil:
		return fmt.Errorf("%w: no node %q to be in the mesh", ErrConflict, c.Node)
	}
	var other string
	meshNodes().walk(t.tables, func(n *MeshNode) bool {
		if n.Node != c.Node {
			other = n.Node
		}
		return other == ""
	}, indexed("key", string(c.PublicKey[:])))
	if other != "" {
		return fmt.Errorf("%w: node %s has the mesh key of node %s", ErrInvalid, c.Node, other)
	}
	n := MeshNode{Node: c.Node, CreateIndex: t.index}
	if old := meshNodes().get(t.tables, c.Node); old != nil {
		cleaned := old.UncleanSince != 0 && c.Clean >= old.UncleanSince
		if old.PublicKey == c.PublicKey && old.Port == c.Port && old.Mode == c.Mode && !cleaned {
			return nil
		}
		if n = *old; cleaned {
			n.UncleanSince = 0
		}
	}
	n.PublicKey, n.Port, n.Mode = c.PublicKey, c.Port, c.Mode
	return t.putMeshNode(n)
}

// putMeshNode stores a changed MeshNode and updates its ModifyIndex.
func (t *applier) putMeshNode(n MeshNode) error {
	n.ModifyIndex = t.index
	t.changed = true
	return meshNodes().put(t.tables, n)
}

// markUnclean records that the container of a lost replica may still exist on a node.
func (t *applier) markUnclean(node string) error {
	n := meshNodes().get(t.tables, node)
	if n == nil || n.UncleanSince == t.index {
		return nil
	}
	unclean := *n
	unclean.UncleanSince = t.index
	return t.putMeshNode(unclean)
}

// assignBlock allocates another block of the pool to a node.
func (t *applier) assignBlock(b NodeBlock) error {
	pool := metas().get(t.tables, single).pool()
	if b.Prefix.Bits() != BlockBits || b.Prefix != b.Prefix.Masked() || !within(b.Prefix, pool) {
		return fmt.Errorf("%w: block %s of node %q is no /%d of the pool %s", ErrInvalid, b.Prefix, b.Node, BlockBits, pool)
	}
	old := meshNodes().get(t.tables, b.Node)
	if old == nil {
		return fmt.Errorf("%w: block %s: node %q is not in the mesh", ErrConflict, b.Prefix, b.Node)
	}
	var holder string
	meshNodes().walk(t.tables, func(n *MeshNode) bool {
		if slices.ContainsFunc(n.Blocks, b.Prefix.Overlaps) {
			holder = n.Node
		}
		return holder == ""
	}, allRecords())
	if holder != "" {
		return fmt.Errorf("%w: block %s for node %s: node %s has it", ErrConflict, b.Prefix, b.Node, holder)
	}
	n := *old
	n.Blocks = append(slices.Clip(n.Blocks), b.Prefix) // Clip avoids writing to the old record's array
	return t.putMeshNode(n)
}

// dropNodeMesh deletes a node's mesh record, including its blocks, and its slices.
func (t *applier) dropNodeMesh(node string) error {
	for _, s := range slicesOnNode(t.tables, node) {
		if err := meshSlices().drop(t.tables, sliceKey(s.Node, s.Network, s.Serial)); err != nil {
			return err
		}
	}
	return meshNodes().drop(t.tables, node)
}
