// Package bridge manages the engine's networks. It creates one bridge network for each slice on
// this node, and adds iptables rules so that the engine's own rules do not block mesh traffic.
//
//   - The package owns the engine networks that have the cluster's label (sh.jaco.cluster), their
//     interfaces (see Interface), and the iptables rules that carry its comment. If a foreign
//     network conflicts with one of them, it is reported and left alone.
//   - A network that differs from its configuration is recreated, but never while a running
//     container uses it. Until then it is reported as not ready, unless the difference is harmless.
//   - If a bridge is deleted, loses its address or goes down, it is repaired without restarting its
//     containers.
//   - The package does not isolate networks. Its rules accept all traffic between them, and
//     mesh/firewall decides what may pass.
//   - Inside containers that are on several networks, it maintains routes and policy routing rules
//     to the other subnets of each network. These are marked with its own protocol number and
//     priorities, and use only the interfaces of its own networks. A failure in one container does
//     not hold up the others.
//   - It operates in the network namespace of the process, which must also be the engine's.
package bridge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/moby/moby/client"
)

// LabelCluster is the label on every object that JACO creates in a Docker Engine. The label's value
// is the cluster ID. JACO finds its existing networks by this label, so the label must never be
// renamed.
const LabelCluster = "sh.jaco.cluster"

// Config describes all networks of one cluster on this node.
type Config struct {
	Cluster string // cluster ID; networks of other clusters are left alone
	Mesh    string // name of the WireGuard interface
	MTU     int    // MTU of containers, in bytes
	// MetricsPort is the TCP port of the node's metrics listener, or 0 if it is disabled.
	MetricsPort uint16
	// Networks are identified by their names in the engine.
	Networks []Network
}

// Network is one engine network.
type Network struct {
	Name    string // from cluster.SliceNetwork
	Bridge  string // interface name, at most 15 bytes: Interface(Name)
	Subnet  netip.Prefix
	Gateway netip.Addr
	Labels  map[string]string // includes the sh.jaco.* labels
	// Members are the network's subnets on all nodes. A container that is on several networks gets
	// a route to each of these subnets, except for the local Subnet.
	Members []netip.Prefix
	// Internal reports that the network has no access to the outside. A container that also has a
	// non-internal network uses that network for outbound traffic.
	Internal bool
}

// interfacePrefix is the prefix of the names that Interface returns. The iptables rules match
// JACO's bridges by this prefix.
const interfacePrefix = "jb"

// maxName is the maximum length of an interface name in bytes.
const maxName = 15

// The minimum MTU (RFC 791) and the maximum packet size of IPv4.
const (
	minMTU = 68
	maxMTU = 65535
)

// validate checks c. Set calls it before changing anything.
func (c *Config) validate() error {
	switch {
	case c.Cluster == "":
		return errors.New("no cluster id")
	case c.Mesh == "" || len(c.Mesh) > maxName:
		return fmt.Errorf("mesh interface name %q must be 1 to %d bytes long", c.Mesh, maxName)
	case c.MTU < minMTU || c.MTU > maxMTU:
		return fmt.Errorf("mtu %d must be between %d and %d", c.MTU, minMTU, maxMTU)
	}
	names, bridges := map[string]bool{}, map[string]string{}
	for i := range c.Networks {
		n := &c.Networks[i]
		if err := n.validate(); err != nil {
			return fmt.Errorf("network %q: %w", n.Name, err)
		}
		if names[n.Name] {
			return fmt.Errorf("duplicate network %q", n.Name)
		}
		if other, taken := bridges[n.Bridge]; taken {
			return fmt.Errorf("networks %q and %q have the same bridge %s", other, n.Name, n.Bridge)
		}
		for _, other := range c.Networks[:i] {
			if other.Subnet.Overlaps(n.Subnet) {
				return fmt.Errorf("networks %q and %q overlap: %s and %s", other.Name, n.Name, other.Subnet, n.Subnet)
			}
		}
		names[n.Name], bridges[n.Bridge] = true, n.Name
	}
	return nil
}

func (n *Network) validate() error {
	switch {
	case n.Name == "":
		return errors.New("the name is empty")
	case n.Bridge == "" || len(n.Bridge) > maxName:
		return fmt.Errorf("bridge name %q must be 1 to %d bytes long", n.Bridge, maxName)
	case !n.Subnet.IsValid() || !n.Subnet.Addr().Is4() || n.Subnet != n.Subnet.Masked():
		return fmt.Errorf("subnet %s is not a masked IPv4 prefix", n.Subnet)
	case !n.Subnet.Contains(n.Gateway):
		return fmt.Errorf("gateway %s is not in %s", n.Gateway, n.Subnet)
	}
	return nil
}

// address returns the bridge's address: the gateway with the subnet's prefix length.
func (n *Network) address() netip.Prefix { return netip.PrefixFrom(n.Gateway, n.Subnet.Bits()) }

// Result is the outcome of Set.
type Result struct {
	// Ready has an entry for each network in the Config, by name. The value is "" if the network is
	// ready, and otherwise the reason why it is not.
	Ready map[string]string
	// Outdated lists the networks that an older engine created, and that containers keep from being recreated.
	Outdated []string
	Changed  bool // something was created, repaired or removed
	// Repaired has one line for each external change since the previous Set.
	Repaired []string
	// IngressPaused is set while the engine has the marker PauseIngress.
	IngressPaused bool
}

// UpgradeAdvice tells the operator how to replace the Outdated networks. It returns "" if there are none.
func (r *Result) UpgradeAdvice() string {
	if len(r.Outdated) == 0 {
		return ""
	}
	const few = 5 // the advice is sent in heartbeats
	return fmt.Sprintf("Docker was upgraded while containers ran, and now drops traffic from other nodes to %d of this node's networks. "+
		"JACO recreates a network and restarts its replicas once you have stopped them; on that node, run "+
		"`docker ps -q --filter network=%s | xargs -r docker stop`", len(r.Outdated), strings.Join(r.Outdated[:min(few, len(r.Outdated))], " --filter network="))
}

// Options configures Bridges.
type Options struct {
	Host string // address of the engine: "unix:///path" or "tcp://address:port"
	Mesh string // name of the WireGuard interface, which CleanUp removes from firewalld's trusted zone
	// Stopping blocks until the engine starts to shut down, and then returns nil. It must also
	// return when ctx is done. When Stopping returns nil, Bridges closes its stream of engine
	// events, because an open stream would delay the engine's shutdown. If Stopping is nil, the
	// stream stays open.
	Stopping func(ctx context.Context, api *client.Client) error
	// WatchRules calls the callback whenever the host's iptables rules change in one of the given
	// chains. It runs until ctx is done. If WatchRules is nil, such changes are detected only by
	// the next call of Set.
	WatchRules func(ctx context.Context, chains []string, changed func()) error
	Logger     *slog.Logger
}

// Bridges manages the engine's networks on this node. Its methods are safe for concurrent use.
type Bridges struct {
	host   string
	logger *slog.Logger
	mesh   string
	zones  zones
	// stopping is Options.Stopping.
	stopping func(ctx context.Context, api *client.Client) error
	// watchRules is Options.WatchRules.
	watchRules func(ctx context.Context, chains []string, changed func()) error
	tables     tables
	// programs returns the iptables variants whose rules are managed.
	programs func() []string
	routes   *router
	// listening is the sequence number of the open stream of engine events, or 0 if none is open.
	// dirty is set when the next Set must query the engine, usually because of an event.
	listening atomic.Uint64
	dirty     atomic.Bool
	streams   uint64 // number of event streams opened so far; used only by Watch

	mu             sync.Mutex     // guards the fields below and serializes Set
	api            *client.Client // replaced after the engine was unreachable
	last           appliedState
	warnedNoTables bool // the warning that iptables is unavailable has been logged
}

// appliedState describes the networks and rules at the end of a call to Bridges.Set.
type appliedState struct {
	set    bool // false until a Set has completed
	config Config
	// ids holds the engine's ID of each ready network, by name.
	ids map[string]string
	// ports identifies the bridge of each ready network, by interface name.
	ports    map[string]port
	hadRules bool // the iptables rules were in place
	// unsettled is true if some network is not ready or is waiting to be removed. While it is true,
	// the removal of any network or the disconnection of any container triggers another Set,
	// because that event may have cleared the obstacle.
	unsettled bool
	// outdated is true if a network differs harmlessly from its configuration. That network will be
	// recreated once no container uses it.
	outdated bool
	// stream is the event stream that was open when the engine was queried, or 0 if none was.
	stream  uint64
	version version // version of the engine
}

// port identifies one incarnation of a bridge. If the interface index changes, the bridge was
// recreated, and running containers may be detached from it. The hardware address is recorded
// because the containers' ARP caches refer to it.
type port struct {
	index    int
	hardware net.HardwareAddr
}

// New returns a Bridges for the engine at o.Host. It does not connect, so the engine may start
// later.
func New(o Options) (*Bridges, error) {
	api, err := newClient(o.Host)
	if err != nil {
		return nil, err
	}
	logger := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Stopping == nil {
		o.Stopping = func(ctx context.Context, _ *client.Client) error {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return &Bridges{
		host: o.Host, api: api, logger: logger, mesh: o.Mesh, stopping: o.Stopping, watchRules: o.WatchRules,
		zones: firewalldBus{}, tables: commands{}, programs: tablePrograms, routes: newRouter(logger),
	}, nil
}

// newClient returns a client that negotiates the API version on its first call. No fixed version
// works with every engine: Engine 20.10 supports up to 1.41, and Engine 29.0 requires at least 1.44
// according to its release notes.
func newClient(host string) (*client.Client, error) {
	api, err := client.New(client.WithHost(host))
	if err != nil {
		return nil, fmt.Errorf("docker client for %s: %w", host, err)
	}
	return api, nil
}

// Close closes idle connections to the engine. It leaves the networks in place.
func (b *Bridges) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.api.Close(); err != nil {
		return fmt.Errorf("close docker client: %w", err)
	}
	return nil
}

// resetClient replaces the client, so that the API version is negotiated again. The engine may have
// been upgraded while it was unreachable.
func (b *Bridges) resetClient() {
	b.mu.Lock()
	defer b.mu.Unlock()
	api, err := newClient(b.host)
	if err != nil {
		return // cannot happen: New succeeded with the same host
	}
	_ = b.api.Close() // closes idle connections to the old engine
	b.api = api
}

// Interface returns the name of the bridge interface for an engine network. The name is "jb"
// followed by 13 hex digits of a hash of the network's name. Together they fill the 15 bytes that
// the kernel allows. With 52 bits, collisions are unlikely even among thousands of networks.
func Interface(network string) string {
	sum := sha256.Sum256([]byte(network))
	return "jb" + hex.EncodeToString(sum[:])[:13]
}
