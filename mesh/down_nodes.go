package mesh

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// A node is Down when its jacod is unreachable, but its containers and its mesh may still work.
// That happens during a slow restart of jacod, or when this node's state is stale. The firewall
// therefore rejects connections to a Down node only if the node also fails to reply to probes over
// the mesh. A node is probed when it becomes Down, and again in every round of the probe loop.

// downNodes holds the nodes that are Down. The field silent lists the Down nodes that did not reply
// to the last probe. A value is immutable once it is stored.
type downNodes struct{ down, silent []wireguard.Target }

// setDownNodes records which nodes are Down. It discards the probe results of nodes that are no
// longer Down. If such a node goes Down again, its containers may still be reachable, so an old
// result must not apply.
func (m *Mesh) setDownNodes(down []wireguard.Target) {
	for {
		old := m.downNodes.Load()
		if slices.Equal(old.down, down) {
			return
		}
		next := &downNodes{down: down}
		for _, t := range old.silent {
			if slices.Contains(down, t) {
				next.silent = append(next.silent, t)
			}
		}
		if m.downNodes.CompareAndSwap(old, next) {
			break
		}
	}
	if len(down) > 0 {
		wait.Wake(m.newDown)
	}
}

// probeDownNodes probes the Down nodes, and triggers a firewall update if the result changed. A node that
// ignores pings is not silent while its other packets arrive.
func (m *Mesh) probeDownNodes(ctx context.Context, tunnels *wireguard.Tunnels) {
	old, mtu := m.downNodes.Load(), m.currentMTU()
	if len(old.down) == 0 || mtu == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probes, err := m.deps.Prober.Probe(ctx, old.down, mtu)
	if err != nil || len(probes) != len(old.down) {
		m.deps.Logger.Warn("cannot probe the nodes that are down", "error", err)
		return // keep the previous result
	}
	next := &downNodes{down: old.down}
	for i, p := range probes {
		if !p.Answered && tunnels.State(old.down[i].Name) != wireguard.TunnelIgnoresPings {
			next.silent = append(next.silent, old.down[i])
		}
	}
	// If the swap fails, setDownNodes has changed the set and requested another probe.
	if m.downNodes.CompareAndSwap(old, next) && !slices.Equal(old.silent, next.silent) {
		wait.Wake(m.newState)
	}
}

// local returns the local settings together with the values that change while the mesh runs.
func (m *Mesh) local() Local {
	local := m.config.Local
	local.Silent = m.downNodes.Load().silent
	local.Released = m.journal.releasedSubnets()
	if ports := m.routePorts.Load(); ports != nil {
		local.RoutePorts = *ports
	}
	return local
}
