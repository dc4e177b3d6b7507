package edge

import (
	"context"
	"log/slog"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// pingSize is the size of nodeProbe's pings in bytes.
const pingSize = 64

// nodeProbe finds the nodes that do not answer over the mesh. It needs no jacod on either side.
type nodeProbe struct {
	pings  wireguard.Prober
	logger *slog.Logger
}

// silentNodes implements ingress.ProbeFunc. A node may ignore pings, so it is silent only if one of its
// containers does not reply to TCP either.
func (p *nodeProbe) silentNodes(ctx context.Context, state *edgestate.State) map[string]bool {
	silent := p.lostPings(ctx, state)
	if len(silent) == 0 {
		return nil
	}
	var containers []wireguard.Target
	chosen := map[string]bool{}
	for replica := range state.ReadyReplicas() {
		if silent[replica.Node] && !chosen[replica.Node] {
			chosen[replica.Node] = true
			containers = append(containers, wireguard.Target{Name: replica.Node, Address: replica.Address})
		}
	}
	answers, err := wireguard.AnswersTCP(ctx, containers)
	if err != nil {
		p.logger.Debug("cannot probe the containers of other nodes", "error", err)
		return nil
	}
	for i, answered := range answers {
		if answered {
			delete(silent, containers[i].Name)
		}
	}
	return silent
}

// lostPings returns the other nodes that do not reply to pings. If no ping can be sent, for example because
// the mesh interface is missing, it returns all of them.
func (p *nodeProbe) lostPings(ctx context.Context, state *edgestate.State) map[string]bool {
	var nodes []wireguard.Target
	lost := map[string]bool{}
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.Name != state.Node {
			lost[n.Name] = true
			nodes = append(nodes, wireguard.Target{Name: n.Name, Address: n.Address})
		}
	}
	findings, err := p.pings.Round(ctx, nodes, pingSize)
	if err != nil {
		p.logger.Debug("cannot ping the other nodes", "error", err)
	}
	for _, f := range findings {
		if !f.Lost {
			delete(lost, f.Name)
		}
	}
	return lost
}
