package mesh

import (
	"context"
	"net/netip"
	"sync"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// Another firewall on the machine may drop traffic that JACO's rules accept, because a drop in any
// nftables table is final. That cannot be detected reliably by reading rules. The probe loop
// therefore tests DNS and connectivity from inside the network namespaces of a few containers.

// Containers probes the network from inside this node's containers.
type Containers interface {
	// Look probes the network from inside a container's network namespace. It sends a DNS query to
	// the node, and a TCP connection attempt to the containers in Lookout.Others. An error means that no result is
	// available, usually because the container has exited.
	Look(ctx context.Context, from Lookout, mtu int) (Outlook, error)
}

// Lookout is a container on this node from which probes are sent.
type Lookout struct {
	Network string // the network's name in the engine
	Address netip.Addr
	Gateway netip.Addr
	Others  []wireguard.Target // containers to probe, one per other node; Name is the node's name
}

// Outlook is the result of probing from a Lookout.
type Outlook struct {
	Named  bool    // the node's DNS server replied
	Others []Probe // in the order of Lookout.Others
}

// maxLookouts is the maximum number of containers that one round probes from.
const maxLookouts = 4

// Messages for traffic that the kernel or another firewall drops.
const (
	noForwardingMessage      = "IP forwarding is off, so containers on this machine cannot be reached from other machines: run `sysctl -w net.ipv4.ip_forward=1`"
	blockedDNSMessage        = "DNS queries from containers get no reply; another firewall on this machine may drop them, so check that it allows UDP and TCP port 53 from the interfaces jb*"
	blockedForwardingMessage = "the nodes can reach each other but their containers cannot; another firewall on one of the two machines may drop the traffic, so check that it allows forwarding from and to jb*"
)

// lookouts chooses up to maxLookouts local containers to probe from, and the remote containers that
// each should probe. A probe needs a shared network, so lookouts picks the containers to cover as
// many other nodes as it can.
func lookouts(state *edgestate.State, here []slice) (out []Lookout) {
	skip := map[string]bool{state.Node: true} // nodes that need no probe: this node, Down nodes, and nodes that are already covered
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.Down {
			skip[n.Name] = true
		}
	}
	members := containersOf(state, here)
	for _, s := range here {
		l := Lookout{Network: s.engine, Gateway: s.prefix.Addr().Next()}
		for _, t := range members[s.network] {
			switch {
			case t.Name == state.Node && s.prefix.Contains(t.Address):
				l.Address = t.Address
			case !skip[t.Name]:
				skip[t.Name] = true
				l.Others = append(l.Others, t)
			}
		}
		if l.Address.IsValid() && (len(l.Others) > 0 || len(out) == 0) {
			if out = append(out, l); len(out) == maxLookouts {
				break
			}
			continue
		}
		for _, t := range l.Others { // a container in another local subnet may still cover these nodes
			delete(skip, t.Name)
		}
	}
	return out
}

// containersOf returns the containers on all nodes for each network that has a subnet on this node.
// Each target is named after the container's node. Stopping containers are left out.
func containersOf(state *edgestate.State, here []slice) map[string][]wireguard.Target {
	members := map[string][]wireguard.Target{}
	for _, s := range here {
		members[s.network] = nil
	}
	for i := range state.Services {
		for _, e := range state.Services[i].Endpoints {
			if e.Stopping {
				continue
			}
			for network, address := range e.Addresses.All() {
				if _, wanted := members[network]; wanted {
					members[network] = append(members[network], wireguard.Target{Name: e.Node, Address: address})
				}
			}
		}
	}
	return members
}

// blocked is the set of failures in one round of probes from inside containers. A key is the name
// of a node whose containers did not reply, or "" if DNS did not reply.
type blocked map[string]bool

// probeFromContainers runs one round of probes from inside containers.
func (m *Mesh) probeFromContainers(ctx context.Context, mtu int) blocked {
	state := m.state.Load()
	if state == nil || m.deps.Containers == nil {
		return nil
	}
	m.mu.Lock()
	from := lookouts(state, m.status.slices)
	m.mu.Unlock()
	seen, failed := make([]Outlook, len(from)), make([]error, len(from))
	var group sync.WaitGroup
	for i := range from {
		group.Go(func() { seen[i], failed[i] = m.deps.Containers.Look(ctx, from[i], mtu) })
	}
	group.Wait()
	found, listeners := blocked{}, listenerProblems(m.deps.DNS.Status())
	for i := range from {
		if failed[i] != nil {
			m.deps.Logger.Debug("cannot probe from inside a container", "network", from[i].Network, "address", from[i].Address, "error", failed[i])
			continue
		}
		if _, notServing := listeners[from[i].Gateway]; !seen[i].Named && !notServing {
			found[""] = true
		}
		for j, p := range seen[i].Others {
			if !p.Answered {
				found[from[i].Others[j].Name] = true
			}
		}
	}
	return found
}
