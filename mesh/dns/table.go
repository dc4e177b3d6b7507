package dns

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// table is a Config indexed for lookups, with all names in lower case. It is immutable.
type table struct {
	listeners map[netip.Addr]string // network name by listener address
	clients   map[netip.Addr]*client
	networks  map[string]*network
	upstreams []netip.AddrPort
	pool      netip.Prefix
	metrics   netip.Addr
	marks     marks
	// counterparts holds Config.Counterparts, by environment and folder.
	counterparts map[string]map[string]string
	serviceNames map[string][]string // see Config.ServiceNames
	// replaced is closed when a newer table replaces this one.
	replaced chan struct{}
}

// client is a configured Client, or a placeholder for an unknown source address.
type client struct {
	known        bool
	deployment   string
	environment  string
	counterparts map[string]string // of the client's environment, by folder
	// anyCounterparts is table.counterparts for an unknown client, and nil otherwise.
	anyCounterparts map[string]map[string]string
	networks        []*network // for an unknown client, the listener's network if there is one
	upstreams       []netip.AddrPort
	neighbours      bool // see Client.Neighbours
	confined        bool // the client is only on internal networks
}

// network holds the names that exist on one network.
type network struct {
	internal bool
	services map[key]*group
	aliases  map[key]*group // a key with an empty deployment combines all deployments
	// environments holds the aliases of each environment on the network. Service.EnvironmentAliases
	// are only here and under their own deployment.
	environments map[string]map[string]*group
	replicas     map[key]*group // by Endpoint.Names
	// byName indexes services by name only, for clients whose deployment is unknown.
	byName map[string]*candidates
	// providers lists the deployments of an environment that have a service of a given name.
	providers   map[environmentKey][]string
	deployments map[string]bool
	owners      map[netip.Addr]string // replica names for PTR records, including replicas that are not ready
}

// key is a name within a deployment.
type key struct{ deployment, name string }

// environmentKey is a name within an environment.
type environmentKey struct{ environment, name string }

// candidates describes the services that have the same name on a network.
type candidates struct {
	group     *group
	ambiguous bool // several deployments have a service of this name
}

// group holds the endpoints behind one name on one network. They belong to one service, or to all
// services that share an alias.
type group struct {
	service, deployment string     // empty for an alias
	local, remote       []endpoint // ready endpoints
	waiting             []endpoint // running but not ready, local endpoints first
}

// endpoint is a replica on one network.
type endpoint struct {
	address      netip.Addr
	slot         int
	name         string // "<slot>.<service>.<deployment>.", for SRV and PTR
	lastAnswered *mark
	unreachable  bool // see Endpoint.Unreachable
}

// newTable builds the lookup table for a Config, without retaining the Config. The parameter
// earlier holds the previous table's record of when each address was last answered. It is nil for
// the first table of the process.
func newTable(c Config, earlier marks, now time.Time) *table {
	t := &table{
		listeners: make(map[netip.Addr]string, len(c.Listeners)),
		clients:   make(map[netip.Addr]*client, len(c.Clients)),
		networks:  map[string]*network{},
		upstreams: slices.Clone(c.Upstreams),
		pool:      c.Pool,
		metrics:   c.Metrics,
		replaced:  make(chan struct{}),
	}
	t.serviceNames = c.ServiceNames
	marking := newMarker(earlier, now)
	t.marks = marking.marks
	for _, l := range c.Listeners {
		t.listeners[l.Address.Unmap()] = l.Network
		t.network(l.Network)
	}
	for i := range c.Services {
		t.addService(&c.Services[i], marking)
	}
	for _, name := range c.Internal {
		t.network(name).internal = true
	}
	t.counterparts = map[string]map[string]string{}
	for _, other := range c.Counterparts {
		if t.counterparts[other.Environment] == nil {
			t.counterparts[other.Environment] = map[string]string{}
		}
		t.counterparts[other.Environment][other.Folder] = other.Deployment
	}
	for i := range c.Clients {
		t.addClient(&c.Clients[i])
	}
	return t
}

func (t *table) network(name string) *network {
	n := t.networks[name]
	if n == nil {
		n = &network{
			services: map[key]*group{}, aliases: map[key]*group{}, replicas: map[key]*group{}, byName: map[string]*candidates{},
			environments: map[string]map[string]*group{}, deployments: map[string]bool{}, owners: map[netip.Addr]string{},
			providers: map[environmentKey][]string{},
		}
		t.networks[name] = n
	}
	return n
}

func (t *table) addClient(c *Client) {
	out := &client{known: true, deployment: strings.ToLower(c.Deployment), environment: c.Environment, neighbours: c.Neighbours, confined: len(c.Networks) > 0}
	out.counterparts = t.counterparts[c.Environment]
	for _, name := range c.Networks {
		n := t.network(name)
		out.networks = append(out.networks, n)
		out.confined = out.confined && n.internal
	}
	for _, u := range c.Upstreams {
		// Ignore upstreams that the node can reach but the container may not: the node's loopback
		// and, on an ingress node, any container.
		if !t.pool.Contains(u.Addr().Unmap()) && !u.Addr().IsLoopback() {
			out.upstreams = append(out.upstreams, u)
		}
	}
	if len(c.Upstreams) > 0 && out.upstreams == nil {
		out.upstreams = []netip.AddrPort{} // empty but not nil, so that Server.forward does not fall back to the node's resolvers
	}
	t.clients[c.Address.Unmap()] = out
}

func (t *table) addService(s *Service, marking *marker) {
	service, deployment := strings.ToLower(s.Name), strings.ToLower(s.Deployment)
	for _, at := range s.Networks {
		n := t.network(at.Network)
		n.deployments[deployment] = true
		all := n.endpoints(s, at.Network, marking)
		g := n.services[key{deployment, service}]
		if g == nil {
			g = &group{service: service, deployment: deployment}
			n.services[key{deployment, service}] = g
			name := environmentKey{s.Environment, service}
			n.providers[name] = append(n.providers[name], deployment)
		}
		g.add(all)
		n.addReplicaNames(s, at.Network, all)
		switch other := n.byName[service]; {
		case other == nil:
			n.byName[service] = &candidates{group: g}
		case other.group != g:
			other.ambiguous = true
		}
		n.addAliases(s, at.Aliases, all)
	}
}

// addAliases adds a service's endpoints under its aliases, which other services may share.
func (n *network) addAliases(s *Service, aliases []string, endpoints *group) {
	if n.environments[s.Environment] == nil {
		n.environments[s.Environment] = map[string]*group{}
	}
	for _, alias := range aliases {
		name := strings.ToLower(strings.TrimSuffix(alias, "."))
		addToGroup(n.aliases, key{strings.ToLower(s.Deployment), name}, endpoints)
		addToGroup(n.environments[s.Environment], name, endpoints)
		if !slices.Contains(s.EnvironmentAliases, alias) {
			addToGroup(n.aliases, key{"", name}, endpoints)
		}
	}
}

func addToGroup[K comparable](groups map[K]*group, name K, endpoints *group) {
	if groups[name] == nil {
		groups[name] = &group{}
	}
	groups[name].add(endpoints)
}

// endpoints returns the endpoints of a service on the named network. It also records every address
// in n.owners, even if it will not appear in answers.
func (n *network) endpoints(s *Service, name string, marking *marker) *group {
	g := &group{}
	for _, e := range s.Endpoints {
		address := e.Addresses[name].Unmap()
		if !address.Is4() {
			continue // the mesh is IPv4 only
		}
		full := strconv.Itoa(e.Slot) + "." + s.Name + "." + s.Deployment + "."
		n.owners[address] = full
		switch at := (endpoint{address, e.Slot, full, marking.of(address), e.Unreachable}); {
		case !e.Ready && !e.Running:
		case !e.Ready && e.Local:
			g.waiting = slices.Insert(g.waiting, 0, at)
		case !e.Ready:
			g.waiting = append(g.waiting, at)
		case e.Local:
			g.local = append(g.local, at)
		default:
			g.remote = append(g.remote, at)
		}
	}
	return g
}

func (g *group) add(other *group) {
	g.local = append(g.local, other.local...)
	g.remote = append(g.remote, other.remote...)
	g.waiting = append(g.waiting, other.waiting...)
}

// ready reports whether the group has a ready endpoint.
func (g *group) ready() bool { return len(g.local)+len(g.remote) > 0 }

// preferredRemote returns the ready remote endpoints. It omits the unreachable ones, unless no other endpoint is ready.
func (g *group) preferredRemote() []endpoint {
	unreachable := func(e endpoint) bool { return e.unreachable }
	if !slices.ContainsFunc(g.remote, unreachable) {
		return g.remote
	}
	if reachable := slices.DeleteFunc(slices.Clone(g.remote), unreachable); len(g.local)+len(reachable) > 0 {
		return reachable
	}
	return g.remote
}

// slot returns the subset of the group that belongs to one slot.
func (g *group) slot(slot int) *group {
	of := func(all []endpoint) []endpoint {
		return slices.DeleteFunc(slices.Clone(all), func(e endpoint) bool { return e.slot != slot })
	}
	return &group{service: g.service, deployment: g.deployment, local: of(g.local), remote: of(g.remote), waiting: of(g.waiting)}
}

// find returns the group's endpoint with the given address.
func (g *group) find(address netip.Addr) (endpoint, bool) {
	for _, part := range [3][]endpoint{g.waiting, g.local, g.remote} {
		if i := slices.IndexFunc(part, func(e endpoint) bool { return e.address == address }); i >= 0 {
			return part[i], true
		}
	}
	return endpoint{}, false
}

// client identifies the client of a query by its source address and by the listener that received
// it. An unknown source may be a container that is not in the state yet, or a manually created
// container. Such a client is assumed to be on the listener's network, because its query arrived on
// that network's bridge.
func (t *table) client(source, listener netip.Addr) *client {
	if c := t.clients[source]; c != nil {
		return c
	}
	c := &client{confined: true, anyCounterparts: t.counterparts} // forward no queries if the listener is being removed
	if n := t.networks[t.listeners[listener]]; n != nil {
		c.networks, c.confined = []*network{n}, n.internal
	}
	return c
}
