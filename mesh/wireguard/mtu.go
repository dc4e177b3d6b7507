package wireguard

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// Overhead is the number of bytes that encapsulation adds to a packet: 32 for WireGuard's header
// and tag (WireGuard white paper, 5.4.6), 8 for UDP and 40 for IPv6. IPv4 needs 20 bytes less.
// Using the IPv6 figure for both lets a peer switch address families, and gives all nodes with
// similar links the same MTU.
const Overhead = 80

// defaultMTU assumes Ethernet. It is used on a host that has no routes.
const defaultMTU = 1500 - Overhead

// pathMTU returns the smallest link or route MTU towards any peer, minus Overhead. It ignores the
// results of path MTU discovery, because those results expire and would make the interface's MTU
// flap.
func pathMTU(h *netlink.Handle, peers []Peer, ours int) (int, error) {
	links := map[int]int{} // MTU by interface index
	smallest := 0
	checkRoute := func(to netip.Addr) error {
		routes, err := h.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
		if err != nil || len(routes) == 0 {
			// Skip peers that are currently unreachable.
			return nil //nolint:nilerr // an unreachable peer is not an error
		}
		for _, index := range outputInterfaces(&routes[0]) {
			if index == ours {
				continue
			}
			if _, known := links[index]; !known {
				link, err := h.LinkByIndex(index)
				if _, ok := errors.AsType[netlink.LinkNotFoundError](err); ok {
					continue
				}
				if err != nil {
					return fmt.Errorf("read interface %d: %w", index, err)
				}
				links[index] = link.Attrs().MTU
			}
			for _, mtu := range []int{links[index], routes[0].MTU} {
				if mtu > 0 && (smallest == 0 || mtu < smallest) {
					smallest = mtu
				}
			}
		}
		return nil
	}
	seen := map[netip.Addr]bool{}
	for _, p := range peers {
		if address := p.Endpoint.Addr(); address.IsValid() && !seen[address] {
			seen[address] = true
			if err := checkRoute(address); err != nil {
				return 0, err
			}
		}
	}
	if smallest == 0 {
		// No peer is reachable, so use the default route. Any non-local address selects it.
		if err := checkRoute(netip.AddrFrom4([4]byte{192, 0, 2, 1})); err != nil {
			return 0, err
		}
	}
	if smallest == 0 {
		return defaultMTU, nil
	}
	return min(max(smallest-Overhead, minMTU), maxMTU), nil
}

// outputInterfaces returns the indexes of the route's outgoing interfaces.
func outputInterfaces(r *netlink.Route) []int {
	var indexes []int
	if r.LinkIndex != 0 {
		indexes = append(indexes, r.LinkIndex)
	}
	for _, hop := range r.MultiPath {
		indexes = append(indexes, hop.LinkIndex)
	}
	return indexes
}
