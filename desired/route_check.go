package desired

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// routes checks the routes in jaco.yaml against each other and against the deployment's services,
// secrets and published ports. It returns them sorted by domain, path and port.
func (b *builder) routes(d *Deployment) []Route {
	var out []Route
	held := map[string]*overlayRoute{}    // by key
	domains := map[string]*overlayRoute{} // the first route of each domain
	for _, r := range b.routesWithOptions() {
		rep := b.rep.forFile(r.File)
		if r.RedirectTo() == "" { // a redirect has the same file, service and secret as its target
			b.refuseSharedRoute(r)
			checkReachable(d, r.Service, place{line: r.lines["service"], name: join(r.name, "service")}, rep)
			b.checkRouteAuth(d, r, rep)
			b.checkRoutePort(r, rep)
			b.routeSecrets.addCertificate(d, r, rep)
		}
		b.needWildcard(r)
		if other := held[r.Key()]; other != nil {
			rep.addf(r.Line, r.name, "%s", duplicateRouteMessage(r, other))
			continue
		}
		held[r.Key()] = r
		if first := domains[r.Domain]; r.Domain != "" && first != nil && first.TLS != r.TLS {
			rep.addf(cmp.Or(r.lines["tls"], r.Line), join(r.name, "tls"),
				"%s has tls: %s on %s: a domain has only one certificate, so all its routes need the same tls setting",
				quoted(r.Domain), first.TLS, first.positionFrom(r.File))
		} else if first == nil {
			domains[r.Domain] = r
		}
		out = append(out, r.Route)
	}
	slices.SortFunc(out, func(a, b Route) int {
		return cmp.Or(cmp.Compare(a.Domain, b.Domain), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Listen, b.Listen))
	})
	return out
}

// positionFrom returns the route's position for a message about the given file.
func (r *overlayRoute) positionFrom(file string) string {
	if r.File == file {
		return fmt.Sprintf("line %d", r.Line)
	}
	return fmt.Sprintf("line %d of %s", r.Line, r.File)
}

// checkReachable refuses a service that does not exist or that the ingress cannot reach.
func checkReachable(d *Deployment, service string, at place, rep *report) {
	s := d.Service(service)
	if s == nil {
		rep.addf(at.line, at.name, "the compose file has no service %s", quoted(service))
		return
	}
	if owner := s.Container.Isolation.Network.Service(); owner != "" {
		rep.addf(at.line, at.name, "service %s shares the network of %s (network_mode: service:%s): route to that service instead, with the same port",
			quoted(service), quoted(owner), owner)
	}
	switch s.Container.Isolation.Network {
	case HostNetwork:
		rep.addf(at.line, at.name, "service %s uses the host network (network_mode: host) and has no address of its own; "+
			"attach it to a network, or connect to its nodes directly without a route", quoted(service))
	case NoNetwork:
		rep.addf(at.line, at.name, "service %s has no network (network_mode: none), so the ingress cannot reach it", quoted(service))
	}
}

// checkRoutePort refuses a TCP route whose port is already taken, either by JACO itself or by a
// service of the deployment that publishes it. The route and the other listener would compete for
// the port on an ingress node.
func (b *builder) checkRoutePort(r *overlayRoute, rep *report) {
	if holder := nodePortOwner(r.Listen, "tcp"); holder != "" {
		b.needAt(rep.file, forbidden, fmt.Sprintf("port %d belongs to %s; listen on another port", r.Listen, holder),
			place{line: r.lines["listen"], name: join(r.name, "listen")})
	}
	for _, p := range b.published {
		if r.Listen != 0 && p.Host == r.Listen && p.Protocol == "tcp" {
			rep.addf(r.lines["listen"], join(r.name, "listen"), "service %s publishes port %d on its nodes with `ports`; remove one of the two",
				quoted(p.service), r.Listen)
			return
		}
	}
}

// needWildcard records that a wildcard route with tls: auto needs the privilege for its domain.
func (b *builder) needWildcard(r *overlayRoute) {
	if r.TLS.Mode == TLSAuto && strings.HasPrefix(r.Domain, "*.") {
		b.needAt(r.File, privilegeDomain+r.Domain, "tls: auto on a wildcard gives a certificate that is also valid for other deployments' domains",
			place{line: r.lines["domain"], name: r.name})
	}
}

// checkWildcardZones reports new wildcard routes with tls: auto that no zone in cluster.yaml covers.
// A deployment that already has such a route is not refused, so that removing a zone does not block
// its next revision. The certificate's status reports the missing zone in that case.
func (c *conflictResolver) checkWildcardZones(name string, rep *report) {
	for what, own := range c.next[name] {
		if what.kind != resourceDomain || own.tls != TLSAuto || c.active[name][what].tls == TLSAuto {
			continue
		}
		if err := c.terms.Cluster.Ingress.DNSZones().CheckWildcard(what.name); err != nil {
			rep.forFile(own.file).addf(own.line, own.field, "refused: %s", err)
		}
	}
}
