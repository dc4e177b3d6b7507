package preflight

import (
	"net/netip"
	"slices"
	"strings"
)

// exposureFindings warns if the control port answers on a public address, unless the host's firewall
// limits its sources. The check cannot see other firewalls.
func exposureFindings(node *Node, firewalls []firewall) []Finding {
	at := slices.IndexFunc(node.Ports, func(p Port) bool { return p.Control })
	if at < 0 || len(node.Public) == 0 {
		return nil
	}
	port := node.Ports[at]
	if slices.ContainsFunc(firewalls, func(f firewall) bool { return f.access(port) != openToAll }) {
		return nil
	}
	var addresses []string
	for _, address := range node.Public {
		addresses = append(addresses, netip.AddrPortFrom(address, port.Address.Port()).String())
	}
	return newFindings("firewall", Warning, "", "the control port is public at %s, unless a firewall that this check cannot see "+
		"protects it; allow only the other nodes (docs/reference/ports.md)", strings.Join(addresses, " and "))
}
