package firewall

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables/expr"
)

// Table is a complete nftables table, ready to be compared or written. It prints like `nft -s list
// table`, with one set element per line.
type Table struct {
	sets   []set
	chains []chain
}

// set is a named set with sorted elements.
type set struct {
	name   string
	fields []field
	// bits is the prefix length that applies to the address in the last field of each key. It is 0
	// if keys hold single addresses or no address.
	bits     int
	elements []element
}

// field is one component of a set's key.
type field struct {
	name  string
	bytes int
	magic uint32 // nft's number for the data type; the kernel ignores it
}

// ifname, ipv4Address and portNumber return the field types. Their numbers come from enum datatypes
// in nft's include/datatype.h.
func ifname() field      { return field{name: "ifname", bytes: 16, magic: 41} }
func ipv4Address() field { return field{name: "ipv4_addr", bytes: 4, magic: 7} }
func portNumber() field  { return field{name: "inet_service", bytes: 2, magic: 13} }

// element is an element of a set. Its fields are strings so that elements are comparable.
type element struct {
	key string
	// extra describes attributes that JACO's elements never have, such as a timeout, a flag or a
	// statement.
	extra string
}

// chain is one chain with its rules.
type chain struct {
	name  string
	base  *base // nil for a regular chain, which only other chains jump to
	rules []rule
}

// base attaches a chain to a netfilter hook. The policy is always accept, so unrelated traffic is
// unaffected.
type base struct {
	kind     string // filter or nat
	hook     hook
	priority priority
}

// hook is a netfilter hook, numbered as in linux/netfilter.h.
type hook struct {
	name   string
	number uint32
}

// priority is a chain's position within a hook, and nft's name for it.
type priority struct {
	name  string
	value int32
}

// rule holds one rule in three forms: nft syntax, kernel expressions, and the normal form used for
// comparison.
type rule struct {
	text   string
	exprs  []expr.Any
	normal string
}

func (s *set) keyBytes() int {
	n := 0
	for _, f := range s.fields {
		n += f.bytes
	}
	return n
}

func (s *set) typeName() string {
	names := make([]string, len(s.fields))
	for i, f := range s.fields {
		names[i] = f.name
	}
	return strings.Join(names, " . ")
}

// magic returns nft's type number for the whole key, which has six bits per field.
func (s *set) magic() uint32 {
	m := uint32(0)
	for _, f := range s.fields {
		m = m<<6 | f.magic
	}
	return m
}

// print formats an element as nft does.
func (s *set) print(e element) string {
	var parts []string
	at := 0
	for _, f := range s.fields {
		if at+f.bytes > len(e.key) {
			return fmt.Sprintf("%x", e.key)
		}
		parts = append(parts, f.print(e.key[at:at+f.bytes]))
		at += f.bytes
	}
	text := strings.Join(parts, " . ")
	if e.extra != "" {
		text += " (" + e.extra + ")"
	}
	return text
}

func (f field) print(key string) string {
	switch f {
	case ipv4Address():
		return address(key).String()
	case portNumber():
		return strconv.Itoa(int(binary.BigEndian.Uint16([]byte(key))))
	}
	return fmt.Sprintf("%q", strings.TrimRight(key, "\x00"))
}

func address(key string) netip.Addr {
	a, _ := netip.AddrFromSlice([]byte(key)) // fails only if the length is wrong
	return a
}

// nameKey encodes an interface name as a key. It pads the name, because the kernel compares all 16
// bytes.
func nameKey(name string) string {
	return name + strings.Repeat("\x00", ifname().bytes-len(name))
}

// addressKey encodes an address as a key, in network byte order.
func addressKey(a netip.Addr) string { return string(a.AsSlice()) }

// appendPieces splits a subnet into prefixes of length PieceBits, and appends a set element for
// each prefix. The string before is prepended to each key.
func appendPieces(elements []element, before string, p netip.Prefix) []element {
	return appendParts(elements, before, p, PieceBits)
}

// appendParts splits a subnet into prefixes of the given length, and appends a set element for each
// prefix. The string before is prepended to each key.
func appendParts(elements []element, before string, p netip.Prefix, bits int) []element {
	first := binary.BigEndian.Uint32(p.Masked().Addr().AsSlice())
	for i := range uint32(1) << (bits - p.Bits()) {
		key := binary.BigEndian.AppendUint32([]byte(before), first+i<<(32-bits))
		elements = append(elements, element{key: string(key)})
	}
	return elements
}

// describeFirst describes the first element of a sorted list. If that element and the following
// elements together form a larger prefix, it describes the largest such prefix instead. It also
// returns the number of elements that the text covers.
func (s *set) describeFirst(sorted []element) (text string, n int) {
	text = s.print(sorted[0])
	before, first, ok := s.splitPart(sorted[0])
	if !ok {
		return text, 1
	}
	neighbours := 1
	for ; neighbours < len(sorted); neighbours++ {
		b, next, ok := s.splitPart(sorted[neighbours])
		if !ok || b != before || next != first+uint32(neighbours)<<(32-s.bits) {
			break
		}
	}
	bits := s.bits
	for n = 1; 2*n <= neighbours && first&hostMask(bits-1) == 0; n *= 2 {
		bits--
	}
	return fmt.Sprintf("%s/%d", text, bits), n
}

// splitPart splits a key into its trailing address and the bytes that precede the address. The
// boolean result is true if the address is the start of a prefix of length s.bits.
func (s *set) splitPart(e element) (before string, first uint32, ok bool) {
	at := len(e.key) - ipv4Address().bytes
	if s.bits == 0 || at < 0 || e.extra != "" {
		return "", 0, false
	}
	first = binary.BigEndian.Uint32([]byte(e.key[at:]))
	return e.key[:at], first, first&hostMask(s.bits) == 0
}

// hostMask returns the mask of the host bits for a prefix length.
func hostMask(bits int) uint32 { return 1<<(32-bits) - 1 }

func compareElements(a, b element) int { return strings.Compare(a.key, b.key) }

// newSet returns a set with the elements sorted and deduplicated.
func newSet(name string, fields []field, elements []element) set {
	slices.SortFunc(elements, compareElements)
	return set{name: name, fields: fields, elements: slices.Compact(elements)}
}

func (s set) ofPieces() set { return s.withPrefixBits(PieceBits) }

func (s set) withPrefixBits(bits int) set {
	s.bits = bits
	return s
}

// String prints the table.
func (t Table) String() string {
	var b bytes.Buffer
	fmt.Fprintf(&b, "table inet %s {\n", tableName)
	for i := range t.sets {
		s := &t.sets[i]
		fmt.Fprintf(&b, "\tset %s {\n\t\ttype %s\n", s.name, s.typeName())
		for i, e := range s.elements {
			lead, end := "\t\t\t     ", ","
			if i == 0 {
				lead = "\t\telements = { "
			}
			if i == len(s.elements)-1 {
				end = " }"
			}
			b.WriteString(lead + s.print(e) + end + "\n")
		}
		b.WriteString("\t}\n\n")
	}
	for i, c := range t.chains {
		fmt.Fprintf(&b, "\tchain %s {\n", c.name)
		if c.base != nil {
			fmt.Fprintf(&b, "\t\ttype %s hook %s priority %s; policy accept;\n", c.base.kind, c.base.hook.name, c.base.priority.name)
		}
		for _, r := range c.rules {
			b.WriteString("\t\t" + r.text + "\n")
		}
		b.WriteString("\t}\n")
		if i < len(t.chains)-1 {
			b.WriteString("\n")
		}
	}
	b.WriteString("}\n")
	return b.String()
}
