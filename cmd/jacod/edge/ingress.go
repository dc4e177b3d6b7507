package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/ingress/storage"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// nodeIngress combines the ingress server with its user-supplied certificates and its metrics.
type nodeIngress struct {
	server     *ingress.Server
	departures *ingress.Departures
	own        *ingress.OwnCertificates
	metrics    *routeMetrics

	mu    sync.Mutex       // guards state and serializes calls to server.Set
	state *edgestate.State // latest state, or nil
}

// ingressOptions derives the ingress options from the node's configuration.
func ingressOptions(config config.Config, certificates *storage.Storage, link *rpc.StorageLink, logger *slog.Logger) (ingress.Options, error) {
	webhook, err := netip.ParseAddrPort(config.HTTPListen)
	if err != nil {
		return ingress.Options{}, fmt.Errorf("http_listen: %w", err)
	}
	options := ingress.Options{
		Drain:       drainTimeout,
		Connections: cmp.Or(config.IngressLimits.Connections, connectionsFor(machineMemory())), ConnectionsPerClient: config.IngressLimits.PerClient,
		Storage: certificates, Secret: linkBackend{link}.secret, Webhook: webhook, Dashboard: config.DashboardSocket(),
		AccessLog: config.Ingress.AccessLog, Log: logger.With("component", "ingress"),
		TrustedDashboard: config.TrustedDashboardSocket(),
	}
	probe := &nodeProbe{pings: wireguard.Prober{Interface: config.WireGuard.Interface}, logger: options.Log}
	options.Probe = probe.silentNodes
	if config.Ingress.ACMERoots != "" {
		options.ACMERoots = []string{config.Ingress.ACMERoots}
	}
	return options, nil
}

// drainTimeout is how long requests in flight may take when the edge stops. During an upgrade, new
// connections wait for up to this long.
const drainTimeout = 5 * time.Second

const (
	// minConnections is the lowest default connection limit.
	minConnections = 16_384
	// connectionMemory is the approximate memory use of a connection with an active request, in
	// bytes.
	connectionMemory = 128 << 10
)

// connectionsFor returns the default connection limit for a machine with the given memory in bytes.
// It lets the ingress use half of that memory, but is never less than minConnections.
func connectionsFor(memory uint64) int {
	return int(max(memory/2/connectionMemory, minConnections))
}

// machineMemory returns the total RAM in bytes, or 0 if it is unknown.
func machineMemory() uint64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit) //nolint:unconvert // the field types differ between architectures
}

// newNodeIngress creates the ingress. It opens no ports until it receives routes.
func newNodeIngress(options ingress.Options, own *ingress.OwnCertificates) (*nodeIngress, error) {
	metrics := newRouteMetrics()
	options.Metrics = metrics
	server, err := ingress.New(options)
	if err != nil {
		return nil, err
	}
	return &nodeIngress{server: server, departures: ingress.NewDepartures(server), own: own, metrics: metrics}, nil
}

// apply updates the routes from state. The change applies to the next request.
func (e *nodeIngress) apply(ctx context.Context, state *edgestate.State) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.state = state
	e.own.Want(state)
	if err := e.setLocked(ctx); err != nil {
		return err
	}
	e.server.Readiness().Follow(state)
	return nil
}

func (e *nodeIngress) setLocked(ctx context.Context) error {
	config := ingress.Build(e.state)
	config.Certificates = e.own.Certificates()
	e.metrics.setRoutes(&config)
	if err := e.server.Set(ctx, config); err != nil {
		return err
	}
	e.departures.Follow()
	return nil
}

// setPaused closes or reopens the ports; see bridge.PauseIngress.
func (e *nodeIngress) setPaused(paused bool) {
	var reason error
	if paused {
		reason = errors.New(bridge.PauseReason(bridge.PauseIngress))
	}
	e.server.Pause(reason)
}

// run serves until ctx is done.
func (e *nodeIngress) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return e.server.Run(ctx) })
	group.Go(func() error { return e.departures.Run(ctx) })
	group.Go(func() error {
		e.own.Run(ctx, func() error {
			e.mu.Lock()
			defer e.mu.Unlock()
			return e.setLocked(ctx)
		})
		return nil
	})
	return group.Wait()
}

// status returns the ingress status for reports, or nil if the node has no routes.
func (e *nodeIngress) status() *edgestate.IngressStatus {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.state == nil || len(e.state.Routes) == 0 && len(e.state.Ingress.ClusterDomains()) == 0 {
		return nil
	}
	now := e.server.Status()
	problem := errors.Join(now.Problem, e.own.Problem())
	status := &edgestate.IngressStatus{
		Ready: problem == nil, Ports: now.Ports, PasswordProblems: now.PasswordProblems, LoginPageRoutes: now.LoginPageRoutes, Unreached: now.Unreached,
	}
	if problem != nil {
		status.Reason = strings.ReplaceAll(problem.Error(), "\n", "; ")
	}
	if problem := e.server.OIDCProblem(); problem != nil {
		status.OIDCProblem = strings.ReplaceAll(problem.Error(), "\n", "; ")
	}
	return status
}

// httpsPort is the TCP port of HTTPS and the UDP port of HTTP/3.
const httpsPort = 443

// openRoutePorts lets containers connect to the ports on which the ingress listens, until ctx is
// done.
func (e *process) openRoutePorts(ctx context.Context) error {
	for {
		changed := e.ingress.server.Changed()
		e.mesh.SetRoutePorts(routePorts(e.ingress.server.Status()))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// routePorts returns the ports that the ingress has opened. A port that the ingress only wants may
// belong to another program, which containers must not reach. The status lists no UDP ports, so the
// port of HTTP/3 counts only if the ingress has no problem.
func routePorts(status ingress.Status) firewall.Ports {
	ports := firewall.Ports{TCP: status.Ports}
	if status.Problem == nil && slices.Contains(status.Ports, httpsPort) {
		ports.UDP = []uint16{httpsPort}
	}
	return ports
}
