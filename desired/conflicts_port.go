package desired

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// The kinds of host port resources. Any number of deployments may publish the same port, because
// their replicas can run on different nodes. By default the ingress listens on every node, so its
// ports conflict with published ports.
const (
	resourcePublishedPort = "published" // published with `ports`, such as "80/tcp"
	resourceIngressPort   = "listened"  // used by the ingress for a route
)

// visitPortResources calls visit for the host ports that the deployment needs.
func (d *Deployment) visitPortResources(visit resourceVisitor) {
	for i := range d.Services {
		s := &d.Services[i]
		for _, p := range s.Container.Ports {
			if p.Host != 0 {
				visit(resource{resourcePublishedPort, portKey(p.Host, p.Protocol)}, declaration{file: d.Path(), field: "services." + s.Name + ".ports"}, true)
			}
		}
	}
	for i := range d.Routes {
		r := &d.Routes[i]
		at := declaration{file: r.File, line: r.Line, field: "routes"}
		if r.Listen != 0 {
			visit(resource{resourceIngressPort, portKey(r.Listen, "tcp")}, at, true)
			continue
		}
		// HTTP/3 uses UDP.
		for _, key := range []string{"80/tcp", "443/tcp", "443/udp"} {
			visit(resource{resourceIngressPort, key}, at, false)
		}
	}
}

func portKey(port uint16, protocol string) string {
	return strconv.Itoa(int(port)) + "/" + protocol
}

// checkPortConflicts reports host ports that both a service and the ingress would listen on. The
// new revision may be the side that publishes the port, or the side whose route needs it. Without
// this check, the listener that started first on each node would win. A deployment keeps the ports
// that it already has.
//
// If the ingress is limited to some nodes, an environment can place its services on the other nodes.
// It cannot rely on another environment to do so.
func (c *conflictResolver) checkPortConflicts(name string, rep *report) {
	limited := c.terms.Cluster.selectsIngressNodes()
	for _, what := range slices.SortedFunc(maps.Keys(c.next[name]), compareResources) {
		against := resource{name: what.name}
		switch what.kind {
		case resourcePublishedPort:
			against.kind = resourceIngressPort
		case resourceIngressPort:
			against.kind = resourcePublishedPort
		default:
			continue
		}
		if _, had := c.active[name][what]; had {
			continue
		}
		for _, other := range c.contenders[against] {
			held, isNew := c.effectiveResources(other)
			at, holds := held[against]
			_, has := c.active[other][against]
			// If two new revisions conflict, refuse the revision that ranks later. If the conflict
			// is within one deployment, refuse the published port rather than the route.
			first := other != name && c.compare(other, name) < 0 || other == name && what.kind == resourcePublishedPort
			foreign := c.environments[other] != c.environments[name]
			if !holds || isNew && !has && !first || limited && !foreign {
				continue
			}
			own := c.next[name][what]
			rep.forFile(own.file).addf(own.line, own.field, "%s", portConflictMessage(what, name, other, at, foreign))
			break
		}
	}
}

// portConflictMessage names the port's owner and explains how to resolve the conflict. The
// parameter foreign is true if the owner is in another environment.
func portConflictMessage(what resource, name, holder string, at declaration, foreign bool) string {
	switch {
	case foreign && what.kind == resourcePublishedPort:
		return fmt.Sprintf("refused: host port %s belongs to the ingress, for a route of deployment %s in another environment%s; "+
			"publish another port, or give the service a route",
			what.name, holder, at)
	case foreign:
		return fmt.Sprintf("refused: the ingress would listen on port %s, but deployment %s publishes it in another environment (%s); "+
			"change that service to publish another port",
			what.name, holder, at.field)
	}
	whose := "deployment " + holder
	if holder == name {
		whose = "this deployment"
	}
	const apart = "or limit the ingress to some nodes (nodes.NAME.ingress in cluster.yaml) and place the service on other nodes"
	if what.kind == resourcePublishedPort {
		return fmt.Sprintf("refused: host port %s belongs to the ingress on every node, for a route of %s%s; publish another port, give the service a route, %s",
			what.name, whose, at, apart)
	}
	return fmt.Sprintf("refused: the ingress would listen on port %s on every node, but %s publishes it (%s); "+
		"change that service to publish another port, give it a route, %s",
		what.name, whose, at.field, apart)
}
