package docker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/engine"
)

// The offsets of fields in an IPv4 header, and of the destination port in a TCP header.
const (
	checksumOffset           = 10
	sourceAddressOffset      = 12
	destinationAddressOffset = 16
	destinationPortOffset    = 2
)

const (
	// register is the nftables register that the rules use.
	register = 1
	// replyDirection is IP_CT_DIR_REPLY.
	replyDirection = 1
)

// ForwardPorts implements engine.PortForwarder.
//
// A program that listens on its host name gets the address of one of its networks at random. Other nodes cannot
// reach the address in an external network, so routes cannot simply use it. A NAT rule in the container's own
// network namespace works for every network, and while jacod is not running.
func (e *Engine) ForwardPorts(ctx context.Context, c engine.Container, address netip.Addr,
	listeners []netip.AddrPort) error {
	_, err := inNetworkOf(ctx, c.PID, func() (struct{}, error) {
		return struct{}{}, cmp.Or(loosenReversePathFilter(), setForwardRules(address, listeners))
	})
	if err != nil {
		return fmt.Errorf("forward the routed ports of container %s: %w", c.Name, err)
	}
	return nil
}

// loosenReversePathFilter turns a strict rp_filter of the thread's network namespace into a loose one. A strict filter
// would drop the forwarded packets of other nodes, because they arrive through another network than the listener's.
func loosenReversePathFilter() error {
	const (
		strict = "1\n"
		loose  = "2\n"
	)
	paths, _ := filepath.Glob("/proc/sys/net/ipv4/conf/*/rp_filter") // the pattern is valid
	for _, path := range paths {
		if mode, err := os.ReadFile(path); err != nil || string(mode) != strict {
			continue
		}
		if err := os.WriteFile(path, []byte(loose), 0); err != nil {
			return err
		}
	}
	return nil
}

// setForwardRules replaces JACO's table in the thread's network namespace.
func setForwardRules(address netip.Addr, listeners []netip.AddrPort) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Name: "jaco_routed_ports", Family: nftables.TableFamilyIPv4})
	conn.FlushTable(table)
	requests := conn.AddChain(&nftables.Chain{
		Name: "requests", Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
	})
	for _, listener := range listeners {
		conn.AddRule(&nftables.Rule{Table: table, Chain: requests, Exprs: requestRule(address, listener)})
	}
	replies := conn.AddChain(&nftables.Chain{
		Name: "replies", Table: table, Type: nftables.ChainTypeRoute,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityMangle,
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: replies, Exprs: replyRule(address)})
	return conn.Flush()
}

// requestRule returns the rule "ip daddr ADDRESS tcp dport PORT dnat to LISTENER".
func requestRule(address netip.Addr, listener netip.AddrPort) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: destinationAddressOffset,
			Len: net.IPv4len},
		equals(address.AsSlice()),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		equals([]byte{unix.IPPROTO_TCP}),
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortOffset, Len: 2},
		equals(binaryutil.BigEndian.PutUint16(listener.Port())),
		&expr.Immediate{Register: register, Data: listener.Addr().AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: register},
	}
}

// replyRule returns the rule "ct direction reply ct original daddr ADDRESS ip saddr set ADDRESS". A container routes a
// reply by its source address, and NAT would restore that address only after the routing.
func replyRule(address netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeyDIRECTION, Register: register},
		equals([]byte{replyDirection}),
		&expr.Ct{Key: expr.CtKeyDST, Register: register},
		equals(address.AsSlice()),
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: register,
			Base: expr.PayloadBaseNetworkHeader, Offset: sourceAddressOffset, Len: net.IPv4len,
			CsumType: expr.CsumTypeInet, CsumOffset: checksumOffset, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
		},
	}
}

func equals(data []byte) *expr.Cmp {
	return &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: data}
}
