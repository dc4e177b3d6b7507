package cluster

import (
	"net/netip"
	"slices"
	"strings"
)

// HostAddresses lists the addresses on which a node can publish ports, separated by spaces. It is a string so that Node
// stays comparable. It is empty if the addresses are unknown, or if the node can bind any address.
type HostAddresses string

// maxHostAddresses limits the size of HostAddresses.
const maxHostAddresses = 64

// NewHostAddresses returns the sorted list. A node with too many addresses counts as having any address.
func NewHostAddresses(addresses []netip.Addr) HostAddresses {
	if len(addresses) > maxHostAddresses {
		return ""
	}
	texts := make([]string, len(addresses))
	for i, address := range addresses {
		texts[i] = address.WithZone("").String()
	}
	slices.Sort(texts)
	return HostAddresses(strings.Join(slices.Compact(texts), " "))
}

// List returns the addresses.
func (h HostAddresses) List() (addresses []netip.Addr) {
	for text := range strings.FieldsSeq(string(h)) {
		if address, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// MayBind reports whether the node may be able to publish a port on an address.
func (h HostAddresses) MayBind(address netip.Addr) bool {
	return h == "" || slices.Contains(h.List(), address)
}
