package docker

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/desired"
)

// ResetUDPFlows implements engine.FlowResetter.
//
// A packet that arrives while no container publishes its port leaves a conntrack entry without NAT. Each
// later packet from the same socket renews that entry, so that client would never reach the new container.
func (*Engine) ResetUDPFlows(ports []desired.Port) error {
	var filter inboundUDP
	for _, p := range ports {
		if p.Protocol == "udp" && p.Host != 0 {
			filter.ports = append(filter.ports, p)
		}
	}
	if len(filter.ports) == 0 {
		return nil
	}
	var err error
	if filter.local, err = net.InterfaceAddrs(); err != nil {
		return fmt.Errorf("list the node's addresses: %w", err)
	}
	for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		if _, failed := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, filter); failed != nil {
			err = errors.Join(err, fmt.Errorf("delete conntrack entries: %w", failed))
		}
	}
	return err
}

// inboundUDP matches the flows to published ports of this node.
type inboundUDP struct {
	ports []desired.Port
	local []net.Addr
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (f inboundUDP) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	to := flow.Forward
	return to.Protocol == unix.IPPROTO_UDP && slices.ContainsFunc(f.ports, func(p desired.Port) bool {
		bound := net.ParseIP(p.HostIP)
		return p.Host == to.DstPort && (bound == nil || bound.IsUnspecified() || bound.Equal(to.DstIP))
	}) && slices.ContainsFunc(f.local, func(address net.Addr) bool {
		prefix, ok := address.(*net.IPNet)
		return ok && prefix.IP.Equal(to.DstIP)
	})
}
