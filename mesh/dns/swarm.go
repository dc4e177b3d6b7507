package dns

import (
	"net/netip"
	"slices"
	"strings"
)

// This file resolves the names that Docker Swarm gives to services and replicas.

// tasksPrefix starts the name that lists all replicas of a service.
const tasksPrefix = "tasks."

// tasks looks up "tasks.<service>". The service may be written in any form, but not as an alias
// with dots: tasks.example.com must stay an external name if example.com is an alias.
func (c *client) tasks(name string) found {
	rest, ok := strings.CutPrefix(name, tasksPrefix)
	if !ok || rest == c.deployment && c.qualified(name).known { // the deployment has a service named tasks
		return found{}
	}
	f := c.first(func(n *network) *group { return n.services[key{c.deployment, rest}] })
	if !f.known && !strings.Contains(rest, ".") {
		f = c.service(rest)
	}
	if !f.known && !f.ambiguous {
		f = c.qualified(rest)
	}
	if !f.known && !f.ambiguous {
		f = c.stackService(rest)
	}
	f.all = true
	return f
}

// stackService looks up "<deployment>_<service>". Deployment names contain no underscores.
func (c *client) stackService(name string) found {
	deployment, service, _ := strings.Cut(name, "_")
	return c.serviceOf(deployment, service)
}

// replica looks up one of the Endpoint.Names in the client's own deployment.
func (c *client) replica(name string) found {
	return c.first(func(n *network) *group { return n.replicas[key{c.deployment, name}] })
}

// addReplicaNames adds the Endpoint.Names of a service. The group holds the service's endpoints on
// the named network.
func (n *network) addReplicaNames(s *Service, network string, endpoints *group) {
	named := map[netip.Addr][]*group{}
	for _, e := range s.Endpoints {
		for _, name := range e.Names {
			k, address := key{strings.ToLower(s.Deployment), strings.ToLower(name)}, e.Addresses[network].Unmap()
			if n.replicas[k] == nil {
				n.replicas[k] = &group{}
			}
			named[address] = append(named[address], n.replicas[k])
		}
	}
	add := func(e endpoint, only group) {
		for _, g := range named[e.address] {
			g.add(&only)
		}
	}
	for i, e := range endpoints.local {
		add(e, group{local: endpoints.local[i : i+1]})
	}
	for i, e := range endpoints.remote {
		add(e, group{remote: endpoints.remote[i : i+1]})
	}
	for i, e := range endpoints.waiting {
		add(e, group{waiting: endpoints.waiting[i : i+1]})
	}
}

// maxTasks limits the endpoints in an answer for "tasks.<service>", so that it fits in a TCP reply.
const maxTasks = 256

// chooseAll returns the endpoints for "tasks.<service>". These are all ready endpoints, or all
// running endpoints if none is ready. A replica of the service always gets all running endpoints,
// because it may need its peers to become ready.
func (s *Server) chooseAll(g *group, source netip.Addr) []endpoint {
	out := slices.Concat(g.local, g.remote)
	if _, inside := g.find(source); inside || len(out) == 0 {
		out = append(out, g.waiting...)
	}
	out = out[:min(len(out), maxTasks)]
	now := s.options.Clock()
	for _, e := range out {
		e.lastAnswered.set(now)
	}
	return out
}
