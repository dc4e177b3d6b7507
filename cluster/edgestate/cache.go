package edgestate

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Cache builds the successive States of a node. It keeps each deployment's services and routes, and
// computes them again only if one of their inputs has changed. The result never depends on the
// cache's content, so the snapshots may arrive in any order. The zero value is an empty cache. It is
// not safe for concurrent use.
//
// States from one Cache share the lists that did not change, which lets State.Same and Encoder skip
// those lists.
type Cache struct {
	view     viewSummary
	members  members
	slices   sliceCache
	common   commonInputs
	parts    map[string]*part  // by deployment
	snapshot *cluster.Snapshot // the replicas and statuses from which the parts were computed

	// The parts of the last State, and their joined lists.
	joined   []*part
	services []Service
	routes   []Route
}

// viewSummary holds the data that depends only on the running view.
type viewSummary struct {
	source        *verified.View
	names         []string // the deployments, sorted
	declared      verified.Networks
	hasRoutes     bool
	certificates  []Certificate
	passwordFiles []PasswordFile
	serviceNames  map[string][]string
	authServices  AuthServices

	// The running view depends only on these two inputs, unless readsMore is set. That is so while a revision may be
	// held, or replicas of several revisions may serve a restricted route.
	accepted  *verified.View
	statuses  cluster.Version
	readsMore bool
}

// update makes the summary match the running view of a snapshot.
func (c *viewSummary) update(s *cluster.Snapshot, accepted *verified.View) {
	statuses := s.DeploymentStatusesVersion()
	if accepted == c.accepted && statuses == c.statuses && !c.readsMore {
		return
	}
	if v := verified.RunningView(s, accepted); !reflect.DeepEqual(v, c.source) { // DeepEqual skips identical pointers
		*c = viewSummary{
			source: v, names: slices.Sorted(maps.Keys(v.Deployments)), declared: v.NetworksAfter(c.source, c.declared),
			hasRoutes: hasRoutes(v), certificates: RouteCertificates(v), passwordFiles: PasswordFiles(v),
			serviceNames: serviceNames(v), authServices: authServices(v),
		}
	}
	c.accepted = accepted
	c.statuses = statuses
	c.readsMore = accepted.MayAwaitBackup(s.DeploymentStatus) || accepted.MayInheritRestrictions(s.DeploymentStatus)
}

// members holds State.Nodes, with the inputs from which it was computed.
type members struct {
	view             *verified.View
	nodes, meshNodes cluster.Version
	list             []Node
	traffic          map[string]trafficRule
}

// commonInputs holds the inputs that all parts read. A change to any of them discards all parts.
type commonInputs struct {
	node         string
	servesRoutes bool
	declared     verified.Networks
	traffic      map[string]trafficRule
	local        map[string]bool
}

// part is one deployment's share of a State.
type part struct {
	services []Service
	routes   []Route

	// The remaining fields are the inputs, apart from commonInputs and Cache.snapshot.
	accepted *verified.Accepted
	networks []*networkSlices
	previous []Service // the deployment's services in the previous State; their endpoints are not an input
	overlaid bool      // the overlay had a report on one of the replicas
}

// newBuilder updates the cached data that belongs to no deployment, and returns a builder that uses it.
func (c *Cache) newBuilder(s *cluster.Snapshot, accepted *verified.View, node string, overlay []cluster.ReplicaReport) *builder {
	c.view.update(s, accepted)
	c.slices.dropChanged(s)
	b := &builder{snapshot: s, view: c.view.source, node: node, declared: c.view.declared, slices: &c.slices, traffic: c.members.traffic}
	b.setOverlay(overlay)
	if nodes, meshNodes := s.NodesVersion(), s.MeshNodesVersion(); b.view != c.members.view || nodes != c.members.nodes || meshNodes != c.members.meshNodes {
		list := b.nodes()
		// The mark makes the firewall let a node's host processes reach containers, so it needs a route.
		for i := range list {
			list[i].Ingress = c.view.hasRoutes && b.view.Cluster.IngressNode(list[i].Name)
		}
		if c.members.list != nil && sameElements(list, c.members.list, sameNode) {
			list = c.members.list
		}
		c.members = members{view: b.view, nodes: nodes, meshNodes: meshNodes, list: list, traffic: b.traffic}
	}
	return b
}

// currentParts returns the parts of the view's deployments and of the deployments in the previous
// State, sorted by name. builder.networks must have run.
func (c *Cache) currentParts(b *builder, servesRoutes bool) []*part {
	common := commonInputs{node: b.node, servesRoutes: servesRoutes, declared: b.declared, traffic: b.traffic, local: b.local}
	names := c.deploymentNames(b)
	var changed map[string]bool
	if c.parts != nil && reflect.DeepEqual(common, c.common) {
		changed = b.snapshot.ChangedDeployments(c.snapshot)
	}
	if changed == nil {
		c.parts = map[string]*part{}
	}
	c.common, c.snapshot = common, b.snapshot
	parts := make([]*part, len(names))
	for i, name := range names {
		p := c.parts[name]
		if p == nil || changed[name] || !p.hasInputs(b, name) {
			p = b.part(name, servesRoutes)
			c.parts[name] = p
		}
		p.accepted, parts[i] = b.view.Deployments[name], p // the next comparison finds identical pointers
	}
	if len(c.parts) > len(names) {
		maps.DeleteFunc(c.parts, func(name string, _ *part) bool {
			_, found := slices.BinarySearch(names, name)
			return !found
		})
	}
	return parts
}

// deploymentNames returns the sorted names of the deployments in the view or in the previous State.
func (c *Cache) deploymentNames(b *builder) []string {
	names := c.view.names
	for name := range b.previous.services {
		if at, found := slices.BinarySearch(names, name); !found {
			names = slices.Insert(slices.Clip(names), at, name)
		}
	}
	return names
}

// part computes a deployment's part, and records its inputs.
func (b *builder) part(name string, withRoutes bool) *part {
	b.slicesRead = nil
	p := &part{services: b.services(name), accepted: b.view.Deployments[name], overlaid: b.overlaid[name]}
	if withRoutes {
		p.routes = b.routes(name)
	}
	p.previous = slices.Clone(b.previous.services[name]) // a copy, so that the part does not keep the whole list alive
	p.networks, b.slicesRead = b.slicesRead, nil
	return p
}

// hasInputs reports whether the part was computed from the builder's revisions, slices, overlay and
// previous State.
func (p *part) hasInputs(b *builder, name string) bool {
	accepted := b.view.Deployments[name]
	return !p.overlaid && !b.overlaid[name] &&
		!slices.ContainsFunc(p.networks, func(n *networkSlices) bool { return n.changed }) &&
		(p.accepted == accepted || reflect.DeepEqual(p.accepted, accepted)) &&
		sameElements(p.previous, b.previous.services[name], sameServiceSettings)
}

// networkSlices holds a network's slices (subnets) on all nodes.
type networkSlices struct {
	version  cluster.Version
	changed  bool // a later snapshot has another version
	list     []cluster.Slice
	prefixes []netip.Prefix // sorted
}

// holds reports whether an address is in one of a node's slices.
func (n *networkSlices) holds(node string, address netip.Addr) bool {
	return slices.ContainsFunc(n.list, func(s cluster.Slice) bool { return s.Node == node && s.Prefix.Contains(address) })
}

// sliceCache holds the slices of the networks that a builder has read.
type sliceCache struct {
	version  cluster.Version // of all slices
	networks map[string]*networkSlices
}

// dropChanged removes the networks whose slices differ in s, and marks them as changed.
func (c *sliceCache) dropChanged(s *cluster.Snapshot) {
	version := s.SlicesVersion()
	if version == c.version {
		return
	}
	c.version = version
	maps.DeleteFunc(c.networks, func(network string, n *networkSlices) bool {
		n.changed = n.version != s.SlicesOfVersion(network)
		return n.changed
	})
}

// slicesOf returns a network's slices, and records them as an input of the current part.
func (b *builder) slicesOf(network string) *networkSlices {
	n := b.slices.networks[network]
	if n == nil {
		n = &networkSlices{version: b.snapshot.SlicesOfVersion(network), list: b.snapshot.SlicesOf(network)}
		n.prefixes = prefixesOf(n.list)
		if b.slices.networks == nil {
			b.slices.networks = map[string]*networkSlices{}
		}
		b.slices.networks[network] = n
	}
	if len(b.slicesRead) == 0 || b.slicesRead[len(b.slicesRead)-1] != n {
		b.slicesRead = append(b.slicesRead, n)
	}
	return n
}
