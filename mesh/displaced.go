package mesh

import (
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// displacedRecheck is how often a displaced machine checks whether it has its address again. At boot, the edge may
// start before the address is configured.
const displacedRecheck = time.Second

// isDisplaced reports whether the machine lacks the address that the node had. It may be a copy of the node, with
// the same WireGuard key. Each of its handshakes would divert the node's traffic, so it configures no peers
// until it has the address, or the cluster has accepted a new one.
func (m *Mesh) isDisplaced(state *edgestate.State) bool {
	if state == nil || !state.LocalEndpoint || m.deps.HasAddress == nil {
		return false
	}
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.Name == state.Node {
			return n.Endpoint.IsValid() && !m.deps.HasAddress(n.Endpoint.Addr())
		}
	}
	return false
}
