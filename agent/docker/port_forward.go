package docker

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/engine"
)

// The offsets of the destination in an IPv4 header and in a TCP header.
const (
	destinationAddressOffset = 16
	destinationPortOffset    = 2
)

// ForwardPorts implements engine.PortForwarder.
//
// A program that listens on its host name gets the address of one of its networks at random. Other nodes cannot reach the
// address in an external network, so routes cannot simply use it. A NAT rule in the container's own network namespace
// works for every network, and while jacod is not running.
func (e *Engine) ForwardPorts(ctx context.Context, c engine.Container, address netip.Addr, listeners []netip.AddrPort) error {
	_, err := inNetworkOf(ctx, c.PID, func() (struct{}, error) {
		conn, err := nftables.New()
		if err != nil {
			return struct{}{}, err
		}
		table := conn.AddTable(&nftables.Table{Name: "jaco_routed_ports", Family: nftables.TableFamilyIPv4})
		conn.FlushTable(table)
		chain := conn.AddChain(&nftables.Chain{
			Name: "prerouting", Table: table, Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
		})
		for _, listener := range listeners {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: forwardRule(address, listener)})
		}
		return struct{}{}, conn.Flush()
	})
	if err != nil {
		return fmt.Errorf("forward the routed ports of container %s: %w", c.Name, err)
	}
	return nil
}

// forwardRule returns the rule "ip daddr ADDRESS tcp dport PORT dnat to LISTENER".
func forwardRule(address netip.Addr, listener netip.AddrPort) []expr.Any {
	const register = 1
	equals := func(data []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: data} }
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: destinationAddressOffset, Len: 4},
		equals(address.AsSlice()),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		equals([]byte{unix.IPPROTO_TCP}),
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortOffset, Len: 2},
		equals(binaryutil.BigEndian.PutUint16(listener.Port())),
		&expr.Immediate{Register: register, Data: listener.Addr().AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: register},
	}
}
