package firewall

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// builder builds a rule in two forms at once: nft syntax and kernel expressions. It emits the same
// expressions as nft, so that nft can list the rule. The zero value matches every packet.
type builder struct {
	words []string
	exprs []expr.Any
	// ipv4 and transport record the protocol checks that the rule already has. The nft program
	// inserts such a check before each match that needs one, and does not print the check.
	ipv4      bool
	transport byte
}

// Kernel registers. The second register directly follows the 16 bytes of the first. An interface
// name in the first register and an address in the second therefore form a single key.
const (
	register1 = unix.NFT_REG_1
	register2 = unix.NFT_REG_2
)

// side selects the input or the output interface of a packet.
type side struct {
	name string
	key  expr.MetaKey
}

func in() side  { return side{"iifname", expr.MetaKeyIIFNAME} }
func out() side { return side{"oifname", expr.MetaKeyOIFNAME} }

// addressField selects the source or destination address in the IPv4 header (RFC 791, section 3.1).
type addressField struct {
	name   string
	offset uint32
}

func source() addressField      { return addressField{"saddr", 12} }
func destination() addressField { return addressField{"daddr", 16} }

func when() *builder { return &builder{} }

func (b *builder) add(words string, exprs ...expr.Any) *builder {
	b.words = append(b.words, words)
	b.exprs = append(b.exprs, exprs...)
	return b
}

// needIPv4 adds a check for IPv4 unless the rule has one. Address matches need it, because an inet
// table also sees IPv6.
func (b *builder) needIPv4() {
	if !b.ipv4 {
		b.ipv4 = true
		b.exprs = append(b.exprs, meta(expr.MetaKeyNFPROTO), equal(expr.CmpOpEq, unix.NFPROTO_IPV4))
	}
}

func (b *builder) needTransport(protocol byte) {
	if b.transport != protocol {
		b.transport = protocol
		b.exprs = append(b.exprs, meta(expr.MetaKeyL4PROTO), equal(expr.CmpOpEq, protocol))
	}
}

func meta(key expr.MetaKey) expr.Any { return &expr.Meta{Key: key, Register: register1} }

func equal(op expr.CmpOp, data ...byte) expr.Any {
	return &expr.Cmp{Op: op, Register: register1, Data: data}
}

func load(base expr.PayloadBase, offset, length, register uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}
}

func lookup(set string, not bool) expr.Any {
	return &expr.Lookup{SourceRegister: register1, SetName: set, Invert: not}
}

// masked applies mask to register 1.
func masked(mask []byte) expr.Any { return maskedIn(register1, mask) }

func maskedIn(register uint32, mask []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: register, DestRegister: register, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

// The netmasks of PieceBits and BlockBits in nft syntax. A test checks that they match.
const (
	pieceMask = "255.255.255.240"
	blockMask = "255.255.240.0"
)

// maskToPrefix clears the host bits of the address in a register. The parameter bits is the prefix
// length.
func maskToPrefix(register uint32, bits int) expr.Any {
	return maskedIn(register, binary.BigEndian.AppendUint32(nil, ^hostMask(bits)))
}

// native encodes n in host byte order, as the kernel stores it in a register.
func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func negation(not bool) (words string, op expr.CmpOp) {
	if not {
		return "!= ", expr.CmpOpNeq
	}
	return "", expr.CmpOpEq
}

// interfaceIs matches one interface.
func (b *builder) interfaceIs(s side, name string) *builder {
	return b.add(fmt.Sprintf("%s %q", s.name, name), meta(s.key), equal(expr.CmpOpEq, []byte(nameKey(name))...))
}

// interfaceNot matches every interface except the named one.
func (b *builder) interfaceNot(s side, name string) *builder {
	return b.add(fmt.Sprintf("%s != %q", s.name, name), meta(s.key), equal(expr.CmpOpNeq, []byte(nameKey(name))...))
}

// interfaceIn matches the interfaces in a set.
func (b *builder) interfaceIn(s side, set string) *builder {
	return b.add(s.name+" @"+set, meta(s.key), lookup(set, false))
}

// interfaceNotIn matches the interfaces that are not in a set.
func (b *builder) interfaceNotIn(s side, set string) *builder {
	return b.add(s.name+" != @"+set, meta(s.key), lookup(set, true))
}

// address matches the addresses inside a prefix. The boolean parameter negates the match. If the
// prefix ends on a byte boundary, the rule loads only the prefix's bytes instead of masking the
// address.
func (b *builder) address(p addressField, not bool, prefix netip.Prefix) *builder {
	prefix = prefix.Masked()
	words, op := negation(not)
	b.needIPv4()
	text := prefix.String()
	if prefix.IsSingleIP() {
		text = prefix.Addr().String()
	}
	bytes, mask := prefix.Bits()/8, []expr.Any(nil)
	if prefix.Bits()%8 != 0 {
		bytes, mask = 4, []expr.Any{masked(binary.BigEndian.AppendUint32(nil, ^hostMask(prefix.Bits())))}
	}
	exprs := append([]expr.Any{load(expr.PayloadBaseNetworkHeader, p.offset, uint32(bytes), register1)}, mask...)
	exprs = append(exprs, equal(op, prefix.Addr().AsSlice()[:bytes]...))
	return b.add(fmt.Sprintf("ip %s %s%s", p.name, words, text), exprs...)
}

func (b *builder) addressIs(p addressField, prefix netip.Prefix) *builder {
	return b.address(p, false, prefix)
}

func (b *builder) addressNot(p addressField, prefix netip.Prefix) *builder {
	return b.address(p, true, prefix)
}

// originalDestinationIs matches the connections whose destination was inside a prefix before the engine translated it.
func (b *builder) originalDestinationIs(prefix netip.Prefix) *builder {
	b.needIPv4()
	return b.add("ct original ip daddr "+prefix.String(),
		&expr.Ct{Key: expr.CtKeyDST, Register: register1},
		maskToPrefix(register1, prefix.Bits()),
		equal(expr.CmpOpEq, prefix.Masked().Addr().AsSlice()...))
}

// addressIn matches the addresses in a set.
func (b *builder) addressIn(p addressField, set string) *builder {
	b.needIPv4()
	return b.add("ip "+p.name+" @"+set, load(expr.PayloadBaseNetworkHeader, p.offset, 4, register1), lookup(set, false))
}

// pieceIn matches an address whose piece (see PieceBits) is in a set.
func (b *builder) pieceIn(p addressField, set string) *builder {
	b.needIPv4()
	return b.add("ip "+p.name+" & "+pieceMask+" == @"+set,
		load(expr.PayloadBaseNetworkHeader, p.offset, 4, register1), maskToPrefix(register1, PieceBits), lookup(set, false))
}

// blockIn matches an address whose block (see BlockBits) is in a set.
func (b *builder) blockIn(p addressField, set string) *builder {
	b.needIPv4()
	return b.add("ip "+p.name+" & "+blockMask+" == @"+set,
		load(expr.PayloadBaseNetworkHeader, p.offset, 4, register1), maskToPrefix(register1, BlockBits), lookup(set, false))
}

// gateway matches if the interface is a bridge and the address is that bridge's gateway.
func (b *builder) gateway(s side, p addressField) *builder {
	b.needIPv4()
	return b.add(s.name+" . ip "+p.name+" @"+setGateways,
		meta(s.key), load(expr.PayloadBaseNetworkHeader, p.offset, 4, register2), lookup(setGateways, false))
}

// piecePairIn matches if a set contains the pair of the packet's interface and the /28 that
// contains the packet's address (see PieceBits).
func (b *builder) piecePairIn(s side, p addressField, set string) *builder {
	return b.piecePair(s, p, set, false)
}

// piecePairNotIn is the negation of piecePairIn.
func (b *builder) piecePairNotIn(s side, p addressField, set string) *builder {
	return b.piecePair(s, p, set, true)
}

func (b *builder) piecePair(s side, p addressField, set string, not bool) *builder {
	words, _ := negation(not)
	b.needIPv4()
	return b.add(s.name+" . ip "+p.name+" & "+pieceMask+" "+words+"@"+set,
		meta(s.key), load(expr.PayloadBaseNetworkHeader, p.offset, 4, register2), maskToPrefix(register2, PieceBits), lookup(set, not))
}

// ipv6 matches IPv6 packets.
func (b *builder) ipv6() *builder {
	return b.add("meta nfproto ipv6", meta(expr.MetaKeyNFPROTO), equal(expr.CmpOpEq, unix.NFPROTO_IPV6))
}

// port matches a TCP or UDP destination port.
func (b *builder) port(name string, protocol byte, number uint16) *builder {
	b.needTransport(protocol)
	return b.add(fmt.Sprintf("%s dport %d", name, number),
		load(expr.PayloadBaseTransportHeader, 2, 2, register1), equal(expr.CmpOpEq, binary.BigEndian.AppendUint16(nil, number)...))
}

// portIn matches the TCP or UDP destination ports in a set.
func (b *builder) portIn(name string, protocol byte, set string) *builder {
	b.needTransport(protocol)
	return b.add(name+" dport @"+set, load(expr.PayloadBaseTransportHeader, 2, 2, register1), lookup(set, false))
}

// echoRequest matches a ping (ICMP type 8 in RFC 792). It must follow a match of an IPv4 address.
func (b *builder) echoRequest() *builder {
	b.needTransport(unix.IPPROTO_ICMP)
	return b.add("icmp type echo-request", load(expr.PayloadBaseTransportHeader, 0, 1, register1), equal(expr.CmpOpEq, 8))
}

// icmp matches all ICMP packets.
func (b *builder) icmp() *builder {
	b.needIPv4()
	return b.add("ip protocol icmp", load(expr.PayloadBaseNetworkHeader, 9, 1, register1), equal(expr.CmpOpEq, unix.IPPROTO_ICMP))
}

// state matches any of the conntrack states in the given bit mask.
func (b *builder) state(words string, bits uint32) *builder {
	return b.add("ct state "+words, &expr.Ct{Key: expr.CtKeySTATE, Register: register1}, masked(native(bits)), equal(expr.CmpOpNeq, native(0)...))
}

// reply matches the reply direction of an established connection. It excludes related ICMP errors,
// because their sender need not be part of the connection.
func (b *builder) reply() *builder {
	return b.direction("reply", 1).state("established", expr.CtStateBitESTABLISHED)
}

// replyOrError is like reply, but also matches ICMP errors sent to the initiator of the connection.
func (b *builder) replyOrError() *builder {
	return b.direction("reply", 1).state("established,related", expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)
}

// direction matches the conntrack direction. The parameter number is a value of enum
// ip_conntrack_dir.
func (b *builder) direction(words string, number byte) *builder {
	return b.add("ct direction "+words, &expr.Ct{Key: expr.CtKeyDIRECTION, Register: register1}, equal(expr.CmpOpEq, number))
}

// IPS_SRC_NAT and IPS_DST_NAT in linux/netfilter/nf_conntrack_common.h.
const (
	statusSNAT = 1 << 4
	statusDNAT = 1 << 5
)

// translated matches connections with destination NAT, which the engine uses for published ports.
func (b *builder) translated() *builder { return b.status("dnat", statusDNAT) }

// masqueraded matches connections with source NAT.
func (b *builder) masqueraded() *builder { return b.status("snat", statusSNAT) }

func (b *builder) status(words string, bit uint32) *builder {
	return b.add("ct status "+words, &expr.Ct{Key: expr.CtKeySTATUS, Register: register1}, masked(native(bit)), equal(expr.CmpOpNeq, native(0)...))
}

// published matches packets from a client to a published port.
func (b *builder) published() *builder { return b.direction("original", 0).translated() }

// newWithoutSYN matches TCP packets that conntrack considers new but that are not an initial SYN.
// The flags are in byte 13 (RFC 9293, section 3.1).
func (b *builder) newWithoutSYN() *builder {
	b.needTransport(unix.IPPROTO_TCP)
	const fin, syn, rst, ack = 1, 2, 4, 16
	b.add("tcp flags != syn / fin,syn,rst,ack", load(expr.PayloadBaseTransportHeader, 13, 1, register1),
		masked([]byte{fin | syn | rst | ack}), equal(expr.CmpOpNeq, syn))
	return b.state("new", expr.CtStateBitNEW)
}

// clampMSS lowers the maximum segment size in SYN packets to fit the route's MTU (option kind 2 in
// RFC 9293, section 3.2). It never raises the value.
func (b *builder) clampMSS() rule {
	b.needTransport(unix.IPPROTO_TCP)
	const syn, rst = 2, 4
	b.add("tcp flags syn / syn,rst", load(expr.PayloadBaseTransportHeader, 13, 1, register1), masked([]byte{syn | rst}), equal(expr.CmpOpEq, syn))
	b.add("tcp option maxseg size set rt mtu",
		&expr.Rt{Register: register1, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: register1, DestRegister: register1, Op: expr.ByteorderHton, Len: 2, Size: 2},
		&expr.Exthdr{SourceRegister: register1, Type: 2, Offset: 2, Len: 2, Op: expr.ExthdrOpTcpopt})
	return b.rule()
}

func (b *builder) accept() rule {
	return b.add("accept", &expr.Verdict{Kind: expr.VerdictAccept}).rule()
}

// drop drops the packet and counts it, which helps when debugging lost packets.
func (b *builder) drop() rule {
	return b.add("counter drop", &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}).rule()
}

// reset rejects a TCP packet with a reset.
func (b *builder) reset() rule {
	b.needTransport(unix.IPPROTO_TCP)
	return b.add("meta l4proto tcp reject with tcp reset", &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}).rule()
}

// reject rejects a packet with ICMP port unreachable. Every operating system reports this error to
// the application, unlike some other ICMP errors.
func (b *builder) reject() rule {
	return b.add("reject", &expr.Reject{Type: unix.NFT_REJECT_ICMPX_UNREACH, Code: unix.NFT_REJECT_ICMPX_PORT_UNREACH}).rule()
}

// continueIn continues in another chain with goto, so it does not return. At the end of that chain
// the base chain's policy applies.
func (b *builder) continueIn(chain string) rule {
	return b.add("goto "+chain, &expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}).rule()
}

// jump is like continueIn, but returns if the other chain reaches no verdict.
func (b *builder) jump(chain string) rule {
	return b.add("jump "+chain, &expr.Verdict{Kind: expr.VerdictJump, Chain: chain}).rule()
}

func (b *builder) masquerade() rule { return b.add("masquerade", &expr.Masq{}).rule() }

func (b *builder) rule() rule {
	return rule{text: strings.Join(b.words, " "), exprs: b.exprs}
}
