package desired

import (
	"maps"
	"slices"
	"strings"
)

// joinedNetwork parses the network mode "service:NAME". It converts "container:NAME" to that form
// if NAME is the container_name of a service.
func (b *builder) joinedNetwork(text string) NetworkMode {
	if name, found := strings.CutPrefix(text, "container:"); found && name != "" {
		for _, service := range slices.Sorted(maps.Keys(b.project.Services)) {
			if b.project.Services[service].ContainerName == name {
				return NetworkMode(serviceNetwork + service)
			}
		}
	}
	return NetworkMode(text)
}

// shareNetworks validates and configures the services that share another service's network
// namespace.
func (b *builder) shareNetworks(d *Deployment) {
	for i := range d.Services {
		s := &d.Services[i]
		name := s.Container.Isolation.Network.Service()
		if name == "" {
			continue
		}
		at := []string{"services", s.Name, "network_mode"}
		owner := d.Service(name)
		switch {
		case owner == nil:
			b.failf(at, "there is no service %s", quoted(name))
		case owner.Container.Isolation.Network == HostNetwork:
			b.failf(at, "service %s uses the host network: set network_mode: host here too", quoted(name))
		case owner.Container.Isolation.Network.Service() != "":
			b.failf(at, "service %s also shares another service's network; name the service that owns the network", quoted(name))
		case b.triggers[name] != nil, b.triggers[s.Name] != nil:
			b.failf(at, "a job under jobs cannot share a network namespace; use networks instead")
		case owner.Mode != Global && owner.Replicas > 1:
			b.failf(at, "service %s has %d replicas, and only a single replica's network can be shared; "+
				"use a separate deployment for each replica, or run both services with deploy.mode: global", quoted(name), owner.Replicas)
		default:
			b.shareNetwork(s, owner)
		}
	}
}

// shareNetwork configures s to run alongside the service that owns its network namespace. The
// service s inherits the owner's placement and replica count, and depends on the owner.
func (b *builder) shareNetwork(s, owner *Service) {
	c, at := &s.Container, []string{"services", s.Name}
	if len(c.Ports) > 0 {
		b.failf(append(at, "ports"), "publish the ports in service %s, whose network this service shares", quoted(owner.Name))
	}
	for _, field := range []string{"hostname", "domainname", "extra_hosts", "dns", "dns_search", "dns_opt"} {
		if place := append(slices.Clone(at), field); b.has(place) {
			b.notef(place, "ignored: this service shares the network of service %s and uses its setting", quoted(owner.Name))
		}
	}
	c.Hostname, c.DomainName, c.ExtraHosts, c.DNS, c.DNSSearch, c.DNSOptions = "", "", nil, nil, nil, nil
	s.Mode, s.Replicas, s.Placement = owner.Mode, owner.Replicas, owner.Placement
	s.Update.Order = StopFirst // two replicas in one namespace would need the same ports
	if s.Rollback != nil {
		s.Rollback.Order = StopFirst
	}
	if !slices.ContainsFunc(s.DependsOn, func(on Dependency) bool { return on.Service == owner.Name && on.Required }) {
		s.DependsOn = slices.DeleteFunc(s.DependsOn, func(on Dependency) bool { return on.Service == owner.Name })
		s.DependsOn = append(s.DependsOn, Dependency{Service: owner.Name, Condition: Started, Required: true})
		slices.SortFunc(s.DependsOn, func(a, b Dependency) int { return strings.Compare(a.Service, b.Service) })
	}
}
