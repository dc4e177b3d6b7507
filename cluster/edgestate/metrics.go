package edgestate

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Metrics describes a node's metrics listener and its clients. jacod serves the listener, and the
// edge opens the firewall for it.
type Metrics struct {
	// Listen is the node's mesh address, with the port that all nodes use.
	Listen netip.AddrPort `json:"listen"`
	// Scrapers lists the containers on all nodes that may use the listeners, sorted by address.
	Scrapers []Scraper `json:"scrapers,omitempty"`
}

// Scraper is one address of a container whose deployment has the privilege "metrics".
type Scraper struct {
	Address netip.Addr `json:"address"`
	// Environment is the deployment's environment, or "" if the cluster has no environments.
	Environment string `json:"environment,omitempty"`
}

// ScrapeTarget is a running replica whose service offers metrics.
type ScrapeTarget struct {
	Replica     string
	Deployment  string
	Environment string // as in Scraper
	Service     string
	Slot        int
	Node        string
	// Address is where the replica's own node reaches the metrics, and Path is the request's path
	// and query.
	Address netip.AddrPort
	Path    string
}

// metrics returns the value of State.Metrics. The view must be the node's accepted view, whose
// newest revisions have the current privileges.
func (b *builder) metrics(accepted *verified.View, nodes []Node) *Metrics {
	self := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == b.node })
	if accepted.Cluster.Metrics == nil || self < 0 {
		return nil
	}
	m := &Metrics{Listen: netip.AddrPortFrom(nodes[self].Address, accepted.Cluster.Metrics.Port)}
	for name, a := range accepted.Deployments {
		if !slices.Contains(a.Allowed, desired.PrivilegeMetrics) {
			continue
		}
		for _, r := range b.replicas(name) {
			for _, address := range b.verifiedAddresses(a, &r) {
				m.Scrapers = append(m.Scrapers, Scraper{Address: address, Environment: environmentOf(accepted, a)})
			}
		}
	}
	slices.SortFunc(m.Scrapers, func(x, y Scraper) int {
		return cmp.Or(x.Address.Compare(y.Address), cmp.Compare(x.Environment, y.Environment))
	})
	return m
}

// ScrapeTargets returns the running replicas that offer metrics, sorted by deployment. It omits the
// replicas of nodes that are Down.
func ScrapeTargets(s *cluster.Snapshot, v *verified.View) []ScrapeTarget {
	b := &builder{snapshot: s, view: v, slices: new(sliceCache)}
	var out []ScrapeTarget
	for _, name := range slices.Sorted(maps.Keys(v.Deployments)) {
		for _, r := range s.ReplicasOf(name) {
			if target, ok := b.scrapeTarget(&r); ok {
				out = append(out, target)
			}
		}
	}
	return out
}

// FindScrapeTarget returns the entry of ScrapeTargets for one replica ID.
func FindScrapeTarget(s *cluster.Snapshot, v *verified.View, replica string) (ScrapeTarget, bool) {
	r, ok := s.Replica(replica)
	if !ok {
		return ScrapeTarget{}, false
	}
	b := &builder{snapshot: s, view: v, slices: new(sliceCache)}
	return b.scrapeTarget(&r)
}

// scrapeTarget takes the port and the path from the replica's own spec in the view, so neither the
// leader nor another node can choose them.
func (b *builder) scrapeTarget(r *cluster.Replica) (ScrapeTarget, bool) {
	spec, _ := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
	if spec == nil || !r.Phase.Live() {
		return ScrapeTarget{}, false
	}
	endpoint, _ := spec.Container.ScrapeEndpoint() // the compiler reports invalid labels
	if endpoint == nil {
		return ScrapeTarget{}, false
	}
	if node, ok := b.snapshot.Node(r.Node); !ok || node.State == cluster.NodeDown {
		return ScrapeTarget{}, false
	}
	a := b.view.Deployments[r.Deployment]
	addresses := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	if spec.Container.Isolation.Network != desired.HostNetwork {
		addresses = b.verifiedAddresses(a, r)
	}
	if len(addresses) == 0 {
		return ScrapeTarget{}, false
	}
	return ScrapeTarget{
		Replica: r.ID, Deployment: r.Deployment, Environment: environmentOf(b.view, a), Service: r.Service, Slot: r.Slot, Node: r.Node,
		Address: netip.AddrPortFrom(addresses[0], endpoint.Port), Path: endpoint.Path,
	}, true
}

// verifiedAddresses returns a replica's addresses, sorted by network. It omits an address unless an
// accepted revision attaches the service to that network, and the address is in a slice (subnet) of
// the replica's own node. A node therefore cannot report the address of an unrelated container.
func (b *builder) verifiedAddresses(a *verified.Accepted, r *cluster.Replica) []netip.Addr {
	var out []netip.Addr
	for network, address := range r.Addresses.Sorted() {
		if !attaches(a, cluster.DeclaredService(r.Service), network) {
			continue
		}
		if b.slicesOf(network).holds(r.Node, address) {
			out = append(out, address)
		}
	}
	return out
}

// attaches reports whether any revision of a deployment attaches the service to an engine network.
func attaches(a *verified.Accepted, service, network string) bool {
	for d := range a.Revisions() {
		spec := d.Service(service)
		if spec != nil && slices.ContainsFunc(spec.Container.Networks, func(at desired.Attachment) bool { return d.EngineNetwork(at.Network) == network }) {
			return true
		}
	}
	return false
}

// environmentOf returns a deployment's environment. A folder without environments belongs to the
// cluster's first environment.
func environmentOf(v *verified.View, a *verified.Accepted) string {
	if a.Environment == "" && len(v.Environments) > 0 {
		return v.Environments[0]
	}
	return a.Environment
}
