package edgestate

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Route is a route together with its backends.
type Route struct {
	Deployment string        `json:"deployment"`
	Route      desired.Route `json:"route"`
	// Backends is sorted by slot, then by replica ID. Several routes may share the list, so it must
	// not be modified.
	Backends []Backend `json:"backends"`
	// Replacing is set while the scheduler replaces a replica of the service as planned, and not after a
	// crash or the loss of a node. The ingress then holds the requests that no backend accepts.
	Replacing bool `json:"replacing,omitempty"`
	// Maintenance is set while no client may reach the backends.
	Maintenance bool `json:"maintenance,omitempty"`
}

// Backend is a replica that a route can send requests to.
type Backend struct {
	Replica string `json:"replica"`
	Slot    int    `json:"slot"`
	Node    string `json:"node"`
	// Address is the container's address in one of its networks, with the port that the route has
	// in the replica's revision.
	Address netip.AddrPort `json:"address"`
	// HTTPS is set if the route has `scheme: https` in the replica's revision.
	HTTPS bool `json:"https,omitempty"`
	// Ready is set if the replica may receive traffic; see Endpoint.
	Ready bool `json:"ready"`
	// LastResort is set if the replica receives traffic although it is not ready, because no replica of the route is.
	LastResort bool `json:"last_resort,omitempty"`
	// Stopping is set if the replica receives no new requests, but may finish the requests in
	// flight.
	Stopping bool `json:"stopping,omitempty"`
	// Drain is how long a stopping replica's WebSockets and other tunnels may stay open.
	Drain time.Duration `json:"drain,omitempty"`
	// Canary is set if the replica has the new spec of a service with x-jaco-canary, and replicas of an earlier spec serve too.
	Canary bool `json:"canary,omitempty"`
}

// TakesTraffic reports whether the route sends requests to the backend.
func (b Backend) TakesTraffic() bool { return b.Ready || b.LastResort }

// Certificate identifies a user-supplied certificate. State is stored in plaintext, so it omits the
// certificate's content, which the edge requests separately.
type Certificate struct {
	Deployment string `json:"deployment"`
	Secret     string `json:"secret"` // RouteTLS.Secret
	// Digest is the SHA-256 of the encrypted file, in hex. It changes when the certificate changes.
	Digest string `json:"digest"`
}

// Key returns the certificate's identifier, which is used between jacod and the edge, and on disk.
func (c Certificate) Key() string { return c.Deployment + "/" + c.Secret + "/" + c.Digest }

// Routes returns the routes of the view with their backends, as the node would serve them.
func Routes(s *cluster.Snapshot, v *verified.View, node string) []Route {
	var c Cache
	b := c.newBuilder(s, v, node, nil)
	out := []Route{}
	for _, name := range c.view.names {
		out = append(out, b.routes(name)...)
	}
	return out
}

// RouteCertificates returns the user-supplied certificates that the routes of the accepted
// revisions use, ordered by deployment and secret.
func RouteCertificates(v *verified.View) []Certificate {
	var out []Certificate
	for _, name := range deploymentsWith(v, func(d *desired.Deployment) bool { return len(d.RouteSecrets) > 0 }) {
		d := v.Deployments[name].Desired
		for i := range d.RouteSecrets {
			digest := sha256.Sum256([]byte(d.RouteSecrets[i].File.Data))
			out = append(out, Certificate{Deployment: name, Secret: d.RouteSecrets[i].Name, Digest: hex.EncodeToString(digest[:])})
		}
	}
	return out
}

// hasRoutes reports whether the view has any route, including routes to the cluster's own domains.
func hasRoutes(v *verified.View) bool {
	if len(v.Cluster.Ingress.ClusterDomains()) > 0 {
		return true
	}
	for _, a := range v.Deployments {
		if a.Desired != nil && len(a.Desired.Routes) > 0 {
			return true
		}
	}
	return false
}

// routes returns a deployment's routes, in their declared order.
func (b *builder) routes(deployment string) []Route {
	a := b.view.Deployments[deployment]
	if a == nil || a.Desired == nil || len(a.Desired.Routes) == 0 {
		return nil
	}
	pools := b.pools(a)
	out := make([]Route, len(a.Desired.Routes))
	for i := range out {
		route := &a.Desired.Routes[i]
		out[i] = Route{Deployment: deployment, Route: *route, Maintenance: a.Interventions.HasMaintenance()}
		if route.RedirectTo() == "" {
			out[i].Backends = pools.withLastResort(route, pools.keepEarlierPorts(route, pools.backendsFor(route)))
			out[i].Replacing = pools.replacing[route.Service]
		}
	}
	return out
}

// candidate holds the parts of a backend that are the same for all routes to its service.
type candidate struct {
	backend  Backend // Address is not set yet
	address  netip.Addr
	outdated bool // the replica runs an earlier spec
	responds bool // see cluster.Replica.RespondsWithErrors
	specHash string
	ports    cluster.PortState
}

// pools computes and caches the backends for the routes of one deployment.
type pools struct {
	accepted   *verified.Accepted
	candidates map[string][]candidate // by service
	replacing  map[string]bool        // by service
	// backends caches the results of backendsFor. A result depends only on the service and on the
	// route's port and scheme in the current and the previous revision.
	backends map[poolKey][]Backend
	// earlierRoutes caches the routes of earlier revisions, by key.
	earlierRoutes map[*verified.Accepted]map[string]*desired.Route
	status        cluster.DeploymentStatus
}

type poolKey struct {
	service              string
	port, previousPort   uint16
	https, previousHTTPS bool
}

// pools collects the replicas of a deployment that have an address.
func (b *builder) pools(a *verified.Accepted) *pools {
	status, _ := b.snapshot.DeploymentStatus(a.Name)
	p := &pools{
		accepted: a, candidates: map[string][]candidate{}, backends: map[poolKey][]Backend{},
		earlierRoutes: map[*verified.Accepted]map[string]*desired.Route{}, status: status,
	}
	replicas := b.allReplicas(a.Name)
	p.replacing = b.replacingServices(a.Name, a.Desired, replicas)
	replicas = deleteEnded(replicas)
	ready := b.readyReplicas(replicas)
	for _, r := range replicas {
		address := b.addressOf(&r)
		if !address.IsValid() {
			continue
		}
		backend := Backend{Replica: r.ID, Slot: r.Slot, Node: r.Node, Ready: ready[r.ID], Stopping: r.Ending()}
		if backend.Stopping {
			own, _ := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
			backend.Drain = own.DrainTime()
			takesOver := func(other cluster.Replica) bool { return other.Service == r.Service && ready[other.ID] }
			if p.replacing[r.Service] && !slices.ContainsFunc(replicas, takesOver) {
				backend.Drain = min(backend.Drain, desired.DefaultDrain) // held requests wait for this replica to stop
			}
		}
		p.candidates[r.Service] = append(p.candidates[r.Service], candidate{
			backend: backend, address: address, specHash: r.SpecHash, ports: r.Ports, outdated: !a.HasSpec(r.Service, r.SpecHash),
			responds: r.RespondsWithErrors() && b.traffic[r.Node] == trafficAlways,
		})
	}
	for service, list := range p.candidates {
		markCanaries(a.Desired.Service(service), list)
		slices.SortFunc(list, func(x, y candidate) int {
			return cmp.Or(cmp.Compare(x.backend.Slot, y.backend.Slot), strings.Compare(x.backend.Replica, y.backend.Replica))
		})
	}
	return p
}

// markCanaries sets Backend.Canary for the replicas of a service. The spec is nil if the service was removed.
func markCanaries(spec *desired.Service, list []candidate) {
	servesEarlierSpec := func(c candidate) bool { return c.outdated && c.backend.Ready }
	if spec == nil || spec.Canary == 0 || !slices.ContainsFunc(list, servesEarlierSpec) {
		return
	}
	for i := range list {
		list[i].backend.Canary = !list[i].outdated
	}
}

// backendsFor returns the backends of a route. A replica with an earlier spec uses the route's port
// and scheme from the revision with that spec, so both ports serve during a rollout.
func (p *pools) backendsFor(route *desired.Route) []Backend {
	list := p.candidates[route.Service]
	key := poolKey{route.Service, route.Port, route.Port, route.HTTPS, route.HTTPS}
	if i := slices.IndexFunc(list, func(c candidate) bool { return c.outdated }); i >= 0 {
		earlier := p.accepted.Fallback()
		earlier = cmp.Or(earlier.WithSpec(route.Service, list[i].specHash), p.accepted.WithSpec(route.Service, list[i].specHash), earlier)
		if before := p.routeIn(earlier, route); before != nil {
			key.previousPort, key.previousHTTPS = before.Port, before.HTTPS
		}
	}
	if known, ok := p.backends[key]; ok {
		return known
	}
	out := make([]Backend, len(list))
	for i, c := range list {
		out[i] = c.backend
		out[i].Address, out[i].HTTPS = netip.AddrPortFrom(c.address, key.port), key.https
		if c.outdated {
			out[i].Address, out[i].HTTPS = netip.AddrPortFrom(c.address, key.previousPort), key.previousHTTPS
		}
		out[i].Ready = c.backend.Ready && !c.ports.Closed.Has(out[i].Address.Port())
	}
	p.backends[key] = out
	return out
}

// keepEarlierPorts returns the result of backendsFor, with an earlier port of the route for each
// replica that has never opened the new port. That keeps the route serving if a commit names a wrong
// port.
func (p *pools) keepEarlierPorts(route *desired.Route, backends []Backend) []Backend {
	if p.accepted.Revision == p.status.Converged {
		return backends
	}
	shared := true
	for i, c := range p.candidates[route.Service] {
		if port := backends[i].Address.Port(); c.ports.Open == "" || c.ports.Open.Has(port) || c.ports.Dropped.Has(port) {
			continue
		}
		before := p.openEarlierRoute(route, &c)
		if before == nil {
			continue
		}
		if shared {
			backends, shared = slices.Clone(backends), false
		}
		backends[i].Address, backends[i].HTTPS, backends[i].Ready = netip.AddrPortFrom(c.address, before.Port), before.HTTPS, c.backend.Ready
	}
	return backends
}

// withLastResort returns the backends of a route that has no ready replica, with Backend.LastResort set for the
// replicas that still respond. Their pages are better than the ingress's error, unless the route has its own page
// for that case.
func (p *pools) withLastResort(route *desired.Route, backends []Backend) []Backend {
	hasPage := route.Options != nil && route.Options.UnavailablePage.ContentType != ""
	if hasPage || slices.ContainsFunc(backends, Backend.TakesTraffic) {
		return backends
	}
	backends = slices.Clone(backends)
	for i, c := range p.candidates[route.Service] {
		backends[i].LastResort = c.responds && !c.ports.Closed.Has(backends[i].Address.Port())
	}
	return backends
}

// openEarlierRoute returns the newest earlier version of a route whose port is open on a replica, or
// nil. It searches back to the last converged revision, and only in revisions that have the replica's
// spec. Under another spec, the same port may serve something that the route must not expose.
func (p *pools) openEarlierRoute(route *desired.Route, c *candidate) *desired.Route {
	for a := p.accepted; a.Revision != p.status.Converged && a.Previous != nil; {
		a = a.Previous
		if before := p.routeIn(a, route); before != nil && c.ports.Open.Has(before.Port) && a.HasSpec(route.Service, c.specHash) {
			return before
		}
	}
	return nil
}

// routeIn returns the route with the same key and service in an earlier revision, or nil.
func (p *pools) routeIn(a *verified.Accepted, route *desired.Route) *desired.Route {
	if a == nil || a.Desired == nil {
		return nil
	}
	routes := p.earlierRoutes[a]
	if routes == nil {
		routes = make(map[string]*desired.Route, len(a.Desired.Routes))
		for i := range a.Desired.Routes {
			routes[a.Desired.Routes[i].Key()] = &a.Desired.Routes[i]
		}
		p.earlierRoutes[a] = routes
	}
	if before := routes[route.Key()]; before != nil && before.Service == route.Service && before.RedirectTo() == "" {
		return before
	}
	return nil
}

// addressOf returns the replica's first address that is in a declared network and in a slice
// (subnet) of the replica's own node. It returns the zero address if no address qualifies.
func (b *builder) addressOf(r *cluster.Replica) netip.Addr {
	for network, address := range r.Addresses.Sorted() {
		if _, declared := b.declared[network]; !declared {
			continue
		}
		if b.slicesOf(network).holds(r.Node, address) {
			return address
		}
	}
	return netip.Addr{}
}

// deploymentsWith returns the sorted names of the compiled deployments that match.
func deploymentsWith(v *verified.View, matches func(*desired.Deployment) bool) []string {
	var names []string
	for name, a := range v.Deployments {
		if a.Desired != nil && matches(a.Desired) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
