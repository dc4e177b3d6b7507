package firewall

import (
	"flag"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// configs returns the configurations of the golden files.
func configs() map[string]Config {
	empty := Config{Mesh: "jaco0", Vacant: "jaco-vacant", MeshAddress: addr("10.64.0.1"), Pool: prefix("10.64.0.0/10")}
	ingress := sample()
	ingress.Ingress = append(ingress.Ingress, ingress.MeshAddress)
	odd := empty
	odd.Mesh, odd.Pool, odd.MeshAddress = "wireguard-mesh0", prefix("172.20.0.0/16"), addr("172.20.255.1")
	odd.Bridges = []Bridge{{
		Name: "jb0123456789abc", Network: "wide", Subnet: prefix("172.20.0.0/24"), Gateway: addr("172.20.0.1"),
		// Nested, duplicated, unmasked and adjacent prefixes.
		Members: prefixes("172.20.32.0/27", "172.20.32.32/28", "172.20.0.0/24", "172.20.0.64/26", "172.20.32.7/27", "172.20.64.16/28"),
	}}
	down := ingress
	down.Down = prefixes("10.64.16.0/20", "10.64.32.0/19")
	return map[string]Config{"empty": empty, "sample": sample(), "ingress": ingress, "odd": odd, "down": down}
}

func TestRender(t *testing.T) {
	for name, config := range configs() {
		t.Run(name, func(t *testing.T) {
			if err := config.Validate(); err != nil {
				t.Fatal(err)
			}
			got := Render(config).String()
			golden := filepath.Join("testdata", name+".nft")
			if *update {
				if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("(-golden +now)\n%s", diff)
			}
		})
	}
}

// TestRenderIgnoresOrder checks that order and duplicates in the Config do not affect the table.
func TestRenderIgnoresOrder(t *testing.T) {
	want := Render(sample()).String()
	c := sample()
	slices.Reverse(c.Peers)
	slices.Reverse(c.Bridges)
	for i := range c.Bridges {
		members := slices.Clone(c.Bridges[i].Members)
		slices.Reverse(members)
		members = append(members, members[0])
		c.Bridges[i].Members = members
	}
	c.Ingress = append(c.Ingress, c.Ingress...)
	if diff := cmp.Diff(want, Render(c).String()); diff != "" {
		t.Error(diff)
	}
}

// TestRulesDoNotGrow checks that a thousand networks need no more rules than a few.
func TestRulesDoNotGrow(t *testing.T) {
	count := func(table Table) (n int) {
		for _, c := range table.chains {
			n += len(c.rules)
		}
		return n
	}
	if few, many := count(Render(sample())), count(Render(manyNetworks(1000))); few != many {
		t.Errorf("%d rules for few networks, %d for many", few, many)
	}
}

// TestRuleTextMatchesNft checks that nft lists each rule exactly as its text says, so the text and the
// expressions agree.
func TestRuleTextMatchesNft(t *testing.T) {
	for name, config := range configs() {
		t.Run(name, func(t *testing.T) {
			newNamespace(t)
			mustSet(t, newFirewall(t), config)
			if diff := cmp.Diff(plain(Render(config).String()), plain(listing(t))); diff != "" {
				t.Errorf("(-rendered +listed)\n%s", diff)
			}
		})
	}
}

// TestSameAsNft loads the table with nft, and checks that the read-back finds no difference.
func TestSameAsNft(t *testing.T) {
	for name, config := range configs() {
		t.Run(name, func(t *testing.T) {
			newNamespace(t)
			f := newFirewall(t)
			mustSet(t, f, config)
			nft(t, "delete table inet jaco\n"+Render(config).String())
			drift, err := f.Check(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if len(drift) > 0 {
				t.Error(strings.Join(drift, "\n"))
			}
		})
	}
}

// plain splits a listing into its sets and chains, and sorts the elements of each set.
func plain(listing string) []string {
	var out []string
	for block := range strings.SplitSeq(listing, "\n\n") {
		head, body, found := strings.Cut(block, "elements = {")
		if found {
			inside, tail, _ := strings.Cut(body, "}")
			var elements []string
			for e := range strings.SplitSeq(inside, ",") {
				elements = append(elements, strings.TrimSpace(e))
			}
			slices.Sort(elements)
			block = head + "elements = { " + strings.Join(elements, "\n") + " }" + tail
		}
		block = strings.TrimPrefix(strings.TrimSpace(block), "table inet jaco {")
		out = append(out, strings.TrimSpace(block))
	}
	return out
}

func TestValidate(t *testing.T) {
	for _, test := range []struct {
		name, want string
		change     func(*Config)
	}{
		{"right", "", func(*Config) {}},
		{"no mesh", `"" is not a valid interface name`, func(c *Config) { c.Mesh = "" }},
		{"long name", "is an invalid or duplicate interface name", func(c *Config) { c.Bridges[0].Name = "jb0123456789abcd" }},
		{"name with a star", "is an invalid or duplicate interface name", func(c *Config) { c.Bridges[0].Name = "jb*" }},
		{"name twice", "duplicate interface name", func(c *Config) { c.Bridges[1].Name = c.Bridges[0].Name }},
		{"bridge is the mesh", "duplicate interface name", func(c *Config) { c.Bridges[1].Name = c.Mesh }},
		{"bridge is loopback", "duplicate interface name", func(c *Config) { c.Bridges[1].Name = "lo" }},
		{"no pool", "not an IPv4 prefix", func(c *Config) { c.Pool = netip.Prefix{} }},
		{"pool of IPv6", "not an IPv4 prefix", func(c *Config) { c.Pool = prefix("fd00::/8") }},
		{"pool of everything", "not an IPv4 prefix", func(c *Config) { c.Pool = prefix("0.0.0.0/0") }},
		{"no mesh address", "invalid IP is not in the pool", func(c *Config) { c.MeshAddress = netip.Addr{} }},
		{"peer outside", "192.0.2.1 is not in the pool", func(c *Config) { c.Peers[0] = addr("192.0.2.1") }},
		{"ingress outside", "192.0.2.1 is not in the pool", func(c *Config) { c.Ingress[0] = addr("192.0.2.1") }},
		{"peer is oneself", "is also listed as a peer", func(c *Config) { c.Peers[0] = c.MeshAddress }},
		{"subnet outside", "the subnet 192.0.2.0/28 is not in", func(c *Config) { c.Bridges[2].Subnet = prefix("192.0.2.0/28") }},
		{"subnet wider than the pool", "is not in the pool", func(c *Config) { c.Bridges[2].Subnet = prefix("10.0.0.0/8") }},
		{"gone outside", "the block 192.0.2.0/20 is not in", func(c *Config) { c.Down = prefixes("192.0.2.0/20") }},
		{"gone in part", "the block 10.64.16.0/24 is smaller than a /20", func(c *Config) { c.Down = prefixes("10.64.16.0/24") }},
		{"gone is oneself", "contains this node's address", func(c *Config) { c.Down = prefixes("10.64.0.0/19") }},
		{"gateway elsewhere", "the gateway 10.64.0.17 is not in", func(c *Config) { c.Bridges[2].Gateway = addr("10.64.0.17") }},
		{"member outside", "the member 192.0.2.0/28", func(c *Config) { c.Bridges[2].Members[1] = prefix("192.0.2.0/28") }},
		{"not its own member", "is not among the network's members", func(c *Config) { c.Bridges[2].Members = c.Bridges[2].Members[1:] }},
		{"subnet smaller than a piece", "the subnet 10.64.0.48/29 is smaller than a /28", func(c *Config) { c.Bridges[2].Subnet = prefix("10.64.0.48/29") }},
		{"member smaller than a piece", "the member 10.64.16.32/29 is smaller than a /28", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.16.32/29") }},
		{"member is one address", "the member 10.64.16.32/32 is smaller than a /28", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.16.32/32") }},
		{"shared member", "networks a and b share 10.64.16.16/28", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.16.16/28") }},
		{"member within another's", "networks b and a share 10.64.16.16/28", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.16.0/27") }},
		{"member around another's", "share", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.16.0/24") }},
		{"member has the mesh address", "share", func(c *Config) { c.Bridges[2].Members[1] = prefix("10.64.0.0/28") }},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := sample()
			test.change(&c)
			err := c.Validate()
			if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("%v, want %q", err, test.want)
			}
		})
	}
}

// manyNetworks returns a configuration with n networks. Each has members on this node and on two
// others.
func manyNetworks(n int) Config {
	c := Config{
		Mesh: "jaco0", Vacant: "jaco-vacant", MeshAddress: addr("10.64.0.1"), Pool: prefix("10.64.0.0/10"),
		Peers: []netip.Addr{addr("10.72.0.1"), addr("10.80.0.1")}, Ingress: []netip.Addr{addr("10.72.0.1")},
	}
	for i := range n {
		at := func(node byte) netip.Prefix {
			slice := (i + 1) * 16
			return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, node + byte(slice>>16), byte(slice >> 8), byte(slice)}), 28)
		}
		own := at(64)
		c.Bridges = append(c.Bridges, Bridge{
			Name: bridgeName(i), Network: bridgeName(i), Subnet: own, Gateway: own.Addr().Next(),
			Members: []netip.Prefix{own, at(72), at(80)}, Internal: i%7 == 3,
		})
	}
	return c
}
