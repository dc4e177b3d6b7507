package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func bridgeName(i int) string { return fmt.Sprintf("jb%05d", i) }

// drawConfig generates a random configuration. Each network draws its members from its own part of
// the pool.
func drawConfig(t *rapid.T, label string) Config {
	c := Config{Mesh: rapid.SampledFrom([]string{"jaco0", "wg1"}).Draw(t, label+" mesh"), Vacant: "jaco-vacant", MeshAddress: addr("10.64.0.1"), Pool: prefix("10.64.0.0/10")}
	peers := rapid.SliceOfNDistinct(rapid.IntRange(1, 40), 0, 8, rapid.ID[int]).Draw(t, label+" peers")
	for _, p := range peers {
		a := netip.AddrFrom4([4]byte{10, 65, byte(p), 1})
		c.Peers = append(c.Peers, a)
		if p%3 == 0 {
			c.Ingress = append(c.Ingress, a)
		}
		if p%4 == 1 {
			c.Down = append(c.Down, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 66, byte(p / 4 * 16), 0}), rapid.IntRange(18, BlockBits).Draw(t, label+" block")))
		}
	}
	networks := rapid.IntRange(0, 6).Draw(t, label+" networks")
	for n := range networks {
		members := drawMembers(t, fmt.Sprintf("%s members %d", label, n), n)
		bridges := rapid.IntRange(1, 3).Draw(t, fmt.Sprintf("%s bridges %d", label, n))
		internal := rapid.Bool().Draw(t, fmt.Sprintf("%s internal %d", label, n))
		var own []Bridge
		for b := range bridges {
			subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 70, byte(n), byte(b * 64)}), rapid.IntRange(26, PieceBits).Draw(t, "bits"))
			members = append(members, subnet)
			own = append(own, Bridge{Name: bridgeName(n*10 + b), Network: fmt.Sprint(n), Subnet: subnet, Gateway: subnet.Addr().Next(), Internal: internal})
		}
		for _, b := range own {
			b.Members = slices.Clone(members)
			c.Bridges = append(c.Bridges, b)
		}
	}
	return c
}

// drawMembers generates prefixes that may be adjacent, nested or duplicated.
func drawMembers(t *rapid.T, label string, network int) []netip.Prefix {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 80, byte(network), byte(rapid.IntRange(0, 255).Draw(t, "host"))}), rapid.IntRange(24, PieceBits).Draw(t, "bits"))
	}), 0, 12).Draw(t, label)
}

// TestAnyConfig applies a sequence of random configurations. After each, a fresh Firewall must find
// nothing to change.
func TestAnyConfig(t *testing.T) {
	newNamespace(t)
	f, other := newFirewall(t), newFirewall(t)
	rapid.Check(t, func(rt *rapid.T) {
		for i := range rapid.IntRange(1, 4).Draw(rt, "steps") {
			c := drawConfig(rt, fmt.Sprint(i))
			if err := c.Validate(); err != nil {
				rt.Fatal(err)
			}
			result, err := f.Set(t.Context(), c)
			if err != nil || result.Drift != nil {
				rt.Fatalf("%+v, %v", result, err)
			}
			if drift, err := f.Check(t.Context()); err != nil || len(drift) > 0 {
				rt.Fatal(drift, err)
			}
			if fresh, err := other.Set(t.Context(), c); err != nil || fresh.Changed {
				rt.Fatalf("a fresh Firewall changed the table: %+v, %v", fresh, err)
			}
			if diff := gocmp.Diff(plain(Render(c).String()), plain(listing(t))); diff != "" {
				rt.Fatal(diff)
			}
			if err := other.Close(); err != nil {
				rt.Fatal(err)
			}
			other.last = nil
		}
	})
}

// TestPieces checks that the set of members matches exactly the addresses in the member prefixes,
// and that the prefixes in drift messages do too.
func TestPieces(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		prefixes := drawMembers(rt, "members", 0)
		var elements []element
		for _, p := range prefixes {
			elements = appendPieces(elements, nameKey("jb"), p)
		}
		members := newSet(setMembers, []field{ifname(), ipv4Address()}, elements).ofPieces()
		d := &difference{}
		d.describeElements(&members, members.elements, "")
		var told []netip.Prefix
		for _, line := range d.lines {
			told = append(told, prefix(strings.TrimSpace(strings.TrimPrefix(line, `set members: "jb" . `))))
		}
		for i := range 256 {
			a := netip.AddrFrom4([4]byte{10, 80, 0, byte(i)})
			has := func(p netip.Prefix) bool { return p.Contains(a) }
			want := slices.ContainsFunc(prefixes, has)
			asked := element{key: nameKey("jb") + addressKey(netip.PrefixFrom(a, PieceBits).Masked().Addr())}
			if slices.Contains(members.elements, asked) != want || slices.ContainsFunc(told, has) != want {
				rt.Fatalf("%s: %v became %v, reported as %v", a, prefixes, members.elements, told)
			}
		}
		for i, p := range told {
			if i > 0 && told[i-1].Overlaps(p) {
				rt.Fatalf("%v was reported as %v", prefixes, told)
			}
		}
	})
}
