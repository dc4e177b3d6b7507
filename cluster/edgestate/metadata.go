package edgestate

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// MetadataAccess restricts the connections from containers to a cloud's metadata service.
type MetadataAccess struct {
	// Networks lists the networks on this node from which the service is reachable, sorted.
	Networks []string `json:"networks,omitempty"`
}

// metadataAccess returns the value of State.Metadata. The view must be the node's accepted view, whose
// newest revisions have the current privileges. The previous State may be nil.
func metadataAccess(accepted *verified.View, services []Service, previous *State) *MetadataAccess {
	if accepted.TrustUnreadable && previous != nil {
		return previous.Metadata
	}
	if !accepted.RestrictsMetadata {
		return nil
	}
	networks := verified.MetadataBlockers{}
	for i := range services {
		var privileges []string
		if a := accepted.Deployments[services[i].Deployment]; a != nil {
			privileges = a.Allowed
		}
		for _, at := range services[i].Networks {
			networks.Attach(at.Network, services[i].Deployment, privileges)
		}
	}
	maps.DeleteFunc(networks, func(network string, _ []string) bool { return !networks.HasAccess(network) })
	return &MetadataAccess{Networks: slices.Sorted(maps.Keys(networks))}
}
