package mesh

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// WireGuard manages the network interface that connects this node to the others.
type WireGuard interface {
	// Set makes the interface match config. It is idempotent and compares against the actual state.
	// It returns a partial result even with an error.
	Set(ctx context.Context, config wireguard.Config) (wireguard.Result, error)
	// Read returns the current state of the interface, including each peer's handshake and traffic counters.
	Read(ctx context.Context) (wireguard.Status, error)
	// Watch calls the callback after an external change to the interface, its addresses or its
	// routes, until ctx is done. It does not see changes to WireGuard's key, port or peers. Only
	// Set finds such changes.
	Watch(ctx context.Context, changed func()) error
}

// Firewall manages the nftables table that isolates networks.
type Firewall interface {
	// Set makes the kernel's table match config. It is idempotent. It reads the table back and
	// returns nil only if it matches exactly.
	Set(ctx context.Context, config firewall.Config) (firewall.Result, error)
	// Watch calls the callback after every external change to the table, until ctx is done.
	Watch(ctx context.Context, changed func()) error
}

// Bridges manages the engine's networks.
type Bridges interface {
	// Set creates, repairs and removes networks to match config. It is idempotent. An error means
	// that config is invalid or the engine did not respond, so the state of all networks is
	// unknown. Problems with individual networks are reported in the Result.
	Set(ctx context.Context, config bridge.Config) (bridge.Result, error)
	// Watch calls the callback after every external change to the networks, and whenever the engine
	// becomes reachable again. It runs until ctx is done.
	Watch(ctx context.Context, changed func()) error
}

// DNS is the server that resolves service names.
type DNS interface {
	Set(config dns.Config)
	Run(ctx context.Context) error
	Status() dns.Status
	// Named returns when the given address last appeared in a DNS answer, or the zero time if it
	// never did.
	Named(address netip.Addr) time.Time
}

var _ DNS = (*dns.Server)(nil)

// Vacant routes the bridge addresses that no container has, so that the firewall can reject packets
// to them.
type Vacant interface {
	Set(bridges []vacant.Bridge)
	Run(ctx context.Context)
}

// Deps holds the dependencies of a Mesh.
type Deps struct {
	WireGuard WireGuard
	Firewall  Firewall
	Bridges   Bridges
	DNS       DNS
	Vacant    Vacant
	Prober    Prober
	// Containers is optional. If it is nil, no probes are sent from inside containers.
	Containers Containers
	// HasAddress reports whether an interface of the machine has an address. It is optional.
	HasAddress func(netip.Addr) bool
	// Forwards reports whether the kernel forwards the packets that arrive on an interface. It is optional.
	Forwards func(name string) bool
	// PauseIngress receives bridge.Result.IngressPaused. It is optional.
	PauseIngress func(paused bool)
	// Keep persists the state that must survive a restart. It is never called concurrently.
	Keep   func(Memory) error
	Clock  func() time.Time
	Logger *slog.Logger
}

// Config holds the settings that are fixed for the life of the process.
type Config struct {
	Local     Local
	PublicKey wireguard.Key // public half of Local.Key
	// Mode is the WireGuard implementation that the node expects to use. The mesh reports this mode
	// until the interface exists, because the cluster assigns addresses only to a node that has
	// reported a mode.
	Mode    wireguard.Mode
	Version string // version of the running binary
	PID     int
	Memory  Memory // the value last passed to Keep
}

const (
	// resyncInterval is the time between full passes. It limits how long drift can last if no watch
	// reports it.
	resyncInterval = 30 * time.Second
	// debounceDelay is how long the state must stay unchanged before it is applied to the kernel
	// and the engine, because a rollout changes many subnets in quick succession. maxDebounceDelay
	// limits the total wait.
	debounceDelay    = 10 * time.Millisecond
	maxDebounceDelay = 100 * time.Millisecond
	// The retry delay after a failure doubles from minRetryBackoff to maxRetryBackoff.
	minRetryBackoff = 250 * time.Millisecond
	maxRetryBackoff = resyncInterval
	// Timeouts of one call to Set. The engine may have to create hundreds of networks in one call.
	kernelTimeout = 15 * time.Second
	engineTimeout = 2 * time.Minute
)

// Mesh maintains a node's network. Its methods are safe for concurrent use.
type Mesh struct {
	deps   Deps
	config Config

	wireguard *reconciler[wireguard.Config]
	firewall  *reconciler[firewall.Config]
	bridges   *reconciler[bridge.Config]
	journal   *journal

	state         atomic.Pointer[edgestate.State] // latest state; nil before the first Update
	newState      chan struct{}                   // wakes syncHost
	newDNSState   chan struct{}                   // wakes syncDNS
	repairResult  chan struct{}                   // wakes syncHost when a repair loop fails or recovers
	newPeers      chan struct{}                   // wakes probeLoop when the peers or their readiness change
	targets       atomic.Pointer[[]wireguard.Target]
	newDown       chan struct{} // wakes probeLoop when the set of Down nodes changes
	downNodes     atomic.Pointer[downNodes]
	peerFailures  atomic.Pointer[map[string]PeerFailure]
	routePorts    atomic.Pointer[firewall.Ports] // nil before the first SetRoutePorts
	reportChanged wait.Signal

	mu     sync.Mutex // guards status
	status status
}

// New returns a Mesh. It does not touch the network until Run is called.
func New(deps Deps, config Config) *Mesh {
	m := &Mesh{
		deps: deps, config: config,
		newState: make(chan struct{}, 1), newDNSState: make(chan struct{}, 1), repairResult: make(chan struct{}, 1), newPeers: make(chan struct{}, 1),
		newDown: make(chan struct{}, 1),
	}
	m.downNodes.Store(&downNodes{})
	m.peerFailures.Store(new(map[string]PeerFailure))
	m.status = newStatus(config)
	m.journal = newJournal(deps, config.Memory, m.publish)
	m.wireguard = &reconciler[wireguard.Config]{name: "wireguard", timeout: kernelTimeout, set: m.setWireGuard, watch: deps.WireGuard.Watch}
	m.firewall = &reconciler[firewall.Config]{name: "firewall", timeout: kernelTimeout, set: m.setFirewall, watch: deps.Firewall.Watch}
	m.bridges = &reconciler[bridge.Config]{name: "bridges", timeout: engineTimeout, set: m.setBridges, watch: deps.Bridges.Watch}
	m.publish()
	return m
}

// Update sets the desired state and returns immediately. If updates arrive in quick succession,
// only the last is applied. The caller must not modify state afterwards.
func (m *Mesh) Update(state *edgestate.State) {
	m.journal.acknowledge(state.EventsSeen)
	m.journal.recordReleased(m.state.Load(), state)
	m.state.Store(state)
	wait.Wake(m.newDNSState)
	wait.Wake(m.newState)
}

// SetRoutePorts sets the ports on which the ingress listens, and returns immediately. Containers may
// connect to these ports of the node. The caller must not modify ports afterwards.
func (m *Mesh) SetRoutePorts(ports firewall.Ports) {
	m.routePorts.Store(&ports)
	wait.Wake(m.newState)
}

// Report returns the current status of the mesh. The result is a shallow copy: the caller may set
// its fields, but must not modify the slices that they refer to.
func (m *Mesh) Report() *edgestate.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := m.status.report
	return &report
}

// Changed returns a channel that is closed when the report next changes. Call it before Report to
// avoid missing a change.
func (m *Mesh) Changed() <-chan struct{} { return m.reportChanged.Changed() }

// Run maintains the network until ctx is done, and then returns nil. It leaves the network in
// place.
func (m *Mesh) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return m.deps.DNS.Run(ctx) })
	parts := []func(context.Context){m.journal.run, m.syncDNS, m.syncHost, m.probeLoop, m.deps.Vacant.Run}
	parts = append(parts, m.wireguard.repairLoop(m), m.firewall.repairLoop(m), m.bridges.repairLoop(m))
	for _, part := range parts {
		group.Go(func() error {
			part(ctx)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("run the mesh: %w", err)
	}
	return nil
}

// syncDNS makes the DNS server match the state. It never waits for changes to the kernel or the
// engine.
func (m *Mesh) syncDNS(ctx context.Context) {
	var last *dns.Config
	var notReady []string
	timer := time.NewTimer(resyncInterval)
	defer timer.Stop()
	pause := listenPollInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.newDNSState:
			state := m.state.Load()
			if names := notReadyPeers(state); !slices.Equal(names, notReady) {
				notReady = names
				wait.Wake(m.newPeers)
			}
			local := m.config.Local
			local.Failures = *m.peerFailures.Load()
			config := BuildDNS(state, local)
			if last == nil || !reflect.DeepEqual(*last, config) {
				m.deps.DNS.Set(config)
				last = &config
			}
			m.update(func(s *status) { s.dnsIndex = state.Index })
			pause = listenPollInterval
		case <-timer.C:
			m.publish()
			pause = wait.Backoff{Max: resyncInterval}.After(pause)
		}
		if listening(m.deps.DNS.Status()) {
			pause = resyncInterval
		}
		timer.Reset(m.untilCacheExpiry(pause))
	}
}

// listenPollInterval is the initial interval for polling DNS listeners that are not serving yet. It
// doubles after each poll. The DNS server sends no notification when a listener starts.
const listenPollInterval = 2 * time.Millisecond

func listening(status dns.Status) bool {
	for _, l := range status.Listeners {
		if !l.Serving {
			return false
		}
	}
	return true
}

// displacedRecheck is how often a displaced machine checks whether it has its address again. At boot, the edge may
// start before the address is configured.
const displacedRecheck = time.Second

// isDisplaced reports whether the machine lacks the address that the node had. It may be a copy of the node, with
// the same WireGuard key. Each of its handshakes would divert the node's traffic, so it configures no peers
// until it has the address, or the cluster has accepted a new one.
func (m *Mesh) isDisplaced(state *edgestate.State) bool {
	if state == nil || !state.LocalEndpoint || m.deps.HasAddress == nil {
		return false
	}
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.Name == state.Node {
			return n.Endpoint.IsValid() && !m.deps.HasAddress(n.Endpoint.Addr())
		}
	}
	return false
}
