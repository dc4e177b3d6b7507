package mesh

import (
	"net/netip"
	"testing"
)

func TestPlanReservesPartOfPool(t *testing.T) {
	for name, c := range map[string]struct {
		peerBlock string
		released  []netip.Prefix
		want      string
	}{
		"few blocks":             {"10.64.112.0/20", nil, "10.64.0.0/16"},
		"a peer's ninth block":   {"10.64.128.0/20", nil, "10.64.0.0/15"},
		"a removed node's block": {"10.64.112.0/20", []netip.Prefix{prefix("10.66.0.16/28")}, "10.64.0.0/13"},
	} {
		state := shop()
		state.Nodes[1].Blocks = append(state.Nodes[1].Blocks, prefix(c.peerBlock))
		plan, err := Build(state, Local{Interface: "jaco0", Released: c.released})
		if err != nil {
			t.Fatal(err)
		}
		if plan.Firewall.Pool != prefix(c.want) || plan.WireGuard.Pool != prefix(c.want) {
			t.Errorf("%s: the firewall reserves %s and the routes %s, want %s", name, plan.Firewall.Pool, plan.WireGuard.Pool, c.want)
		}
		if err := plan.Firewall.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if plan.DNS.Pool.Contains(netip.MustParseAddr("10.100.0.5")) {
			t.Errorf("%s: DNS refuses the resolver 10.100.0.5", name)
		}
	}
}
