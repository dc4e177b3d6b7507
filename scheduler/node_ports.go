package scheduler

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// dnsPort is the port of the DNS server on each network's gateway.
const dnsPort = 53

// meshPortRefusal refuses a node whose mesh uses one of the spec's host ports. Publishing the port
// would divert the node's WireGuard traffic, or the DNS queries of a network.
func meshPortRefusal(q *request, n *node) refusal {
	if n.meshNode == nil {
		return refusal{}
	}
	for i, port := range q.spec.Container.Ports {
		if port.Host != 0 && port.Host == n.meshNode.Port && port.Protocol == "udp" {
			return refusal{kind: refusedWireGuardPort, at: i}
		}
		if port.Host != dnsPort {
			continue
		}
		address, _ := netip.ParseAddr(port.HostIP) // an invalid address is in no block
		if slices.ContainsFunc(n.meshNode.Blocks, func(block netip.Prefix) bool { return block.Contains(address.Unmap()) }) {
			return refusal{kind: refusedDNSAddress, at: i}
		}
	}
	return refusal{}
}

// describeMeshPort describes a refusal by meshPortRefusal. The text follows "1 node has".
func describeMeshPort(kind refusalKind, port desired.Port) string {
	if kind == refusedDNSAddress {
		return fmt.Sprintf("%s in the cluster's address pool (publish port %d on a LAN address of the node)", port.HostIP, port.Host)
	}
	return fmt.Sprintf("JACO's WireGuard on port %d/udp (to move it, set wireguard.port in the node's jacod.yaml, "+
		"open that port to the other nodes, and restart jacod-edge)", port.Host)
}
