package wireguard

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
)

// RouteProtocol is the rtm_protocol value that marks JACO's routes. Values from 5 up are for user
// space (linux/rtnetlink.h), and iproute2's rt_protos does not assign 74. It must never change, or
// the routes of earlier versions would be left behind.
const RouteProtocol = 74

// network is the state of the interface in the kernel's network stack.
type network struct {
	name    string
	index   int // 0 if the interface does not exist
	kind    string
	up      bool
	mtu     int
	forward bool // IPv4 forwarding is enabled
	ipv6    bool
	// addresses are the interface's IPv4 addresses.
	addresses []netip.Prefix
	// routes describes each route in the main table that is marked with RouteProtocol, by
	// destination. The description, such as "from 10.64.0.1" or "unreachable", covers every
	// attribute that is compared.
	routes map[netip.Prefix]string
}

// Descriptions of routes in network.routes.
const (
	routeUnreachable = "unreachable"
	routeMesh        = "from " // followed by the mesh address
)

// tunnel is the WireGuard configuration of the interface.
type tunnel struct {
	key   Key // public key
	port  int
	peers map[Key]tunnelPeer
}

// tunnelPeer is the configuration of a peer. It omits values that change at run time, such as the
// endpoint.
type tunnelPeer struct {
	name      string // not compared
	allowed   []netip.Prefix
	keepalive time.Duration
}

// desiredState returns the state that c specifies for an interface of the given kind and MTU.
func desiredState(c *Config, kind string, mtu int) (network, tunnel) {
	n := network{
		name: c.Interface, kind: kind, up: true, mtu: mtu, forward: true,
		addresses: []netip.Prefix{netip.PrefixFrom(c.Address, c.Address.BitLen())},
		routes:    map[netip.Prefix]string{},
	}
	t := tunnel{key: c.PrivateKey.Public(), port: c.Port, peers: map[Key]tunnelPeer{}}
	if c.Pool.IsValid() {
		n.routes[c.Pool.Masked()] = routeUnreachable
	}
	for _, p := range c.Peers {
		allowed := slices.Clone(p.Allowed)
		slices.SortFunc(allowed, netip.Prefix.Compare)
		allowed = slices.Compact(allowed)
		t.peers[p.PublicKey] = tunnelPeer{name: p.Name, allowed: allowed, keepalive: p.Keepalive}
		for _, prefix := range allowed {
			n.routes[prefix] = routeMesh + c.Address.String()
		}
	}
	return n, t
}

// readNetwork reads the state of the named interface, which need not exist.
func readNetwork(h *netlink.Handle, name string) (network, error) {
	n := network{name: name}
	link, err := h.LinkByName(name)
	if _, isAbsent := errors.AsType[netlink.LinkNotFoundError](err); err != nil && !isAbsent {
		return n, fmt.Errorf("read interface %s: %w", name, err)
	}
	if err == nil {
		n.index, n.kind, n.mtu, n.up = link.Attrs().Index, kindOf(link), link.Attrs().MTU, link.Attrs().Flags&net.FlagUp != 0
		if err := n.readAddresses(h, link); err != nil {
			return n, err
		}
		if n.forward, err = readSetting(forwardingFile(name)); err != nil {
			return n, err
		}
		off, err := readSetting(noIPv6File(name))
		if err != nil {
			return n, err
		}
		n.ipv6 = !off
	}
	n.routes, err = readRoutes(h, n.index)
	return n, err
}

// readRoutes returns JACO's routes in the format of network.routes.
func readRoutes(h *netlink.Handle, ours int) (map[netip.Prefix]string, error) {
	all, err := ownRoutes(h)
	if err != nil {
		return nil, err
	}
	routes := make(map[netip.Prefix]string, len(all))
	for i := range all {
		prefix, text := routeText(&all[i], ours)
		if _, twice := routes[prefix]; twice {
			text = "duplicate"
		}
		routes[prefix] = text
	}
	return routes, nil
}

func (n *network) readAddresses(h *netlink.Handle, link netlink.Link) error {
	addresses, err := h.AddrList(link, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("read addresses of %s: %w", n.name, err)
	}
	for _, a := range addresses {
		n.addresses = append(n.addresses, prefixOf(a.IPNet))
	}
	slices.SortFunc(n.addresses, netip.Prefix.Compare)
	return nil
}

// Interface kinds (IFLA_INFO_KIND) of the two WireGuard implementations.
const (
	kindKernel    = "wireguard"
	kindUserspace = "tun"
)

func kindOf(link netlink.Link) string {
	if _, ok := link.(*netlink.Tuntap); ok {
		return kindUserspace
	}
	return link.Type()
}

// ownRoutes lists the routes in the main table that are marked with RouteProtocol.
func ownRoutes(h *netlink.Handle) ([]netlink.Route, error) {
	var routes []netlink.Route
	var err error
	// Retry if the routing table changed during the dump.
	for range 5 {
		routes, err = h.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Protocol: RouteProtocol, Table: unix.RT_TABLE_MAIN},
			netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read routes: %w", err)
	}
	return slices.DeleteFunc(routes, func(r netlink.Route) bool { return r.Protocol != RouteProtocol || r.Table != unix.RT_TABLE_MAIN }), nil
}

// routeText returns the destination and the description of r in the format of network.routes.
func routeText(r *netlink.Route, ours int) (netip.Prefix, string) {
	prefix := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if r.Dst != nil {
		prefix = prefixOf(r.Dst)
	}
	switch {
	case r.Priority != 0:
		return prefix, "with metric " + strconv.Itoa(r.Priority)
	case r.Type == unix.RTN_UNREACHABLE:
		return prefix, routeUnreachable
	case ours != 0 && r.LinkIndex == ours && r.Type == unix.RTN_UNICAST && r.Gw == nil && r.Scope == netlink.SCOPE_LINK:
		return prefix, routeMesh + r.Src.String()
	}
	return prefix, "via another next hop"
}

func prefixOf(n *net.IPNet) netip.Prefix {
	address, _ := netip.AddrFromSlice(n.IP)
	ones, _ := n.Mask.Size()
	return netip.PrefixFrom(address.Unmap(), ones)
}

// ipNet is the inverse of prefixOf.
func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// readTunnel reads the WireGuard configuration of the named interface. The result is empty if there
// is no such WireGuard device.
func readTunnel(client *wgctrl.Client, name string) (tunnel, error) {
	t := tunnel{peers: map[Key]tunnelPeer{}}
	device, err := client.Device(name)
	if errors.Is(err, os.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return t, fmt.Errorf("read the WireGuard configuration of %s: %w", name, err)
	}
	if device.PrivateKey != [32]byte{} {
		t.key = Key(device.PublicKey)
	}
	t.port = device.ListenPort
	for _, p := range device.Peers {
		allowed := make([]netip.Prefix, 0, len(p.AllowedIPs))
		for i := range p.AllowedIPs {
			allowed = append(allowed, prefixOf(&p.AllowedIPs[i]))
		}
		slices.SortFunc(allowed, netip.Prefix.Compare)
		t.peers[Key(p.PublicKey)] = tunnelPeer{allowed: allowed, keepalive: p.PersistentKeepaliveInterval}
	}
	return t, nil
}

// differences compares an observed state of the interface with the expected state n. It returns a
// human-readable line for each difference.
func (n *network) differences(got *network) []string {
	if got.index == 0 {
		return []string{"interface " + n.name + " was missing"}
	}
	if got.kind != n.kind {
		return []string{fmt.Sprintf("interface %s was of kind %s, not %s", n.name, got.kind, n.kind)}
	}
	var lines []string
	if !got.up {
		lines = append(lines, "interface "+n.name+" was down")
	}
	if got.mtu != n.mtu {
		lines = append(lines, fmt.Sprintf("mtu of %s was %d, not %d", n.name, got.mtu, n.mtu))
	}
	if got.forward != n.forward {
		lines = append(lines, "forwarding of "+n.name+" was off")
	}
	if got.ipv6 != n.ipv6 {
		lines = append(lines, "ipv6 of "+n.name+" was on")
	}
	for _, a := range n.addresses {
		if !slices.Contains(got.addresses, a) {
			lines = append(lines, fmt.Sprintf("address %s of %s was missing", a, n.name))
		}
	}
	for _, a := range got.addresses {
		if !slices.Contains(n.addresses, a) {
			lines = append(lines, fmt.Sprintf("address %s was added to %s", a, n.name))
		}
	}
	return append(lines, n.routeDifferences(got)...)
}

func (n *network) routeDifferences(got *network) []string {
	var lines []string
	for prefix, want := range n.routes {
		switch have, found := got.routes[prefix]; {
		case !found:
			lines = append(lines, fmt.Sprintf("route %s was missing", prefix))
		case have != want:
			lines = append(lines, fmt.Sprintf("route %s was %q, not %q", prefix, have, want))
		}
	}
	for prefix := range got.routes {
		if _, found := n.routes[prefix]; !found {
			lines = append(lines, fmt.Sprintf("route %s was added", prefix))
		}
	}
	slices.Sort(lines)
	return lines
}

// differences compares an observed WireGuard configuration with the expected configuration t. It
// returns a human-readable line for each difference.
func (t *tunnel) differences(got *tunnel) []string {
	var lines []string
	if got.key != t.key {
		lines = append(lines, "the key was changed")
	}
	if got.port != t.port {
		lines = append(lines, fmt.Sprintf("the port was %d, not %d", got.port, t.port))
	}
	for key, want := range t.peers {
		have, found := got.peers[key]
		switch {
		case !found:
			lines = append(lines, "peer "+want.name+" was missing")
		case !slices.Equal(have.allowed, want.allowed):
			lines = append(lines, fmt.Sprintf("peer %s had the addresses %s, not %s", want.name, join(have.allowed), join(want.allowed)))
		case have.keepalive != want.keepalive:
			lines = append(lines, fmt.Sprintf("peer %s had the keepalive %s, not %s", want.name, have.keepalive, want.keepalive))
		}
	}
	for key := range got.peers {
		if _, found := t.peers[key]; !found {
			lines = append(lines, fmt.Sprintf("peer %s was added", key))
		}
	}
	slices.Sort(lines)
	return lines
}

func join(prefixes []netip.Prefix) string {
	if len(prefixes) == 0 {
		return "(none)"
	}
	texts := make([]string, len(prefixes))
	for i, p := range prefixes {
		texts[i] = p.String()
	}
	return strings.Join(texts, " ")
}
