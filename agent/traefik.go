package agent

import (
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Traefik's Docker provider reads its routes from containers. The labels in this file give it the same result as under
// Docker Compose. They are not part of the spec hash, so only new containers get them.

const (
	labelTraefikNetwork      = "traefik.docker.network"
	labelTraefikSwarmNetwork = "traefik.swarm.network" // Traefik refuses a container that has both labels
)

// addComposeLabels adds the labels from which Traefik derives the default names of a container's router and service,
// and its default rule. Without them, each replica would define the router differently, and Traefik would drop it.
//
// The underscore makes the project name invalid, so no Compose command selects the container. Traefik drops the
// underscore from the names. Labels that the compose file sets are kept.
func addComposeLabels(spec *engine.ContainerSpec, service string) {
	for label, value := range map[string]string{engine.LabelComposeProject: "_" + spec.Deployment, engine.LabelComposeService: service} {
		if _, set := spec.Container.Labels[label]; !set {
			spec.Labels[label] = value
		}
	}
}

// addTraefikNetwork selects the network through which Traefik reaches a container with several networks. Traefik picks a
// random network if it does not find the configured name, and a mesh network or its bridge may have a new name.
func addTraefikNetwork(spec *engine.ContainerSpec, a *action) {
	_, forSwarm := spec.Container.Labels[labelTraefikSwarmNetwork]
	if len(a.attachments) < 2 || forSwarm || a.service.HiddenFromTraefik() {
		return
	}
	chosen := slices.IndexFunc(a.attachments, func(at attachment) bool { return at.network == spec.Container.Labels[labelTraefikNetwork] })
	if chosen < 0 {
		proxied := traefikNetworks(a.view)
		chosen = slices.IndexFunc(a.attachments, func(at attachment) bool { return proxied[at.network] })
	}
	if chosen < 0 && len(a.attachments) == 2 && a.attachments[1].forRoutes {
		chosen = 0 // the only network in the compose file
	}
	if chosen >= 0 {
		spec.Labels[labelTraefikNetwork] = spec.Networks[chosen].Network
	}
}

// traefikNetworks returns the engine names of the networks of all services that run Traefik.
func traefikNetworks(view *verified.View) map[string]bool {
	networks := map[string]bool{}
	for _, a := range view.Deployments {
		if a.Desired != nil {
			addTraefikNetworks(networks, a.Desired)
		}
	}
	return networks
}

func addTraefikNetworks(networks map[string]bool, d *desired.Deployment) {
	for i := range d.Services {
		if s := &d.Services[i]; s.RunsTraefik() {
			for _, at := range s.Container.Networks {
				networks[d.EngineNetwork(at.Network)] = true
			}
		}
	}
}
