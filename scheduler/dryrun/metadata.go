package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// metadataInput is the fleet before or after a change.
type metadataInput struct {
	deployments map[string]*desired.Deployment
	trust       *signing.Trust
	position    signing.Position
}

// metadataAccess describes which containers of a fleet can reach a cloud's metadata service.
type metadataAccess struct {
	networks map[string][]string // by deployment: its networks that JACO manages and that are not internal
	blockers verified.MetadataBlockers
}

func newMetadataAccess(in metadataInput, settings desired.Cluster) metadataAccess {
	view := &verified.View{Cluster: settings, Deployments: map[string]*verified.Accepted{}}
	for name, d := range in.deployments {
		view.Deployments[name] = &verified.Accepted{Name: name, Desired: d}
	}
	declared, access := view.Networks(), metadataAccess{networks: map[string][]string{}, blockers: verified.MetadataBlockers{}}
	for _, name := range slices.Sorted(maps.Keys(in.deployments)) {
		d := in.deployments[name]
		privileges := in.trust.UnitPrivileges(in.position, name)
		for i := range d.Services {
			for _, attachment := range d.Services[i].Container.Networks {
				network := d.EngineNetwork(attachment.Network)
				if n, isManaged := declared[network]; !isManaged || n.Definition.Internal || slices.Contains(access.networks[name], network) {
					continue
				}
				access.networks[name] = append(access.networks[name], network)
				if in.trust.RestrictsMetadata {
					access.blockers.Attach(network, name, privileges)
				}
			}
		}
	}
	return access
}

// lostNetworks returns the networks without access that a deployment is on, and that are new to it or had
// access before. It returns nil if the deployment had no access.
func (a metadataAccess) lostNetworks(before metadataAccess, deployment string) []string {
	earlier := before.networks[deployment]
	if !slices.ContainsFunc(earlier, before.blockers.HasAccess) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.networks[deployment]), func(network string) bool {
		wasBlocked := slices.Contains(earlier, network) && !before.blockers.HasAccess(network)
		return a.blockers.HasAccess(network) || wasBlocked
	})
}

// metadataWarnings names the deployments that lose access to the metadata service. No replica is replaced for
// that, so the rest of the plan does not show it.
func metadataWarnings(old, next metadataInput, settings desired.Cluster, displayName func(string) string) (warnings []string) {
	if !next.trust.RestrictsMetadata {
		return nil
	}
	before := newMetadataAccess(old, settings)
	after := newMetadataAccess(next, settings)
	list := func(deployments []string) string {
		names := make([]string, len(deployments))
		for i, name := range deployments {
			names[i] = displayName(name)
		}
		return strings.Join(names, ", ")
	}
	var unprivileged []string
	for _, name := range slices.Sorted(maps.Keys(after.networks)) {
		for _, network := range after.lostNetworks(before, name) {
			blockers := after.blockers[network]
			if slices.Contains(blockers, name) {
				unprivileged = append(unprivileged, name)
				break
			}
			warnings = append(warnings, fmt.Sprintf("%s will lose access to the cloud's metadata service through network %s, because %s %s also on that network "+
				"without the privilege %s (docs/approve/privileges.md)",
				displayName(name), network, list(blockers), cluster.OneOrMany(len(blockers), "is", "are"), desired.PrivilegeCloudMetadata))
		}
	}
	if len(unprivileged) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s will lose access to the cloud's metadata service at once, also in running containers; "+
			"if a deployment uses the node's instance role, grant it the privilege %s in trust.yaml", list(unprivileged), desired.PrivilegeCloudMetadata))
	}
	return warnings
}
