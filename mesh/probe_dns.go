package mesh

import (
	"maps"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// A node can send heartbeats while its containers are unreachable, for example if its edge has stopped and
// WireGuard runs in userspace. DNS answers avoid such a node. Confirming a broken tunnel takes up to 44 s, so a node
// that becomes NotReady is probed at once, and one lost ping is then enough.

// PeerFailure is the evidence that a peer is unreachable.
type PeerFailure int

// The values of PeerFailure. The zero value means that there is no evidence.
const (
	LostPing         PeerFailure = iota + 1 // other packets may still arrive
	ConfirmedFailure                        // see edgestate.PeerStatus.Unreachable
)

// isUnreachable reports whether DNS answers should avoid a node.
func isUnreachable(n *edgestate.Node, failure PeerFailure) bool {
	return failure == ConfirmedFailure || failure == LostPing && n.NotReady
}

// setPeerFailures stores the failures in a round of probes, and triggers a DNS update if they have changed.
func (m *Mesh) setPeerFailures(peers []edgestate.PeerStatus, tunnels *wireguard.Tunnels) {
	failures := map[string]PeerFailure{}
	for _, p := range peers {
		if p.Unreachable {
			failures[p.Node] = ConfirmedFailure
		} else if tunnels.State(p.Node) == wireguard.TunnelUnknown {
			failures[p.Node] = LostPing
		}
	}
	if old := m.peerFailures.Swap(&failures); !maps.Equal(*old, failures) {
		wait.Wake(m.newDNSState)
	}
}

// notReadyPeers returns the names of the other nodes that are NotReady.
func notReadyPeers(state *edgestate.State) (names []string) {
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.NotReady && n.Name != state.Node {
			names = append(names, n.Name)
		}
	}
	return names
}
