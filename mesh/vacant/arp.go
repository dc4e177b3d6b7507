package vacant

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// announce broadcasts a gratuitous ARP request (RFC 5227, section 2.3) that maps address to the
// bridge. It replaces the removed container's entry in the ARP caches of the other containers. The
// node's own entry is deleted, because the next container may have another hardware address.
func (k *kernel) announce(bridge *netlink.LinkAttrs, address netip.Addr) error {
	_ = netlink.NeighDel(&netlink.Neigh{LinkIndex: bridge.Index, IP: address.AsSlice()}) // there may be no entry
	return k.sendARPRequest(bridge, address, address)
}

// repeatARPRequests repeats the node's unanswered ARP requests for the used addresses of a bridge.
//
// The kernel sends its last request a second before the resolution times out. Without another
// request, a connection to a container that started in that second would fail with "no route to host".
func (k *kernel) repeatARPRequests(bridge *netlink.LinkAttrs, gateway netip.Addr, used []netip.Addr) error {
	unresolved, err := k.unresolvedOn(bridge.Index)
	if err != nil {
		return fmt.Errorf("read the ARP cache of bridge %s: %w", bridge.Name, err)
	}
	for _, address := range unresolved {
		if !slices.Contains(used, address) {
			continue
		}
		if err := k.sendARPRequest(bridge, gateway, address); err != nil {
			return err
		}
	}
	return nil
}

// unresolvedOn returns the addresses for which the node awaits an ARP reply on a bridge.
func (k *kernel) unresolvedOn(bridge int) (unresolved []netip.Addr, err error) {
	messages, err := k.dump(unix.RTM_GETNEIGH, unix.RTM_NEWNEIGH, &netlink.Ndmsg{Family: unix.AF_INET},
		nl.NewRtAttr(unix.NDA_IFINDEX, nl.Uint32Attr(uint32(bridge))))
	if err != nil {
		return nil, err
	}
	for _, message := range messages {
		entry, err := netlink.NeighDeserialize(message)
		if err != nil {
			return nil, err
		}
		if address, ok := netip.AddrFromSlice(entry.IP); ok && entry.State == netlink.NUD_INCOMPLETE {
			unresolved = append(unresolved, address)
		}
	}
	return unresolved, nil
}

// sendARPRequest broadcasts a request for target. Its sender is the bridge, with the IP address sender.
func (k *kernel) sendARPRequest(bridge *netlink.LinkAttrs, sender, target netip.Addr) error {
	header := []byte{0, unix.ARPHRD_ETHER, 0x08, 0x00, 6, 4, 0, 1} // Ethernet, IPv4, their address lengths, request
	packet := slices.Concat(header, []byte(bridge.HardwareAddr), sender.AsSlice(), make([]byte, 6), target.AsSlice())
	to := &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  bridge.Index, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
	err := unix.Sendto(k.packets, packet, unix.MSG_DONTWAIT, to)
	// These errors mean that the bridge is down, deleted or empty.
	hasNoReceivers := errors.Is(err, unix.ENETDOWN) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENOBUFS)
	if err == nil || hasNoReceivers {
		return nil
	}
	return fmt.Errorf("send an ARP request for %s on bridge %s: %w", target, bridge.Name, err)
}

// enableProxyARP makes a bridge answer ARP requests, without delay, for the addresses that the node
// routes to another interface.
func enableProxyARP(bridge string) error {
	return errors.Join(
		writeSysctl("ipv4/neigh", bridge, "proxy_delay", "0"),
		writeSysctl("ipv4/conf", bridge, "proxy_arp", "1"),
	)
}
