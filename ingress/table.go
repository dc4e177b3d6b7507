package ingress

import (
	"cmp"
	"iter"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// table is an immutable routing table for HTTP requests and TCP connections.
type table struct {
	hosts     map[string]*node // by domain
	wildcards map[string]*node // "*.example.com" is stored under "example.com"
	streams   map[uint16]*stream
	routes    []*route // all HTTP routes, each once
	hasCanary bool     // a route's pool has a canary
	// generation is one more than in the previous table.
	generation uint64
	// oidcDomains is the result of oidcDomainsOf.
	oidcDomains map[string][]string

	cluster   string
	addresses []netip.Addr   // addresses of the ingress nodes
	proxies   []netip.Prefix // trusted proxies
	balancers []netip.Prefix // senders of the PROXY protocol

	loginCookies loginCookies
}

// node is one path segment in a host's routing trie.
type node struct {
	route    *route // nil when no route ends here
	children map[string]*node
	folded   map[string][]*node // the same children, by foldCase of their name
	// openEnded lists the children whose name ends with "*", the shortest first.
	openEnded []openEnded
	// restricted lists the host's routes for which Route.restricts is true. It is set only in the root
	// node.
	restricted []*route
}

// openEnded is a child that matches every segment with a prefix.
type openEnded struct {
	*node
	prefix string
}

// route is a Route with its backend pool.
type route struct {
	config Route
	pool   *pool
	// authPool holds the replicas of the auth service. It is nil unless the route has forward auth.
	authPool *pool
	// gotLoginPage is true if the auth service's last 2xx response was a login page.
	gotLoginPage atomic.Bool
	// served is nil until the first request. It passes to the route's successor in the next table.
	served atomic.Pointer[servedURLs]
	// identityHeaders are removed from requests. It is nil unless the service has a protected route.
	identityHeaders []string
	// generation identifies the newest table that has the route. It is guarded by Server.mu.
	generation uint64
}

// stream is a Stream with its backend pool.
type stream struct {
	config Stream
	pool   *pool
}

// newTable builds the routing table for a Config. It reuses unchanged routes and their pools from
// the previous table. The map known holds the backends of earlier tables, and newTable adds new
// backends to that map.
func newTable(config Config, before *table, known map[backendKey]*backend, now time.Time) *table {
	t := &table{
		hosts:     make(map[string]*node, len(config.Routes)),
		wildcards: map[string]*node{},
		streams:   make(map[uint16]*stream, len(config.Streams)),
		cluster:   config.Cluster, addresses: config.Addresses, proxies: config.TrustedProxies,
		balancers: config.ProxyProtocolFrom, loginCookies: loginCookies{config.LoginCookies, config.AuthServices},
		generation: before.generation + 1, routes: make([]*route, 0, len(config.Routes)), oidcDomains: oidcDomainsOf(config.Routes),
	}
	nodes := make([]node, len(config.Routes)) // one allocation for all hosts
	identityHeaders := identityHeadersByService(config.Routes)
	for i := range config.Routes {
		wanted := &config.Routes[i]
		r := before.exactRoute(wanted.Domain, wanted.Path)
		names := identityHeaders[wanted.serviceKey()]
		if r == nil || !r.config.equal(wanted) || !slices.Equal(r.identityHeaders, names) {
			var oldPool, oldAuthPool *pool
			var served *servedURLs
			if r != nil {
				oldPool, oldAuthPool = r.pool, r.authPool
				served = r.served.Load()
			} else if root := before.exactRoute(wanted.Domain, "/"); root != nil {
				served = root.served.Load() // the new route takes over some of its URLs
			}
			r = &route{config: *wanted, pool: newPool(&wanted.Target, known), identityHeaders: names}
			r.served.Store(served)
			r.pool.follow(oldPool, now)
			if wanted.Auth != nil && wanted.Auth.Forward != nil {
				r.authPool = newPool(&Target{Backends: wanted.AuthBackends, Replacing: wanted.AuthReplacing}, known)
				r.authPool.follow(oldAuthPool, now)
			}
			r.countBackends(1)
		}
		if r.generation != t.generation {
			r.generation, t.routes = t.generation, append(t.routes, r)
		}
		t.hasCanary = t.hasCanary || r.pool.hasCanary
		t.add(r, &nodes[i])
	}
	for i := range config.Streams {
		wanted := &config.Streams[i]
		old := cmp.Or(before.streams[wanted.Listen], &stream{})
		s := &stream{config: *wanted, pool: old.pool}
		if s.pool == nil || !old.config.equal(&wanted.Target) {
			s.pool = newPool(&wanted.Target, known)
			s.pool.follow(old.pool, now)
		}
		t.streams[wanted.Listen] = s
	}
	return t
}

// releaseReplaced closes the idle connections to the backends that accept HTTP requests in t, but no
// longer in its successor. Such a replica may be gone, or may come back in a new container.
func (t *table) releaseReplaced() {
	for _, r := range t.routes {
		if r.generation == t.generation {
			r.countBackends(-1)
		}
	}
}

// countBackends adds delta to backend.routes of the route's backends, and disconnects a backend that has
// no route before or afterwards. A request that began with an old table can open a connection to such a
// backend.
func (r *route) countBackends(delta int) {
	for _, p := range []*pool{r.pool, r.authPool} {
		if p == nil {
			continue
		}
		for _, b := range p.backends {
			if b.routes == 0 || b.routes+delta == 0 {
				b.disconnect()
			}
			b.routes += delta
		}
	}
}

// live returns the backends that a Config still references, including backends that accept no new
// requests. It takes them from the map known.
func (t *table) live(config Config, known map[backendKey]*backend) map[backendKey]*backend {
	out := make(map[backendKey]*backend, len(known))
	keep := func(target *Target) {
		for i := range target.Backends {
			key := target.Backends[i].key()
			out[key] = known[key]
		}
	}
	for i := range config.Routes {
		keep(&config.Routes[i].Target)
		keep(&Target{Backends: config.Routes[i].AuthBackends})
	}
	for i := range config.Streams {
		keep(&config.Streams[i].Target)
	}
	return out
}

// awaitsReplica reports whether the requests to a service are held until its next replica is ready.
func (t *table) awaitsReplica(service cluster.ServiceKey) bool {
	return slices.ContainsFunc(t.routes, func(r *route) bool {
		isService := r.config.Deployment == service.Deployment && r.config.Service == service.Service
		return isService && r.pool.replacing && len(r.pool.backends) == 0
	})
}

// hostNode returns the map and the key under which a route's domain is stored.
func (t *table) hostNode(domain string) (hosts map[string]*node, name string) {
	if parent, wild := strings.CutPrefix(domain, "*."); wild {
		return t.wildcards, parent
	}
	return t.hosts, domain
}

// exactRoute returns the route with exactly this domain and path, or nil.
func (t *table) exactRoute(domain, path string) *route {
	hosts, name := t.hostNode(domain)
	n := hosts[name]
	for segment := range segments(path) {
		if n == nil {
			return nil
		}
		n = n.children[segment]
	}
	if n == nil {
		return nil
	}
	return n.route
}

// add inserts a route into the table. For a new host, the preallocated node spare becomes the root
// of the host's trie. If two routes have the same domain and path, the first route wins.
func (t *table) add(r *route, spare *node) {
	hosts, name := t.hostNode(r.config.Domain)
	n := hosts[name]
	if n == nil {
		n = spare
		hosts[name] = n
	}
	root := n
	for segment := range segments(r.config.Path) {
		child := n.children[segment]
		if child == nil {
			child = &node{}
			if n.children == nil {
				n.children, n.folded = map[string]*node{}, map[string][]*node{}
			}
			n.children[segment] = child
			n.folded[foldCase(segment)] = append(n.folded[foldCase(segment)], child)
			if prefix, found := strings.CutSuffix(segment, "*"); found {
				n.openEnded = append(n.openEnded, openEnded{child, prefix})
				slices.SortFunc(n.openEnded, func(a, b openEnded) int { return cmp.Compare(len(a.prefix), len(b.prefix)) })
			}
		}
		n = child
	}
	if n.route == nil {
		n.route = r
		if r.config.restricts() {
			root.restricted = append(root.restricted, r)
		}
	}
}

// lookup finds the routes for a request. The boolean result reports whether the host has any route.
func (t *table) lookup(host string, u *url.URL) (m match, known bool) {
	n := t.hosts[host]
	if n == nil {
		if _, parent, found := strings.Cut(host, "."); found {
			n = t.wildcards[parent]
		}
	}
	if n == nil {
		return match{}, false
	}
	m = n.match(rawPath(u))
	m.table = t
	return m, true
}

// find returns the route with the longest path that is a prefix of the request's path, or nil.
func (n *node) find(path iter.Seq[string]) *route {
	found := n.route
	for segment := range path {
		for _, child := range n.openEnded {
			if strings.HasPrefix(segment, child.prefix) {
				found = child.route
			}
		}
		if n = n.child(segment); n == nil {
			break
		}
		if n.route != nil {
			found = n.route
		}
	}
	return found
}

// child returns the child node for a segment of a request path. If the exact segment has no match,
// child retries without the segment's matrix parameters (";v=1").
func (n *node) child(segment string) *node {
	if child := n.children[segment]; child != nil {
		return child
	}
	return n.children[withoutParameters(segment)]
}

// hostName normalizes a Host header. It lower-cases the name and removes the port and any trailing
// dot.
func hostName(host string) string {
	if strings.IndexByte(host, ':') >= 0 {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// allowed reports whether client is in one of prefixes. An empty list allows every client.
func allowed(prefixes []netip.Prefix, client netip.Addr) bool {
	if len(prefixes) == 0 {
		return true
	}
	client = client.Unmap().WithZone("")
	for _, prefix := range prefixes {
		if prefix.Contains(client) {
			return true
		}
	}
	return false
}
