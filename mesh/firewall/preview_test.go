package firewall

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// TestPreviewReach makes network a the network of a preview. All addresses belong to the test's namespaces.
func TestPreviewReach(t *testing.T) {
	const public, otherNode, ownPublic = "203.0.113.9", "203.0.113.2", "203.0.113.1"
	w := newWorld(t)
	run(t, "ip addr add "+ownPublic+"/32 dev lo")
	for _, address := range []string{public, otherNode, "10.1.0.2", "172.20.0.2", "100.64.0.2"} {
		w.hosts["lan"].run(t, "ip addr add "+address+"/32 dev lo")
	}
	to := func(address string, port int, at string) []probe { return all("tcp", "a1", "", address, port, at) }
	always := slices.Concat(
		to(public, 9000, "lan"),
		to("10.64.0.17", 53, "node"),
		to("10.64.0.19", 9000, "a2"),
		to("10.64.0.34", 9000, "a3"),
		to("10.64.16.18", 9000, "far"),
		all("tcp", "far", "10.64.32.1", "10.64.0.18", 9000, "a1"), // the ingress
		all("tcp", "b1", "", "192.168.77.2", 9000, "lan"),
	)
	lan := slices.Concat(
		all("udp tcp ping", "a1", "", "192.168.77.2", 9000, "lan"),
		to("192.168.77.1", 8080, "b1"),
		to("192.168.77.1", 9000, "node"),
	)
	others := slices.Concat(
		to(otherNode, 9000, "lan"),
		to(ownPublic, 9000, "node"),
		to("10.1.0.2", 9000, "lan"),
		to("172.20.0.2", 9000, "lan"),
		to("100.64.0.2", 9000, "lan"),
	)
	otherNetwork := to("10.64.0.50", 9000, "b1")
	listed := func(prefix string) *Reach { return &Reach{Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)}} }

	f := newFirewall(t)
	c := sample()
	c.Nodes = []netip.Addr{netip.MustParseAddr(otherNode)}
	c.RoutePorts.TCP = []uint16{9000}
	for _, step := range []struct {
		name       string
		reach      *Reach
		open, shut []probe
	}{
		{"unlimited", nil, slices.Concat(lan, others), nil},
		{"empty", &Reach{}, nil, slices.Concat(lan, others)},
		{"ingress", &Reach{Ingress: true}, nil, slices.Concat(lan, others)},
		{"everything", listed("0.0.0.0/0"), slices.Concat(lan, others), otherNetwork},
		{"the LAN", listed("192.168.77.0/25"), lan, others},
	} {
		for i := range c.Bridges {
			if c.Bridges[i].Network == "a" {
				c.Bridges[i].Reach = step.reach
			}
		}
		mustSet(t, f, c)
		checkMatrix(t, w, slices.Concat(always, step.open), step.shut, step.name)
	}

	// No test may send a packet to a metadata address, so this only reads the rules.
	rules := run(t, "nft -s list chain inet jaco "+chainForwardPreview) + run(t, "nft -s list chain inet jaco "+chainPreviewAllowed)
	for _, want := range []string{"169.254.0.0/16 goto refuse", "168.63.129.16 goto refuse", "daddr 192.168.77.0/25 accept"} {
		if !strings.Contains(rules, want) {
			t.Errorf("no rule has %q:\n%s", want, rules)
		}
	}
}
