package agent

import (
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// On a network of the node, the engine resolves names, and it does so before it queries the mesh's DNS server. A
// container gets its service's names as aliases there. It also gets a link for each name of its own deployment. The
// engine never resolves a linked name to another container, so a foreign service called db cannot hide the
// deployment's own db.

// meshLinkTarget is the name of no container. The engine forwards a name that is linked to it to the mesh's DNS server.
const meshLinkTarget = "jaco-mesh"

// defaultBridge is the engine's default network.
const defaultBridge = "bridge"

// supportsNames reports whether the engine accepts aliases and links on a network.
func supportsNames(network string) bool {
	return network != defaultBridge && !verified.IsNetworkMode(network)
}

// serviceNames returns the names by which clients find a service: web, web.shop and shop_web.
func serviceNames(d *desired.Deployment, s *desired.Service) []string {
	return append([]string{s.Name}, desired.FolderAliases(d.Name, s.Name)...)
}

// linkTarget returns the alias that only the replicas of s have.
func linkTarget(d *desired.Deployment, s *desired.Service) string {
	return "jaco_" + d.Name + "_" + s.Name
}

// deploymentLinks returns a container's links to the services of d that share a network with it, as "TARGET:NAME". The mesh
// resolves a service that shares a mesh network, because only the mesh knows readiness and the other nodes.
func deploymentLinks(d *desired.Deployment, attachments []attachment) (links []string) {
	for i := range d.Services {
		other, target := &d.Services[i], ""
		for _, at := range other.Container.Networks {
			network := d.EngineNetwork(at.Network)
			shared := slices.IndexFunc(attachments, func(own attachment) bool { return own.network == network })
			switch {
			case shared < 0:
			case attachments[shared].managed:
				target = meshLinkTarget
			case target == "" && supportsNames(network):
				target = linkTarget(d, other)
			}
		}
		if target == "" {
			continue
		}
		for _, name := range serviceNames(d, other) {
			links = append(links, target+":"+name)
		}
	}
	return links
}

// hidesService reports whether the alias name on a network would hide a service from a container of another deployment.
// Only the containers of earlier releases are at risk, because they have no links.
func hidesService(view *verified.View, containers []*observation, deployment, network, name string) bool {
	return slices.ContainsFunc(containers, func(c *observation) bool {
		_, attached := c.Networks[network]
		other := c.Labels[engine.LabelDeployment]
		if !attached || len(c.Networks) == 1 || c.HasLinks || c.Status.Ended() || other == deployment {
			return false
		}
		a := view.Deployments[other]
		return a != nil && a.Desired != nil && a.Desired.Service(name) != nil
	})
}

// addNodeNetworkNames adds the aliases and links for the node's networks to the spec of a new container. A one-off
// command gets no aliases. The parameter containers lists this node's containers.
func addNodeNetworkNames(spec *engine.ContainerSpec, a *action, containers []*observation) {
	d := a.accepted.Desired
	for i, at := range a.attachments {
		if at.managed || !supportsNames(at.network) {
			continue
		}
		if spec.Links == nil {
			spec.Links = map[string][]string{}
		}
		spec.Links[at.network] = deploymentLinks(d, a.attachments)
		if cluster.IsExecService(a.replica.Service) {
			continue
		}
		names := slices.DeleteFunc(serviceNames(d, a.service), func(name string) bool { return hidesService(a.view, containers, d.Name, at.network, name) })
		names = slices.Concat(names, at.aliases, []string{linkTarget(d, a.service)})
		spec.Networks[i].Aliases = slices.Compact(slices.Sorted(slices.Values(names)))
	}
}
