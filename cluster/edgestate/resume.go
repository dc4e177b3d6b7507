package edgestate

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// Summary returns a small copy of e with only the data that the next Build needs: the node's
// networks and their services. It also keeps Metadata, Counterparts, and Metrics, which a restarted jacod needs before
// it can build a State. The copy has no nodes, routes, members or endpoints. Any data that the copy shares
// with e is never modified.
func (e *State) Summary() *State {
	kept := &State{Cluster: e.Cluster, Node: e.Node, Index: e.Index, Networks: slices.Clone(e.Networks), Services: slices.Clone(e.Services), Metrics: e.Metrics}
	kept.Metadata, kept.Counterparts = e.Metadata, e.Counterparts
	for i := range kept.Networks {
		kept.Networks[i].Members = nil
	}
	for i := range kept.Services {
		kept.Services[i].Endpoints = nil
	}
	return kept
}

// stateIndex indexes the networks and services of the previous State.
type stateIndex struct {
	networks map[string]*Network
	services map[string][]Service // by deployment
}

// indexState indexes the previous State. It ignores a state from another node or cluster.
func indexState(previous *State, cluster, node string) stateIndex {
	k := stateIndex{}
	if previous == nil || previous.Cluster != cluster || previous.Node != node {
		return k
	}
	k.networks = make(map[string]*Network, len(previous.Networks))
	for i := range previous.Networks {
		k.networks[previous.Networks[i].Name] = &previous.Networks[i]
	}
	k.services = make(map[string][]Service, len(previous.Networks))
	for rest := previous.Services; len(rest) > 0; { // sorted by deployment
		n := 1
		for n < len(rest) && rest[n].Deployment == rest[0].Deployment {
			n++
		}
		k.services[rest[0].Deployment], rest = rest[:n], rest[n:]
	}
	return k
}

// keptNetwork returns the previous State's definition of the network to which a slice (subnet)
// belongs. It returns nil if the previous State did not contain the slice.
//
// A network that is no longer declared may still have containers that are shutting down or waiting
// for their replacements. Those containers stay connected and isolated for as long as the slice
// exists. Only slices that the node already had are kept, so a leader cannot make the node create a
// network that the node never accepted, or extend a network that was removed.
func (b *builder) keptNetwork(s *cluster.Slice) *Network {
	n := b.previous.networks[s.Network]
	if n == nil || !slices.Contains(n.Slices, Slice{Serial: s.Serial, Prefix: s.Prefix}) {
		return nil
	}
	return n
}

// keepServices lets the remaining containers of removed services and networks be resolved, and use
// DNS, until they exit. It adds the services of the previous State that no revision declares any
// more to the map found, and returns their names. For the other services, it retains the
// attachments to networks that are no longer declared.
func (b *builder) keepServices(deployment string, found map[string]*Service) (kept []string) {
	for _, old := range b.previous.services[deployment] {
		s := found[old.Name]
		if s == nil {
			s = &Service{Deployment: deployment, Name: old.Name, Published: old.Published, DNS: slices.Clone(old.DNS), Endpoints: []Endpoint{}}
			s.Environment, s.EnvironmentAliases, s.Neighbours = old.Environment, slices.Clone(old.EnvironmentAliases), old.Neighbours
		}
		for _, at := range old.Networks {
			_, declared := b.declared[at.Network]
			if b.local[at.Network] && (!declared || found[old.Name] == nil) {
				s.attach(at)
			}
		}
		if found[old.Name] == nil && len(s.Networks) > 0 {
			found[old.Name] = s
			kept = append(kept, old.Name)
		}
	}
	return kept
}
