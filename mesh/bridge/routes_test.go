package bridge

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

// testNetwork returns a network with the local subnet 10.64.<n>.0/28 and the given additional
// members.
func testNetwork(name string, n byte, members ...string) *Network {
	subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 64, n, 0}), 28)
	out := &Network{Name: name, Bridge: Interface(name), Subnet: subnet, Gateway: subnet.Addr().Next(), Members: []netip.Prefix{subnet}}
	for _, m := range members {
		out.Members = append(out.Members, netip.MustParsePrefix(m))
	}
	return out
}

func testInternal(name string, n byte, members ...string) *Network {
	out := testNetwork(name, n, members...)
	out.Internal = true
	return out
}

func at(network, address string) attachment {
	return attachment{network: network, hardware: "02:42:" + network, address: netip.MustParseAddr(address)}
}

// lines formats w with one line per route and rule.
func (w *routing) lines() string {
	var out strings.Builder
	for _, r := range w.routes {
		table := ""
		if r.table != unix.RT_TABLE_MAIN {
			table = fmt.Sprintf(" table %d", r.table)
		}
		fmt.Fprintf(&out, "%s via %s dev %d src %s%s\n", r.destination, r.gateway, r.link, r.source, table)
	}
	for _, r := range w.rules {
		fmt.Fprintf(&out, "from %s table %d\n", r.source, r.table)
	}
	return out.String()
}

func TestPlanRouting(t *testing.T) {
	back := testNetwork("back", 1, "10.64.16.0/28", "10.64.32.0/28")
	front := testNetwork("front", 2, "10.64.17.0/28")
	second := testNetwork("front_2", 3, "10.64.2.0/28", "10.64.17.0/28") // a second slice of front
	front.Members = append(front.Members, second.Subnet)
	inner := testInternal("inner", 4, "10.64.18.0/28")
	deep := testInternal("deep", 5)
	late := testNetwork("outer", 6)
	links := map[string]int{"back": 10, "front": 12, "front_2": 14, "inner": 16, "deep": 18, "outer": 20, "lan": 22}
	const (
		backAnswers = "10.64.1.0/28 via invalid IP dev 10 src 10.64.1.2 table 7410\n0.0.0.0/0 via 10.64.1.1 dev 10 src 10.64.1.2 table 7410\n"
		backRule    = "from 10.64.1.2 table 7410\n"
	)
	for _, c := range []struct {
		name        string
		attachments []attachment
		gate        int
		want        string
	}{
		{"nothing", nil, 0, ""},
		{"one network", []attachment{at("back", "10.64.1.2")}, 10, ""},
		{"none of ours", []attachment{at("lan", "192.0.2.2"), at("wan", "192.0.2.9")}, 22, ""},
		{"two networks, and another bridge of the second", []attachment{at("front", "10.64.2.2"), at("back", "10.64.1.2")}, 10,
			"10.64.16.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n" +
				"10.64.32.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n" +
				"10.64.17.0/28 via 10.64.2.1 dev 12 src 10.64.2.2\n" +
				"10.64.3.0/28 via 10.64.2.1 dev 12 src 10.64.2.2\n" +
				backAnswers +
				"10.64.2.0/28 via invalid IP dev 12 src 10.64.2.2 table 7412\n0.0.0.0/0 via 10.64.2.1 dev 12 src 10.64.2.2 table 7412\n" +
				backRule + "from 10.64.2.2 table 7412\n"},
		{"both bridges of one", []attachment{at("front", "10.64.2.2"), at("front_2", "10.64.3.2")}, 12,
			"10.64.17.0/28 via 10.64.2.1 dev 12 src 10.64.2.2\n" +
				"10.64.2.0/28 via invalid IP dev 12 src 10.64.2.2 table 7412\n0.0.0.0/0 via 10.64.2.1 dev 12 src 10.64.2.2 table 7412\n" +
				"10.64.3.0/28 via invalid IP dev 14 src 10.64.3.2 table 7414\n0.0.0.0/0 via 10.64.3.1 dev 14 src 10.64.3.2 table 7414\n" +
				"from 10.64.2.2 table 7412\nfrom 10.64.3.2 table 7414\n"},
		{"a network of the node's own that has the default route", []attachment{at("back", "10.64.1.2"), at("lan", "192.0.2.2")}, 22,
			"10.64.16.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n10.64.32.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n" + backAnswers + backRule},
		{"an address of before the network was made anew", []attachment{at("back", "10.64.1.2"), at("front", "10.99.2.2")}, 12,
			"10.64.16.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n10.64.32.0/28 via 10.64.1.1 dev 10 src 10.64.1.2\n" + backAnswers + backRule},
	} {
		wanted := map[string]*Network{}
		for _, n := range []*Network{back, front, second, inner, deep, late} {
			wanted[n.Name] = n
		}
		w := planRouting(wanted, c.attachments, links, c.gate)
		if got := w.lines(); got != c.want {
			t.Errorf("%s:\n%swant:\n%s", c.name, got, c.want)
		}
	}
}

// TestOutward checks that the default route is overridden only if it uses an internal network and a
// non-internal network is available.
func TestOutward(t *testing.T) {
	wanted := map[string]*Network{}
	for _, n := range []*Network{testInternal("back", 1), testInternal("deep", 2), testNetwork("front", 3), testNetwork("outer", 4)} {
		wanted[n.Name] = n
	}
	links := map[string]int{"back": 11, "deep": 12, "front": 13, "outer": 14, "lan": 15}
	back, deep, front, outer := at("back", "10.64.1.2"), at("deep", "10.64.2.2"), at("front", "10.64.3.2"), at("outer", "10.64.4.2")
	lan := at("lan", "192.0.2.2")
	for _, c := range []struct {
		name        string
		attachments []attachment
		gate        int
		want        int // interface index for outbound traffic, or 0 if there is no override
	}{
		{"internal, and one that is not", []attachment{back, front}, 11, 13},
		{"the first of two by name", []attachment{outer, back, front}, 11, 13},
		{"the engine's choice is good", []attachment{back, front, outer}, 14, 0},
		{"internal ones alone", []attachment{back, deep}, 11, 0},
		{"no default route", []attachment{back, front}, 0, 0},
		{"by the node's own network", []attachment{back, front, lan}, 15, 0},
	} {
		w := planRouting(wanted, c.attachments, links, c.gate)
		got := 0
		for _, r := range w.rules {
			if r.priority == priorityOutward {
				got = r.table - tableBase
			}
		}
		if got != c.want {
			t.Errorf("%s: outbound interface %d, want %d", c.name, got, c.want)
		}
	}
}

// TestRoutingProperty checks for random networks that every member is routed through its network's
// interface with the container's address on that network, and that no route is duplicated.
func TestRoutingProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		wanted, links := map[string]*Network{}, map[string]int{}
		var attachments []attachment
		for i := range rapid.IntRange(1, 6).Draw(t, "networks") {
			name := string(rune('a' + i))
			n := testNetwork(name, byte(i))
			n.Internal = rapid.Bool().Draw(t, "internal")
			for j := range rapid.IntRange(0, 4).Draw(t, "members") {
				n.Members = append(n.Members, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 65 + byte(i), byte(j), 0}), 24))
			}
			wanted[name] = n
			if rapid.Bool().Draw(t, "attached") {
				attachments = append(attachments, at(name, n.Gateway.Next().String()))
				links[name] = 2 + 2*i
			}
		}
		w := planRouting(wanted, attachments, links, rapid.IntRange(0, 12).Draw(t, "gate"))
		if len(attachments) < 2 && len(w.routes)+len(w.rules) > 0 {
			t.Fatalf("a container with one network gets\n%s", w.lines())
		}
		for _, a := range attachments[:len(attachments)*min(1, len(attachments)/2)] {
			n := wanted[a.network]
			for _, m := range n.Members {
				r := lookup(w.routes, m.Addr().Next())
				if m != n.Subnet && (r == nil || r.gateway != n.Gateway || r.source != a.address || r.link != links[a.network]) {
					t.Errorf("member %s of %s has the route %+v", m, a.network, r)
				}
				if m == n.Subnet && r != nil {
					t.Errorf("the local subnet of %s has the route %+v", a.network, r)
				}
			}
		}
		for i, r := range w.routes {
			for _, other := range w.routes[:i] {
				if other.table == r.table && other.destination == r.destination {
					t.Errorf("duplicate route to %s", r.destination)
				}
			}
		}
	})
}

// lookup returns the most specific route to an address in the main table.
func lookup(routes []route, to netip.Addr) (best *route) {
	for i, r := range routes {
		if r.table == unix.RT_TABLE_MAIN && r.destination.Contains(to) && (best == nil || r.destination.Bits() > best.destination.Bits()) {
			best = &routes[i]
		}
	}
	return best
}

func TestRoutingText(t *testing.T) {
	home := netip.MustParseAddr("10.64.1.2")
	w := routing{
		routes: []route{
			{table: unix.RT_TABLE_MAIN, destination: netip.MustParsePrefix("10.64.16.0/28")},
			{table: 7410, destination: everywhere, source: home}, {table: 7410, source: home},
		},
		rules: []lookupRule{{priorityAnswer, home, 7410}, {priorityAnswer, netip.MustParseAddr("10.64.2.2"), 7412}},
	}
	if got, want := w.text(), "10.64.16.0/28, replies from 10.64.1.2, replies from 10.64.2.2"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	w.routes = append(w.routes, route{table: unix.RT_TABLE_MAIN, destination: netip.MustParsePrefix("10.64.17.0/28")})
	w.rules = append(w.rules, lookupRule{priority: priorityMain, table: unix.RT_TABLE_MAIN})
	if got, want := w.text(), "10.64.16.0/28, replies from 10.64.1.2, 10.64.17.0/28 and 2 more"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSubtractAndIntersect(t *testing.T) {
	a, b := []int{1, 2, 3}, []int{2, 4}
	if got := subtract(a, b); !slices.Equal(got, []int{1, 3}) {
		t.Errorf("less: %v", got)
	}
	if got := intersect(a, b); !slices.Equal(got, []int{2}) {
		t.Errorf("common: %v", got)
	}
}
