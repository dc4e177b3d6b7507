package firewall

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Rules are compared in a normal form, which is computed in the same way from the rules that we
// send and from the rules that the kernel dumps. For each expression it lists the name and all
// attributes by number, so an unknown attribute also counts as a difference.
//
// The normal form omits values that vary without affecting behaviour: 32-bit zeros, which the
// kernel may add or omit as defaults, counter values, and set IDs that are local to a transaction.

// normalised fills in the normal form of each rule, and returns the same slice.
func normalised(rules []rule) []rule {
	for i := range rules {
		rules[i].normal = normalOf(rules[i].exprs)
	}
	return rules
}

// normalOf returns the normal form of expressions built by this package. Marshaling them does not
// fail; a test renders all of them.
func normalOf(exprs []expr.Any) string {
	parts := make([]string, len(exprs))
	for i, e := range exprs {
		data, err := expr.Marshal(unix.NFPROTO_INET, e)
		if err == nil {
			parts[i], err = normalExpr(data)
		}
		if err != nil {
			parts[i] = "unwritable: " + err.Error()
		}
	}
	return strings.Join(parts, " ")
}

// normalRule returns the normal form of an NFTA_RULE_EXPRESSIONS attribute.
func normalRule(data []byte) (string, error) {
	attributes, err := netlink.UnmarshalAttributes(data)
	if err != nil {
		return "", fmt.Errorf("decode a rule's expressions: %w", err)
	}
	parts := make([]string, len(attributes))
	for i, a := range attributes {
		if parts[i], err = normalExpr(a.Data); err != nil {
			return "", err
		}
	}
	return strings.Join(parts, " "), nil
}

// normalExpr returns the normal form of one expression.
func normalExpr(data []byte) (string, error) {
	attributes, err := netlink.UnmarshalAttributes(data)
	if err != nil {
		return "", fmt.Errorf("decode an expression: %w", err)
	}
	name := ""
	var content []netlink.Attribute
	var parts []string
	for _, a := range attributes {
		switch kind(a) {
		case unix.NFTA_EXPR_NAME:
			name = text(a.Data)
		case unix.NFTA_EXPR_DATA:
			if content, err = netlink.UnmarshalAttributes(a.Data); err != nil {
				return "", fmt.Errorf("decode expression %s: %w", name, err)
			}
		default:
			parts = append(parts, fmt.Sprintf("?%d=%x", kind(a), a.Data))
		}
	}
	slices.SortStableFunc(content, func(a, b netlink.Attribute) int { return int(kind(a)) - int(kind(b)) })
	for _, a := range content {
		value := hex.EncodeToString(a.Data)
		switch {
		case name == "counter", name == "lookup" && kind(a) == unix.NFTA_LOOKUP_SET_ID, isZero(a.Data),
			name == "ct" && kind(a) == unix.NFTA_CT_DIRECTION && string(a.Data) == "\x00",         // the library sends four bytes
			name == "reject" && kind(a) == unix.NFTA_REJECT_ICMP_CODE && string(a.Data) == "\x00": // a TCP reset has no ICMP code
			continue
		case name == "lookup" && kind(a) == unix.NFTA_LOOKUP_SET:
			value = "@" + text(a.Data)
		case holdsData(name, kind(a)):
			if value, err = normalData(a.Data); err != nil {
				return "", fmt.Errorf("decode expression %s: %w", name, err)
			}
		}
		parts = append(parts, strconv.Itoa(int(kind(a)))+"="+value)
	}
	if name == "immediate" && len(parts) == 1 { // the verdict register is 0, so it was omitted above
		return strings.TrimPrefix(parts[0], strconv.Itoa(unix.NFTA_IMMEDIATE_DATA)+"="), nil
	}
	if len(parts) == 0 {
		return name, nil
	}
	return name + "(" + strings.Join(parts, ",") + ")", nil
}

// holdsData reports whether an attribute has type nft_data, which contains a nested attribute.
func holdsData(name string, attribute uint16) bool {
	switch name {
	case "cmp":
		return attribute == unix.NFTA_CMP_DATA
	case "bitwise":
		return attribute == unix.NFTA_BITWISE_MASK || attribute == unix.NFTA_BITWISE_XOR
	case "immediate":
		return attribute == unix.NFTA_IMMEDIATE_DATA
	}
	return false
}

// normalData returns the normal form of a value or a verdict.
func normalData(data []byte) (string, error) {
	attributes, err := netlink.UnmarshalAttributes(data)
	if err != nil {
		return "", err
	}
	var parts []string
	for _, a := range attributes {
		switch kind(a) {
		case unix.NFTA_DATA_VALUE:
			parts = append(parts, hex.EncodeToString(a.Data))
		case unix.NFTA_DATA_VERDICT:
			verdict, err := normalVerdict(a.Data)
			if err != nil {
				return "", err
			}
			parts = append(parts, verdict)
		default:
			parts = append(parts, fmt.Sprintf("?%d=%x", kind(a), a.Data))
		}
	}
	return strings.Join(parts, "+"), nil
}

func normalVerdict(data []byte) (string, error) {
	attributes, err := netlink.UnmarshalAttributes(data)
	if err != nil {
		return "", err
	}
	code, target := "", ""
	for _, a := range attributes {
		switch kind(a) {
		case unix.NFTA_VERDICT_CODE:
			code = verdictName(a.Data)
		case unix.NFTA_VERDICT_CHAIN:
			target = " " + text(a.Data)
		case verdictChainID: // local to a transaction
		default:
			target += fmt.Sprintf(" ?%d=%x", kind(a), a.Data)
		}
	}
	return code + target, nil
}

// verdictName returns the name of a verdict from linux/netfilter.h or linux/netfilter/nf_tables.h.
func verdictName(data []byte) string {
	if len(data) != 4 {
		return fmt.Sprintf("verdict %x", data)
	}
	switch code := int32(binary.BigEndian.Uint32(data)); expr.VerdictKind(code) {
	case expr.VerdictDrop:
		return "drop"
	case expr.VerdictAccept:
		return "accept"
	case expr.VerdictReturn:
		return "return"
	case expr.VerdictJump:
		return "jump"
	case expr.VerdictGoto:
		return "goto"
	default:
		return fmt.Sprintf("verdict %d", code)
	}
}

// kind returns an attribute's type without its encoding flags.
func kind(a netlink.Attribute) uint16 {
	return a.Type &^ (unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER)
}

// text decodes a NUL-terminated netlink string.
func text(data []byte) string { return strings.TrimRight(string(data), "\x00") }

func isZero(data []byte) bool { return len(data) == 4 && binary.NativeEndian.Uint32(data) == 0 }

// number decodes a big-endian uint32. It returns 0 if data has the wrong length.
func number(data []byte) uint32 {
	if len(data) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32(data)
}
