package preview

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// metadataAccess describes which containers of a fleet can reach a cloud's metadata service. As in package
// edgestate, a network has access if all deployments on it have the privilege.
type metadataAccess struct {
	networks map[string][]string // by deployment: its networks that JACO manages and that are not internal
	blockers map[string][]string // by network: the deployments on it that need the privilege, and lack it
}

func newMetadataAccess(deployments map[string]*desired.Deployment, settings desired.Cluster, trust *signing.Trust, at signing.Position) metadataAccess {
	view := &verified.View{Cluster: settings, Deployments: map[string]*verified.Accepted{}}
	for name, d := range deployments {
		view.Deployments[name] = &verified.Accepted{Name: name, Desired: d}
	}
	declared, access := view.Networks(), metadataAccess{networks: map[string][]string{}, blockers: map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(deployments)) {
		d := deployments[name]
		isBlocked := trust.RestrictsMetadata && !slices.Contains(trust.UnitPrivileges(at, name), desired.PrivilegeCloudMetadata)
		for i := range d.Services {
			for _, attachment := range d.Services[i].Container.Networks {
				network := d.EngineNetwork(attachment.Network)
				if n, isManaged := declared[network]; !isManaged || n.Definition.Internal || slices.Contains(access.networks[name], network) {
					continue
				}
				access.networks[name] = append(access.networks[name], network)
				if isBlocked {
					access.blockers[network] = append(access.blockers[network], name)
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
	if !slices.ContainsFunc(earlier, before.hasAccess) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.networks[deployment]), func(network string) bool {
		wasBlocked := slices.Contains(earlier, network) && !before.hasAccess(network)
		return a.hasAccess(network) || wasBlocked
	})
}

func (a metadataAccess) hasAccess(network string) bool { return len(a.blockers[network]) == 0 }

// warnOfMetadataAccess names the deployments that lose access to the metadata service. No replica is
// replaced for that, so the rest of the plan does not show it.
func (p *planner) warnOfMetadataAccess() {
	policy := cmp.Or(p.grants, p.policy)
	if !policy.RestrictsMetadata {
		return
	}
	deployments := maps.Clone(p.old)
	maps.DeleteFunc(deployments, func(name string, _ *desired.Deployment) bool { return p.removed(name) })
	maps.Copy(deployments, p.next)
	settings := p.clusterSettings()
	before, after := newMetadataAccess(p.old, settings, p.Trust, p.position()), newMetadataAccess(deployments, settings, policy, p.after)
	after.warnOfLosses(p.plan, before, p.displayName)
}

// warnOfLosses adds a warning to the plan for the deployments that have less access than before. The function
// displayName returns a deployment's name as users write it.
func (a metadataAccess) warnOfLosses(plan *Plan, before metadataAccess, displayName func(string) string) {
	list := func(deployments []string) string {
		names := make([]string, len(deployments))
		for i, name := range deployments {
			names[i] = displayName(name)
		}
		return strings.Join(names, ", ")
	}
	var unprivileged []string
	for _, name := range slices.Sorted(maps.Keys(a.networks)) {
		for _, network := range a.lostNetworks(before, name) {
			blockers := a.blockers[network]
			if slices.Contains(blockers, name) {
				unprivileged = append(unprivileged, name)
				break
			}
			plan.Warnf(status.CodeTrustChange, "%s will lose access to the cloud's metadata service through network %s, because %s %s also on that network "+
				"without the privilege %s (docs/approve/privileges.md)",
				displayName(name), network, list(blockers), cluster.OneOrMany(len(blockers), "is", "are"), desired.PrivilegeCloudMetadata)
		}
	}
	if len(unprivileged) > 0 {
		plan.Warnf(status.CodeTrustChange, "%s will lose access to the cloud's metadata service at once, also in running containers; "+
			"if a deployment uses the node's instance role, grant it the privilege %s in trust.yaml", list(unprivileged), desired.PrivilegeCloudMetadata)
	}
}
