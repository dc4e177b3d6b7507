package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// MetadataBlockers decides which networks can reach a cloud's metadata service, under a trust policy that
// restricts that service. It maps each network to the deployments on it that lack the privilege.
//
// A network has access if all deployments on it have the privilege. Access is not granted by address,
// because containers on one bridge can impersonate each other, and because the leader could forge a
// replica's address. A network's rules are also in place before its first container starts.
type MetadataBlockers map[string][]string

// Attach records that a deployment with the given privileges is on a network.
func (b MetadataBlockers) Attach(network, deployment string, privileges []string) {
	blockers := b[network]
	if !slices.Contains(privileges, desired.PrivilegeCloudMetadata) && !slices.Contains(blockers, deployment) {
		blockers = append(blockers, deployment)
	}
	b[network] = blockers
}

// HasAccess reports whether no deployment blocks a network's access.
func (b MetadataBlockers) HasAccess(network string) bool { return len(b[network]) == 0 }
