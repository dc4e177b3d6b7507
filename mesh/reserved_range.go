package mesh

import (
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// reservedRange returns the part of the pool that the node's routes and firewall isolate. Besides the
// nodes' blocks it covers every address that the firewall lists. That includes the released subnets of
// removed nodes, whose addresses clients may have cached.
func reservedRange(state *edgestate.State, released []netip.Prefix) netip.Prefix {
	inUse := slices.Clone(released)
	for i := range state.Nodes {
		inUse = append(inUse, state.Nodes[i].Blocks...)
	}
	for i := range state.Networks {
		inUse = append(inUse, state.Networks[i].Members...)
	}
	if state.Metrics != nil {
		for _, s := range state.Metrics.Scrapers {
			inUse = append(inUse, netip.PrefixFrom(s.Address, s.Address.BitLen()))
		}
	}
	return edgestate.ReservedRange(state.Pool, inUse...)
}
