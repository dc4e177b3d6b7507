package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// attachment describes how a service connects to one network on this node.
type attachment struct {
	network string // the engine's name
	// managed is true for a mesh network, which the mesh creates and which may have several bridges
	// on this node. Other networks are external, and the agent only checks that they exist.
	managed bool
	// internal is true for a network that has no outbound access and cannot publish ports.
	internal bool
	aliases  []string // for external networks only; the mesh's DNS serves the aliases of mesh networks
	// forRoutes is true for a route network, which the compose file does not list.
	forRoutes bool
}

// attachmentsOf returns the networks of service s, in order. A network that the deployment declares
// as external is still a mesh network if another deployment or cluster.yaml defines it.
func attachmentsOf(mesh verified.Networks, d *desired.Deployment, s *desired.Service) []attachment {
	out := make([]attachment, 0, len(s.Container.Networks))
	for _, at := range s.Container.Networks {
		a := attachment{network: d.EngineNetwork(at.Network)}
		network, declared := mesh[a.network]
		a.managed = declared || !isExternal(d, at.Network)
		a.internal = network.Definition.Internal
		if !declared { // only an old revision, to which the deployment was rolled back, has the network
			a.internal = slices.ContainsFunc(d.Networks, func(n desired.Network) bool { return n.Name == at.Network && n.Internal })
		}
		if !a.managed {
			a.aliases = at.Aliases
		}
		out = append(out, a)
	}
	return out
}

func isExternal(d *desired.Deployment, network string) bool {
	return slices.ContainsFunc(d.Networks, func(n desired.Network) bool { return n.Name == network && n.External })
}

// matches reports whether an engine network belongs to this attachment. For a mesh network, any of
// its bridges matches.
func (a *attachment) matches(engineName string) bool {
	if a.managed {
		return cluster.NetworkOfSlice(engineName) == a.network
	}
	return engineName == a.network
}

// find returns the key of the given map that names this attachment's network, or "" if no key does.
func (a *attachment) find(networks map[string]netip.Addr) string {
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if a.matches(name) {
			return name
		}
	}
	return ""
}

// addresses returns a container's addresses in mesh networks.
func addresses(attachments []attachment, networks map[string]netip.Addr) cluster.NetworkAddresses {
	found := map[string]netip.Addr{}
	for i := range attachments {
		if a := &attachments[i]; a.managed {
			found[a.network] = networks[a.find(networks)]
		}
	}
	return cluster.NewNetworkAddresses(found)
}

// networkWaitTimeout limits one wait for the mesh. After it, the replica reports what it is waiting
// for and tries again. networkConfirmTimeout limits the final check just before the container
// starts.
const (
	networkWaitTimeout    = 5 * time.Second
	networkConfirmTimeout = 500 * time.Millisecond
)

// awaitNetworks waits, for at most the given limit, until the mesh networks among the attachments
// are ready, and returns their bridges. If they are not ready, it returns a *retry.AfterError. After
// a full wait, the retry is due immediately. If Gate.Await failed early, the retry is delayed to
// avoid a busy loop.
func (x *executor) awaitNetworks(ctx context.Context, attachments []attachment, limit time.Duration) (map[string][]Bridge, error) {
	var managed []string
	for _, a := range attachments {
		if a.managed {
			managed = append(managed, a.network)
		}
	}
	if len(managed) == 0 {
		return nil, nil
	}
	again := time.Now().Add(min(x.cfg.BackoffMin, limit))
	bridges, err := engine.Call(ctx, limit, func(ctx context.Context) (map[string][]Bridge, error) { return x.gate.Await(ctx, managed) })
	switch {
	case err == nil:
		return bridges, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, &retry.AfterError{At: again, Err: &retry.BlockedError{Err: err}}
}

// confirmNetworks checks again, just before a container starts, that its bridges are ready. Time
// has passed while the start waited for a worker and created the container.
func (x *executor) confirmNetworks(ctx context.Context, attachments []attachment, spec *engine.ContainerSpec) error {
	bridges, err := x.awaitNetworks(ctx, attachments, networkConfirmTimeout)
	if err != nil {
		return err
	}
	for i, a := range attachments {
		chosen := spec.Networks[i].Network
		if a.managed && !slices.ContainsFunc(bridges[a.network], func(b Bridge) bool { return b.Network == chosen }) {
			return &retry.AfterError{At: time.Now(), Err: &retry.BlockedError{Err: fmt.Errorf("network %s is no longer ready on this node", chosen)}}
		}
	}
	return nil
}

// bridgeAllocator allocates bridges to replicas, within each bridge's capacity. It counts existing
// containers, and the reservations of starts in progress. It is safe for concurrent use.
type bridgeAllocator struct {
	mu         sync.Mutex // guards the fields below
	containers []*observation
	reserved   map[string][]string // reserved bridges, by replica
}

func newBridgeAllocator() *bridgeAllocator { return &bridgeAllocator{reserved: map[string][]string{}} }

// update replaces the known containers. It releases the reservations of replicas that are no longer
// starting, as reported by the callback.
func (r *bridgeAllocator) update(containers []*observation, starting func(replica string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.containers = containers
	maps.DeleteFunc(r.reserved, func(replica string, _ []string) bool { return !starting(replica) })
}

// known returns the containers of the last update. The caller must not modify them.
func (r *bridgeAllocator) known() []*observation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.containers
}

// errNetworkFull means that all of a network's bridges on this node are full.
var errNetworkFull = errors.New("no free address on this node")

// reserve reserves the first bridge with a free address in each of a replica's networks. The
// reservation lasts until the start has ended.
func (r *bridgeAllocator) reserve(replica string, attachments []attachment, bridges map[string][]Bridge) ([]Bridge, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.reserved, replica)
	var out []Bridge
	var names []string
	for _, a := range attachments {
		if !a.managed {
			out = append(out, Bridge{Network: a.network})
			continue
		}
		at := slices.IndexFunc(bridges[a.network], func(b Bridge) bool { return r.takenLocked(b.Network, replica) < b.Capacity })
		if at < 0 {
			return nil, fmt.Errorf("network %s: %w", a.network, errNetworkFull)
		}
		out = append(out, bridges[a.network][at])
		names = append(names, bridges[a.network][at].Network)
	}
	r.reserved[replica] = names
	return out, nil
}

// takenLocked returns the number of other replicas that use or have reserved a bridge.
func (r *bridgeAllocator) takenLocked(bridge, replica string) int {
	others := map[string]bool{}
	for _, c := range r.containers {
		if _, attached := c.Networks[bridge]; attached && !c.Status.Ended() { // an exited container has no address
			others[cmp.Or(c.Labels[engine.LabelReplica], "container:"+c.ID)] = true
		}
	}
	for other, names := range r.reserved {
		if slices.Contains(names, bridge) {
			others[other] = true
		}
	}
	delete(others, replica)
	return len(others)
}

// attach waits for the mesh and adds the replica's networks to spec. The container uses the DNS
// server of the first mesh network in its compose file.
func (x *executor) attach(ctx context.Context, a *action, spec *engine.ContainerSpec) error {
	open, err := x.awaitNetworks(ctx, a.attachments, networkWaitTimeout)
	if err != nil {
		return err
	}
	if a.resumes {
		open, spec.Addresses = keepAddresses(open, a.replica.Addresses.All())
	}
	bridges, err := x.bridges.reserve(a.replica.ID, a.attachments, open)
	if err != nil {
		// The leader will allocate more addresses, or other replicas will end.
		return &retry.AfterError{At: time.Now().Add(x.cfg.BackoffMin), Err: err}
	}
	for i, b := range bridges {
		spec.Networks = append(spec.Networks, desired.Attachment{Network: b.Network})
		if b.Gateway.IsValid() && len(spec.DNS) == 0 && !a.attachments[i].forRoutes {
			spec.DNS = []netip.Addr{b.Gateway}
		}
	}
	addNodeNetworkNames(spec, a, x.bridges.known())
	addTraefikNetwork(spec, a)
	if len(a.attachments) > 0 && !slices.ContainsFunc(a.attachments, func(at attachment) bool { return !at.internal }) {
		// All networks are internal, but the engine does not know that. Its proxy would accept
		// connections on published ports that no packet can reach.
		spec.Container.Ports = nil
	}
	return nil
}

// Gate lets the mesh delay a container until its networks are isolated (guarantee G6). It is safe
// for concurrent use.
type Gate interface {
	// Await waits until all the networks, given by engine name, are ready on this node. A network
	// is ready when its bridge exists with the assigned subnet, and its firewall rules have been
	// read back from the kernel. Await returns at least one bridge per network, in order of
	// preference. If ctx ends first, the error describes what is missing.
	Await(ctx context.Context, networks []string) (map[string][]Bridge, error)
}

// Bridge is one of a network's bridges on this node.
type Bridge struct {
	Network  string // the engine's network name; see cluster.SliceNetwork
	Subnet   netip.Prefix
	Gateway  netip.Addr // the address of the mesh's DNS server
	Capacity int        // the maximum number of containers
}

// declaredNetworks keeps the result of View.Networks, which reads every deployment, until the view
// is replaced.
type declaredNetworks struct {
	view     *verified.View
	networks verified.Networks
}

// of returns the networks of a view, or nil for a nil view. A nil receiver keeps nothing.
func (c *declaredNetworks) of(view *verified.View) verified.Networks {
	switch {
	case view == nil:
		return nil
	case c == nil:
		return view.Networks()
	case c.view != view:
		c.view, c.networks = view, view.NetworksAfter(c.view, c.networks)
	}
	return c.networks
}

// With network_mode: service:NAME, a container joins the network namespace of one specific
// container. If that container exits, the engine leaves the joined container running without a
// network, so the agent ends its replica.

// networkOwner returns the ID of the local container whose network namespace a replica of s must
// join. It returns "" if the replica has its own network. If the container to join is not running,
// the second result is the reason to wait.
func (d *differ) networkOwner(r cluster.Replica, s *desired.Service) (id, why string) {
	owner := s.Container.Isolation.Network.Service()
	if owner == "" {
		return "", ""
	}
	for _, other := range d.assigned {
		if c := d.own[other.ID]; other.Deployment == r.Deployment && other.Service == owner && !other.Stop && c != nil && c.Status == engine.StatusRunning {
			return c.ID, ""
		}
	}
	return "", fmt.Sprintf("waiting for a container of %s/%s to run on this node, because %s", r.Deployment, owner, cluster.WaitsForSharedNetwork)
}

// lostSharedNetwork returns a reason if c joined the network of a container that is no longer
// running, or "" otherwise.
func (d *differ) lostSharedNetwork(c *engine.Container) string {
	id := c.Labels[engine.LabelJoins]
	if owner := d.containers[id]; id == "" || owner.Status == engine.StatusRunning || owner.Status == engine.StatusPaused {
		return ""
	}
	return "the container whose network this replica shared (network_mode) has stopped"
}

// CleanIndex returns the latest raft index at which all ended replicas had released their addresses
// on this node: none had a running container or a start in progress. The addresses of a replica
// that had ended by that index can be reused. CleanIndex returns 0 if the agent has not seen such a
// state since it started.
func (a *Agent) CleanIndex() uint64 { return a.clean.Load() }

// clean reports whether all ended and unknown replicas have released their addresses on this node.
// Containers that have exited or never started have no address.
func (in *input) clean() bool {
	alive := make(map[string]bool, len(in.assigned))
	for i := range in.assigned {
		alive[in.assigned[i].ID] = !in.assigned[i].Phase.Final()
	}
	for _, c := range in.containers {
		if c.Status != engine.StatusCreated && c.Status != engine.StatusExited && !alive[c.Labels[engine.LabelReplica]] {
			return false
		}
	}
	for key, m := range in.memory {
		if m.busy == actStart && !alive[key] {
			return false
		}
	}
	return true
}
