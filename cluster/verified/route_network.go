package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// The ingress reaches containers only through the mesh. A routed service whose networks all belong to
// the node therefore gets a route network: an internal mesh network that no other service uses.

// RouteNetworkName returns the engine name of a service's route network. The engine puts a container's
// default route and published ports on the network whose name sorts first, so this name sorts late.
func RouteNetworkName(deployment, service string) string {
	return "zz-jaco_" + deployment + "_" + service + routeNetworkSuffix
}

const routeNetworkSuffix = "_routes"

// NeedsRouteNetwork reports whether the routes of d can reach service s only through a route network.
func (n Networks) NeedsRouteNetwork(d *desired.Deployment, s *desired.Service) bool {
	return mayNeedRouteNetwork(d, s) && slices.Contains(n.Of(d, s), RouteNetworkName(d.Name, s.Name))
}

// mayNeedRouteNetwork reports whether s is routed and has only external networks. It reads only d, so it
// cannot know whether cluster.yaml or another deployment declares these networks.
func mayNeedRouteNetwork(d *desired.Deployment, s *desired.Service) bool {
	if len(d.Routes) == 0 || len(s.Container.Networks) == 0 {
		return false
	}
	for _, at := range s.Container.Networks {
		if network := networkOf(d, at.Network); !network.External || IsNetworkMode(network.Engine) {
			return false
		}
	}
	return slices.ContainsFunc(d.Routes, func(r desired.Route) bool { return len(r.PortsOf(s.Name)) > 0 })
}

// IsNetworkMode reports whether an engine network is host or none. A container on such a network cannot join another.
func IsNetworkMode(network string) bool {
	return network == string(desired.HostNetwork) || network == string(desired.NoNetwork)
}

// declareRouteNetwork declares the route network of s if s may need it. The network gets addresses only if
// Networks.Of lists it.
func (n Networks) declareRouteNetwork(a *Accepted, s *desired.Service) {
	if mayNeedRouteNetwork(a.Desired, s) {
		n[RouteNetworkName(a.Desired.Name, s.Name)] = DeclaredNetwork{
			Deployment: a.Name, Definition: desired.Network{Name: s.Name + routeNetworkSuffix, Internal: true},
		}
	}
}
