package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// meshPass is the state of address allocation during a pass. Networks are identified by their index
// in the sorted list of names, so that counting thousands of replicas needs no string comparisons.
type meshPass struct {
	in       *Input
	nodes    *nodeSet
	services *serviceSet
	out      *builder

	*networkIndex
	slices []sliceAt // parallel to Input.Slices
	// expected is the expected maximum number of containers per node, by network. It is computed
	// when the first slice is allocated.
	expected   []int
	plan       *cluster.AddressPlan // created on first use
	firstError string               // the first allocation error
	// holders lists, by node, the active replicas that have reported their addresses. It is built
	// on first use.
	holders map[string][]*cluster.Replica
	// unserved holds the allocation error of each network that lacks addresses for running
	// replicas.
	unserved map[int32]string
}

// sliceAt is the node and network of a slice (a network's subnet on one node).
type sliceAt struct {
	node    *node // nil if the node is not a member
	network int32 // -1 if the network is not declared
}

// netUse is the usage of one network on one node.
type netUse struct {
	network    int32
	need       int32 // active replicas, including those that this plan creates
	capacity   int32 // number of containers that the network's slices can hold
	referenced bool  // a replica record on the node still uses the network
}

// preallocatedNetworks is the number of netUse entries that are preallocated per node.
const preallocatedNetworks = 12

// index numbers the networks, and records each node's address blocks and slices (its subnets
// for individual networks).
func (m *meshPass) index() {
	m.networkIndex = &m.in.workspace.networks
	m.update(m.in.View, len(m.services.all))
	for _, s := range m.services.all {
		if s.accepted == nil {
			continue
		}
		s.networks = m.numbersOf(s.accepted.Desired, s.spec)
		if s.previous != nil {
			s.previousNetworks = m.numbersOf(s.accepted.Fallback().Desired, s.previous)
		}
		for i, other := range s.others {
			s.others[i].networks = m.numbersOf(other.deployment, other.spec)
		}
	}
	if len(m.in.Slices) > 0 {
		all := make([]netUse, preallocatedNetworks*len(m.nodes.all))
		for i := range m.nodes.all {
			m.nodes.all[i].nets, all = all[:0:preallocatedNetworks], all[preallocatedNetworks:]
		}
	}
	for i := range m.in.Mesh {
		if n := m.nodes.named(m.in.Mesh[i].Node); n != nil {
			n.meshNode = &m.in.Mesh[i]
			n.freeSlices = cluster.SlicesPerBlock*len(n.meshNode.Blocks) - min(1, len(n.meshNode.Blocks))
		}
	}
	m.slices = make([]sliceAt, len(m.in.Slices))
	for i := range m.in.Slices {
		s := &m.in.Slices[i]
		n := m.nodes.named(s.Node)
		m.slices[i] = sliceAt{node: n, network: -1}
		if n == nil {
			continue
		}
		n.freeSlices -= 1 << (cluster.MinSliceBits - s.Prefix.Bits())
		if number, ok := m.numbers[s.Network]; ok {
			m.slices[i].network = number
			n.netUsage(number).capacity += int32(s.Capacity())
		}
	}
}

// networksFor returns the networks that s needs when it runs spec.
func (s *service) networksFor(spec *desired.Service) []int32 {
	switch spec {
	case nil:
		return nil
	case s.previous:
		return s.previousNetworks
	}
	if other := s.other(spec.SpecHash); other != nil {
		return other.networks
	}
	return s.networks
}

// netUsage returns the node's entry for a network, creating it if necessary.
func (n *node) netUsage(network int32) *netUse {
	for i := range n.nets {
		if n.nets[i].network == network {
			return &n.nets[i]
		}
	}
	n.nets = append(n.nets, netUse{network: network})
	return &n.nets[len(n.nets)-1]
}

// attach counts one more replica on each of the networks.
func (n *node) attach(networks []int32) {
	for _, network := range networks {
		u := n.netUsage(network)
		u.need++
		u.referenced = true
	}
}

// inMesh reports whether n is in the mesh and has an address block. Replicas with networks need
// both.
func (n *node) inMesh() bool { return n.meshNode != nil && (len(n.meshNode.Blocks) > 0 || n.getsBlock) }

// meshRefusal refuses a node that is not in the mesh or has no addresses left for the replica's
// networks.
func meshRefusal(q *request, n *node) refusal {
	switch {
	case len(q.networks) == 0:
		return refusal{}
	case n.exhausted && !n.slicesHaveRoom(q):
		return refusal{kind: refusedAddresses}
	case !n.inMesh():
		return refusal{kind: refusedMesh}
	}
	return refusal{}
}

// slicesHaveRoom reports whether the node's existing slices (subnets) have addresses for the
// requested replica. An old replica that stops first frees its addresses.
func (n *node) slicesHaveRoom(q *request) bool {
	for _, network := range q.networks {
		u := n.netUsage(network)
		need := u.need + 1
		if q.stopsFirst && q.leaving != nil && q.leaving.Node == n.name {
			need--
		}
		if need > u.capacity {
			return false
		}
	}
	return true
}

// allocateMissing allocates the first address block of each node in the mesh, and slices (subnets) for
// running replicas that predate the mesh. Down nodes are skipped until they return. NotReady nodes
// are included, because a node cannot isolate networks without a block and may be NotReady for that
// reason.
func (m *meshPass) allocateMissing() {
	for i := range m.nodes.all {
		n := &m.nodes.all[i]
		if n.meshNode == nil || n.removed || n.down() {
			continue
		}
		var err error
		if !n.inMesh() {
			err = m.allocateBlock(n)
		}
		if !slices.ContainsFunc(n.nets, func(u netUse) bool { return u.need > u.capacity }) {
			continue
		}
		slices.SortFunc(n.nets, func(a, b netUse) int { return cmp.Compare(a.network, b.network) })
		for _, u := range n.nets {
			if u.need <= u.capacity {
				continue
			}
			if err == nil {
				err = m.allocateSlices(n, []int32{u.network}, 0)
			}
			if err != nil {
				m.unserved[u.network] = cmp.Or(m.unserved[u.network], err.Error())
			}
		}
	}
}

// missingAddresses returns why one of the networks of s lacks addresses for running replicas, or
// "".
func (m *meshPass) missingAddresses(s *service) string {
	if len(m.unserved) == 0 {
		return ""
	}
	for _, network := range s.networks {
		if why := m.unserved[network]; why != "" {
			return why
		}
	}
	return ""
}

// addresses returns the allocator for blocks and slices.
func (m *meshPass) addresses() *cluster.AddressPlan {
	if m.plan == nil {
		m.plan = cluster.NewAddressPlan(m.in.Pool, m.in.Mesh, m.in.Slices)
	}
	return m.plan
}

// allocateBlock allocates another address block to n.
func (m *meshPass) allocateBlock(n *node) error {
	block, err := m.addresses().Block(n.name)
	if err != nil {
		m.markExhausted(n, err)
		return err
	}
	m.addBlock(n, cluster.NodeBlock{Node: n.name, Prefix: block})
	return nil
}

func (m *meshPass) addBlock(n *node, block cluster.NodeBlock) {
	if !n.inMesh() {
		n.freeSlices-- // the node's own address
	}
	n.getsBlock = true
	n.freeSlices += cluster.SlicesPerBlock
	m.out.plan.Blocks = append(m.out.plan.Blocks, block)
	m.out.dependOnMesh(n)
}

// allocateSlices allocates the slices (subnets) that the given networks need on n. The slices must
// hold the node's existing replicas and a number of new replicas, given by the last parameter.
// allocateSlices allocates for all networks or for none. On failure it marks n as exhausted for the
// rest of the pass.
func (m *meshPass) allocateSlices(n *node, networks []int32, more int) error {
	var made []cluster.Slice
	var blocks []cluster.NodeBlock
	for _, network := range networks {
		need, room := int(n.netUsage(network).need)+more, int(n.netUsage(network).capacity)
		for room < need {
			s, block, err := m.addresses().Slice(m.names[network], n.name, max(m.expectedContainers(network), need)-room)
			if err != nil {
				m.markExhausted(n, err)
				return err
			}
			made, room = append(made, s), room+s.Capacity()
			if block != nil {
				blocks = append(blocks, *block)
			}
		}
	}
	for _, block := range blocks {
		m.addBlock(n, block)
	}
	for _, s := range made {
		n.netUsage(m.numbers[s.Network]).capacity += int32(s.Capacity())
		n.freeSlices -= 1 << (cluster.MinSliceBits - s.Prefix.Bits())
		m.out.plan.Slices = appendDoubling(m.out.plan.Slices, s)
		m.out.dependOnMesh(n)
	}
	return nil
}

// markExhausted records that no more addresses can be allocated to n, and why.
func (m *meshPass) markExhausted(n *node, err error) {
	n.exhausted = true
	m.firstError = cmp.Or(m.firstError, err.Error())
}

// expectedContainers returns the expected maximum number of containers of a network on one node,
// based on the specs of the attached services.
func (m *meshPass) expectedContainers(network int32) int {
	if m.expected == nil {
		m.expected = make([]int, len(m.names))
		for _, s := range m.services.all {
			if len(s.networks) == 0 {
				continue
			}
			share := m.expectedPerNode(s)
			for _, n := range s.networks {
				m.expected[n] += share
			}
		}
	}
	return m.expected[network]
}

// expectedPerNode returns the expected maximum number of replicas of s on one node under its
// placement strategy. That includes the extra replicas of a start-first update.
func (m *meshPass) expectedPerNode(s *service) int {
	limit := verified.LimitOf(s.spec)
	if limit.Global {
		return limit.Slot
	}
	share := limit.Replicas
	if s.spec.Placement.Strategy != desired.Pack {
		nodes := len(m.nodes.all)
		if admitted := m.nodes.eligibleNodes(s.spec); admitted != nil {
			nodes = 0
			for _, fits := range admitted {
				if fits {
					nodes++
				}
			}
		}
		share = (limit.Replicas + max(nodes, 1) - 1) / max(nodes, 1)
	}
	if most := s.spec.Placement.MaxReplicasPerNode; most > 0 {
		share = min(share, most*limit.Slot)
	}
	return share
}

// grow allocates another address block to each node whose blocks have room for only a few more
// slices (subnets).
func (m *meshPass) grow() {
	for i := range m.nodes.all {
		n := &m.nodes.all[i]
		if !n.inMesh() || n.removed || n.down() || n.freeSlices > cluster.FewSlices {
			continue
		}
		if m.allocateBlock(n) != nil {
			return // the pool is exhausted
		}
	}
}

// release releases unused slices (subnets). A slice is unused if no accepted revision declares
// its network, or if no replica record on its node uses that network. A record stays until its
// replica is replaced, so a restart or a stop-first update keeps the slice. No slice is released
// from a node that is not Ready, or that may still run the container of a lost replica.
func (m *meshPass) release() {
	if len(m.in.Slices) == 0 {
		return
	}
	m.markUsedNetworks()
	for i := range m.in.Slices {
		s, at := &m.in.Slices[i], m.slices[i]
		n := at.node
		if n == nil || n.meshNode == nil || n.state != cluster.NodeReady || n.meshNode.UncleanSince != 0 || n.unknownNetworks {
			continue
		}
		if at.network >= 0 && n.netUsage(at.network).referenced || m.sliceInUse(s) {
			continue
		}
		m.out.plan.DropSlices = append(m.out.plan.DropSlices, cluster.SliceKey{Network: s.Network, Node: s.Node, Serial: s.Serial})
		m.out.dependOnMesh(n)
	}
	slices.SortFunc(m.out.plan.DropSlices, func(a, b cluster.SliceKey) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Network, b.Network), cmp.Compare(a.Serial, b.Serial))
	})
}

// markUsedNetworks marks the networks that replica records on each node will still use after this
// plan.
func (m *meshPass) markUsedNetworks() {
	removed := make(map[string]bool, len(m.out.plan.Remove))
	for _, id := range m.out.plan.Remove {
		removed[id] = true
	}
	for _, s := range m.services.all {
		if s.spec != nil && !s.needsWork {
			continue // a steady service has only active replicas, which attach has marked
		}
		for _, r := range s.replicas {
			n := m.nodes.named(r.Node)
			if n == nil || removed[r.ID] {
				continue
			}
			spec := s.specOf(r)
			for _, network := range s.networksFor(cmp.Or(spec, s.spec)) {
				n.netUsage(network).referenced = true
			}
			// A replica with an unknown or older spec may be attached to networks that are no longer
			// declared. Only its addresses show that.
			undeclared := spec == nil || s.other(r.SpecHash) != nil
			n.unknownNetworks = n.unknownNetworks || undeclared && active(r) && r.Addresses == ""
		}
	}
	for _, r := range m.out.plan.Create {
		s, n := m.services.find(r.Deployment, r.Service), m.nodes.named(r.Node)
		for _, network := range s.networksFor(s.specOf(&r)) {
			n.netUsage(network).referenced = true
		}
	}
}

// sliceInUse reports whether an active replica has reported an address in the slice's subnet. The
// state machine refuses to drop a slice that is in use.
func (m *meshPass) sliceInUse(s *cluster.Slice) bool {
	if m.holders == nil {
		m.holders = map[string][]*cluster.Replica{}
		for i := range m.in.Replicas {
			if r := &m.in.Replicas[i]; !r.Phase.Final() && r.Addresses != "" {
				m.holders[r.Node] = append(m.holders[r.Node], r)
			}
		}
	}
	return slices.ContainsFunc(m.holders[s.Node], func(r *cluster.Replica) bool {
		return s.Prefix.Contains(r.Addresses.In(s.Network))
	})
}
