package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// portDialTimeout limits a connection attempt to a container on this node.
const portDialTimeout = time.Second

// embeddedDNS is the address of the engine's DNS server, which listens inside each container.
const embeddedDNS = "127.0.0.11"

// CheckPorts implements engine.PortChecker.
//
// It reads the kernel's list of listening sockets, because servers notice empty connections: many
// log them, and MySQL eventually blocks their source address. It connects only to the ports that
// are missing from the list. Such a port is still open if the container redirects it, or if its
// runtime has its own network stack, as gVisor does.
func (e *Engine) CheckPorts(ctx context.Context, c engine.Container, address netip.Addr, ports []uint16) (engine.PortCheck, error) {
	var check engine.PortCheck
	sockets, listErr := listeningSockets(ctx, c.PID)
	for _, port := range ports {
		target := netip.AddrPortFrom(address, port)
		if !slices.ContainsFunc(sockets, func(s listener) bool { return s.accepts(target) }) {
			if other, found := listenerElsewhere(sockets, c, port); found {
				check.Elsewhere = append(check.Elsewhere, other)
				continue
			}
			conn, err := (&net.Dialer{Timeout: portDialTimeout}).DialContext(ctx, "tcp", target.String())
			if err != nil && listErr != nil && !errors.Is(err, syscall.ECONNREFUSED) {
				return check, fmt.Errorf("check port %d of container %s: %w", port, c.Name, errors.Join(listErr, err))
			}
			if err != nil {
				continue
			}
			_ = conn.Close() // nothing was written
		}
		check.Open = append(check.Open, port)
	}
	for _, s := range sockets {
		switch port := s.address.Port(); {
		case slices.Contains(check.Open, port), s.address.Addr().String() == embeddedDNS:
		case s.address.Addr().IsLoopback() && slices.Contains(ports, port):
			check.Loopback = append(check.Loopback, port)
		default:
			check.Other = append(check.Other, port)
		}
	}
	return check, ctx.Err()
}

// listenerElsewhere returns an address of one of a container's networks on which it listens on a port.
func listenerElsewhere(sockets []listener, c engine.Container, port uint16) (netip.AddrPort, bool) {
	for _, address := range slices.SortedFunc(maps.Values(c.Networks), netip.Addr.Compare) {
		target := netip.AddrPortFrom(address, port)
		if address.Is4() && slices.ContainsFunc(sockets, func(s listener) bool { return s.accepts(target) }) {
			return target, true
		}
	}
	return netip.AddrPort{}, false
}

// listener is a listening TCP socket.
type listener struct {
	address  netip.AddrPort
	ipv6Only bool
}

// accepts reports whether the socket accepts connections to an IPv4 address and port.
func (l listener) accepts(target netip.AddrPort) bool {
	return l.address == target || l.address.Port() == target.Port() && l.address.Addr().IsUnspecified() && !l.ipv6Only
}
