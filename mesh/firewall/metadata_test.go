package firewall

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestMetadataRules inspects the rules in the kernel. No test may send a packet to a metadata address.
func TestMetadataRules(t *testing.T) {
	newNamespace(t)
	f, c := newFirewall(t), sample()
	list := func(kind, name string) string {
		return strings.Join(strings.Fields(run(t, "nft -s list "+kind+" inet jaco "+name)), " ")
	}
	wantRestricted := func(when string, want ...string) {
		t.Helper()
		mustSet(t, f, c)
		for _, b := range c.Bridges {
			listed := strings.Contains(list("set", setNoMetadata), `"`+b.Name+`"`)
			if listed != slices.Contains(want, b.Name) {
				t.Errorf("%s: bridge %s is restricted: %t", when, b.Name, listed)
			}
		}
	}
	wantRestricted("an existing policy")
	c.RestrictMetadata = true
	wantRestricted("no privilege", "jbA", "jbA2", "jbB", "jbI")
	c.MetadataNetworks = []string{"a"}
	wantRestricted("granted", "jbB", "jbI")

	for name, want := range map[string]string{
		chainForwardMetadata: "type filter hook forward priority filter - 10; policy accept; iifname @no_metadata goto metadata",
		chainInputMetadata:   "type filter hook input priority filter - 10; policy accept; iifname @no_metadata goto metadata",
		chainMetadata: "ct direction reply ct state established accept udp dport 53 accept tcp dport 53 accept udp dport 123 accept " +
			"ip daddr 169.254.0.0/16 goto refuse ip daddr 100.100.100.200 goto refuse " +
			"ip daddr 168.63.129.16 goto refuse ip daddr 192.0.0.192 goto refuse",
		chainRefuse: "meta l4proto tcp reject with tcp reset reject",
	} {
		if diff := cmp.Diff("table inet jaco { chain "+name+" { "+want+" } }", list("chain", name)); diff != "" {
			t.Errorf("(-want +installed)\n%s", diff)
		}
	}
	if rules := list("chain", chainForwardBridge); !strings.Contains(rules, "meta nfproto ipv6 counter drop") {
		t.Errorf("containers can reach the IPv6 addresses of metadata services: %s", rules)
	}
}

// TestMetadataRestrictionSparesOtherTraffic checks that the restriction changes no other verdict.
func TestMetadataRestrictionSparesOtherTraffic(t *testing.T) {
	w, c := newWorld(t), sample()
	c.RestrictMetadata = true
	mustSet(t, newFirewall(t), c)
	checkMatrix(t, w, allowed(), forbidden(), "restricted")
}
