package scheduler

import (
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// addressIndex holds the addresses that the members of the cluster have reported, including members that are down.
type addressIndex map[netip.Addr]bool

func newAddressIndex(nodes []node) addressIndex {
	index := addressIndex{}
	for i := range nodes {
		for _, address := range nodes[i].record.HostAddresses.List() {
			index[address] = index[address] || !nodes[i].removed
		}
	}
	return index
}

// foreignPort returns the index of a port that a spec publishes on an address that only other nodes have, or -1. Docker
// could not bind that port.
func (n *node) foreignPort(spec *desired.Service) int {
	return slices.IndexFunc(spec.Container.Ports, func(port desired.Port) bool {
		address, err := netip.ParseAddr(port.HostIP)
		isKnown := err == nil && !address.IsUnspecified() && n.knownAddresses[address.Unmap()]
		return isKnown && !n.record.HostAddresses.MayBind(address.Unmap())
	})
}

// publishedAddresses returns the host addresses of a spec's ports, as a part of a cache key.
func publishedAddresses(spec *desired.Service) (key string) {
	for _, port := range spec.Container.Ports {
		if !anyAddress(port.HostIP) {
			key += " " + port.HostIP
		}
	}
	return key
}
