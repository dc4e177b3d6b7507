package ingress

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// readyVerdict holds the facts that decide whether a load balancer should use this node.
type readyVerdict struct {
	drained bool
	// hasSubstitute is set if another ingress node works, answers and is not drained.
	hasSubstitute bool
	// outnumbered is set if most nodes are silent, including an ingress node. Silent nodes that the cluster
	// has declared down do not count, because they cannot be serving clients in this node's place.
	outnumbered bool
	// lacksService is set if all ready replicas of some service are on silent nodes.
	lacksService bool
	// reachesDomain is false for a domain whose ready replicas are all on silent nodes. It is empty if no node
	// is silent, and omits the domains without a ready replica.
	reachesDomain map[string]bool
}

// newReadyVerdict evaluates a state, given the nodes that do not answer.
//
// A node is not ready only if another node is likely to serve clients better. A drained node, or a node with
// a stale state, therefore needs a substitute. A node that has lost a service must be outnumbered, because the
// service may be lost to all nodes. Neither the leader nor the health of a replica is a reason.
func newReadyVerdict(state *edgestate.State, silent map[string]bool) *readyVerdict {
	v := &readyVerdict{reachesDomain: map[string]bool{}}
	answering, missing := 0, 0
	missesIngress := false
	for i := range state.Nodes {
		switch n := &state.Nodes[i]; {
		case n.Name == state.Node:
			answering++
			v.drained = n.Drained
		case !silent[n.Name]:
			answering++
			takesClients := n.Ingress && !n.Drained && !n.Down && !n.NotReady
			v.hasSubstitute = v.hasSubstitute || takesClients
		case !n.Down:
			missing++
			missesIngress = missesIngress || n.Ingress
		}
	}
	v.outnumbered = missing > answering && missesIngress
	if len(silent) == 0 {
		return v
	}
	reachesService := map[cluster.ServiceKey]bool{}
	for replica := range state.ReadyReplicas() {
		reached := !silent[replica.Node]
		reachesService[replica.Service] = reachesService[replica.Service] || reached
		if replica.Domain != "" {
			v.reachesDomain[replica.Domain] = v.reachesDomain[replica.Domain] || reached
		}
	}
	v.lacksService = slices.Contains(slices.Collect(maps.Values(reachesService)), false)
	return v
}

// isReady returns the answer for a Host header. For a route's domain, only that domain's replicas count.
func (v *readyVerdict) isReady(host string, stale bool) bool {
	if (v.drained || stale) && v.hasSubstitute {
		return false
	}
	for _, domain := range []string{host, wildcardOf(host)} {
		if reached, found := v.reachesDomain[domain]; found {
			return reached
		}
	}
	return !v.outnumbered || !v.lacksService
}
