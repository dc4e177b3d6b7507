package edgestate

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// MetadataAccess restricts the connections from containers to a cloud's metadata service.
type MetadataAccess struct {
	// Networks lists the networks on this node from which the service is reachable, sorted.
	Networks []string `json:"networks,omitempty"`
}

// metadataAccess returns the value of State.Metadata. The view must be the node's accepted view, whose
// newest revisions have the current privileges. The previous State may be nil.
//
// A network has access if all deployments on it have the privilege. Access is not granted by address,
// because containers on one bridge can impersonate each other, and because the leader could forge a
// replica's address. A network's rules are also in place before its first container starts.
func metadataAccess(accepted *verified.View, services []Service, previous *State) *MetadataAccess {
	if accepted.TrustUnreadable && previous != nil {
		return previous.Metadata
	}
	if !accepted.RestrictsMetadata {
		return nil
	}
	granted := map[string]bool{} // by network
	for i := range services {
		a := accepted.Deployments[services[i].Deployment]
		hasPrivilege := a != nil && slices.Contains(a.Allowed, desired.PrivilegeCloudMetadata)
		for _, at := range services[i].Networks {
			if soFar, seen := granted[at.Network]; soFar || !seen {
				granted[at.Network] = hasPrivilege
			}
		}
	}
	maps.DeleteFunc(granted, func(_ string, hasAccess bool) bool { return !hasAccess })
	return &MetadataAccess{Networks: slices.Sorted(maps.Keys(granted))}
}
