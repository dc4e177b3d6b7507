package edge

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/mesh"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// facilities bundles the host networking components that the mesh uses.
type facilities struct {
	name      string // WireGuard interface name
	wireguard *wireguard.Device
	firewall  hostFirewall
	bridges   networks
	dns       *dns.Server
	vacant    *vacant.Router
}

// hostFirewall is a mesh.Firewall that can also be removed.
type hostFirewall interface {
	mesh.Firewall
	CleanUp(ctx context.Context) error
}

// networks manages the Docker networks. It extends mesh.Bridges.
type networks interface {
	mesh.Bridges
	// CleanUp removes a cluster's networks. If containers still use some of the networks, the error
	// names those networks.
	CleanUp(ctx context.Context, cluster string) error
	Close() error
	// Visit calls the callback in the network namespace of the container that has the given
	// address.
	Visit(ctx context.Context, network string, address netip.Addr, do func() error) error
}

// newFacilities creates the components without changing the host. It sets the logger of
// dnsOptions.
func newFacilities(config config.Config, dnsOptions dns.Options, logger *slog.Logger) (*facilities, error) {
	dnsOptions.Logger = logger.With("component", "dns")
	bridges, err := bridge.New(bridge.Options{
		Host: config.Engine, Mesh: config.WireGuard.Interface, Stopping: docker.Stopping, WatchRules: firewall.WatchHost,
		Logger: logger.With("component", "bridge"),
	})
	if err != nil {
		return nil, err
	}
	return &facilities{
		name:      config.WireGuard.Interface,
		wireguard: wireguard.New(wireguard.Options{Logger: logger.With("component", "wireguard"), Interface: config.WireGuard.Interface}),
		firewall:  firewall.New(firewall.Options{Logger: logger.With("component", "firewall")}),
		bridges:   bridges,
		dns:       dns.New(dnsOptions),
		vacant:    vacant.New(logger.With("component", "vacant")),
	}, nil
}

func (h *facilities) deps() mesh.Deps {
	return mesh.Deps{
		WireGuard: h.wireguard, Firewall: h.firewall, Bridges: h.bridges, DNS: h.dns, Vacant: h.vacant,
		Prober: meshProber{&wireguard.Prober{Interface: h.name}}, Containers: meshContainers{h.bridges},
		HasAddress: hasAddress, Forwards: wireguard.Forwards,
	}
}

// hasAddress reports whether an interface has the address. It returns true if the interfaces cannot be listed.
func hasAddress(address netip.Addr) bool {
	all, err := host.Addresses()
	return err != nil || slices.ContainsFunc(all, func(a host.Address) bool { return a.Address == address })
}

// close releases the components. A userspace WireGuard interface disappears when it is closed.
func (h *facilities) close() error { return errors.Join(h.wireguard.Close(), h.bridges.Close()) }

// meshProber adapts wireguard.Prober to the mesh's Prober interface.
type meshProber struct{ prober *wireguard.Prober }

func (p meshProber) Probe(ctx context.Context, targets []wireguard.Target, mtu int) ([]mesh.Probe, error) {
	findings, err := p.prober.Round(ctx, targets, mtu)
	probes := make([]mesh.Probe, len(findings))
	for i := range findings {
		f := &findings[i]
		probes[i] = mesh.Probe{Answered: !f.Lost, RTT: f.RTT, MTU: f.MTU, Reason: f.Problem(mtu)}
	}
	return probes, err
}

// meshContainers probes DNS and connectivity from inside a container's network namespace.
type meshContainers struct{ bridges networks }

func (c meshContainers) Look(ctx context.Context, from mesh.Lookout, _ int) (seen mesh.Outlook, err error) {
	err = c.bridges.Visit(ctx, from.Network, from.Address, func() (err error) {
		if seen.Named, err = dns.Answers(ctx, from.Gateway); err != nil {
			return err
		}
		answers, err := wireguard.AnswersTCP(ctx, from.Others)
		for _, answered := range answers {
			seen.Others = append(seen.Others, mesh.Probe{Answered: answered})
		}
		return err
	})
	return seen, err
}

// likelyMode predicts which WireGuard implementation the edge will use. The cluster needs this
// before it assigns addresses to the node, and so before the interface is set up. In auto mode,
// likelyMode tests for kernel support by creating the interface and deleting it again.
func likelyMode(asked wireguard.Mode, name string) wireguard.Mode {
	if asked != wireguard.Auto {
		return asked
	}
	link := &netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: name}}
	switch err := netlink.LinkAdd(link); {
	case err == nil:
		_ = netlink.LinkDel(link) // after a failure, the mesh reuses the leftover interface
		return wireguard.Kernel
	case errors.Is(err, unix.EEXIST):
		if there, err := netlink.LinkByName(name); err == nil && there.Type() == link.Type() {
			return wireguard.Kernel
		}
	}
	return wireguard.Userspace
}
