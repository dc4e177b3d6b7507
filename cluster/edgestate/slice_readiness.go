package edgestate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// ReadySlices returns, for each network, the slices (subnets) on this node on which containers may
// start. If any network is not ready, the map is nil and the second result gives the reason.
//
// A network is ready if all of these hold:
//   - The edge is connected, and has applied the node's current networks.
//   - The edge reports at least one slice of the network as ready, with the slice's current prefix.
//   - The tracker has seen the cluster state at the given raft index or later. A caller that read
//     an assignment at that index thus waits for the networks that came with the assignment.
func (t *Tracker) ReadySlices(index uint64, networks []string) (open map[string][]cluster.Slice, missing string) {
	switch {
	case t.problem != "":
		return nil, t.problem
	case t.AwaitedIndex() != 0:
		return nil, fmt.Sprintf("waiting for this node to catch up with the edge's configuration (log index %d)", t.AwaitedIndex())
	case t.desired == nil || t.checkedIndex < index:
		return nil, "the edge's configuration has not been computed yet"
	case t.report.Applied < t.networksIndex:
		return nil, "the edge has not applied the latest network changes yet"
	}
	open = make(map[string][]cluster.Slice, len(networks))
	for _, name := range networks {
		ready, missing := t.readySlices(name)
		if missing != "" {
			return nil, missing
		}
		open[name] = ready
	}
	return open, ""
}

// HasClaim reports whether the desired configuration reflects the view of the given claim, or a later view.
func (t *Tracker) HasClaim(claim uint64) bool { return t.checkedClaim >= claim }

// readySlices is ReadySlices for a single network.
func (t *Tracker) readySlices(network string) (open []cluster.Slice, missing string) {
	at := slices.IndexFunc(t.desired.Networks, func(n Network) bool { return n.Name == network })
	if at < 0 || len(t.desired.Networks[at].Slices) == 0 {
		return nil, fmt.Sprintf("network %s has no subnet on this node yet", network)
	}
	var reasons []string
	for _, s := range t.desired.Networks[at].Slices {
		slice := cluster.Slice{Network: network, Node: t.desired.Node, Serial: s.Serial, Prefix: s.Prefix}
		if reason := t.report.notReadyReason(&slice, t.desired.Networks[at].ReachKey()); reason != "" {
			reasons = append(reasons, reason)
			continue
		}
		open = append(open, slice)
	}
	if len(open) == 0 {
		return nil, strings.Join(reasons, "; ")
	}
	return open, ""
}

// notReadyReason returns why containers may not start on a slice (subnet), or "" if they may.
func (r *Report) notReadyReason(s *cluster.Slice, reach string) string {
	name := cluster.SliceNetwork(s.Network, s.Serial)
	for _, n := range r.Networks {
		switch {
		case n.Network != s.Network || n.Serial != s.Serial:
		case n.Prefix != s.Prefix:
			return fmt.Sprintf("network %s has subnet %s, but the cluster assigned %s", name, prefixText(n.Prefix), s.Prefix)
		case n.Ready && n.Reach != reach:
			return fmt.Sprintf("the firewall does not enforce the reach of network %s yet; if this lasts, restart jacod-edge", name)
		case n.Ready:
			return ""
		case n.Reason != "":
			return fmt.Sprintf("network %s: %s", name, n.Reason)
		default:
			return fmt.Sprintf("the firewall rules for network %s are not in place yet", name)
		}
	}
	return fmt.Sprintf("network %s has not been created yet", name)
}

func prefixText(p netip.Prefix) string {
	if !p.IsValid() {
		return "none"
	}
	return p.String()
}
