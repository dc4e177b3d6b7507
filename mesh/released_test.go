package mesh

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/firewall"
)

// TestReleasedSubnets checks that the firewall learns a subnet that a network lost, also after a
// restart of the edge.
func TestReleasedSubnets(t *testing.T) {
	want := []netip.Prefix{prefix("10.64.32.32/28")}
	check := func(tr *trial) {
		tr.mesh.Update(at(44, shop()))
		tr.pass(time.Second)
		tr.set(func(h *fakeHost) {
			if !slices.Equal(h.rules.Released, want) {
				t.Errorf("released = %v, want %v", h.rules.Released, want)
			}
			if len(h.vacant) != len(h.rules.Bridges) {
				t.Errorf("vacant addresses are routed for %v, want %v", h.vacant, h.rules.Bridges)
			}
		})
	}
	var memory Memory
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(withNetwork(shop(), 0, func(n *edgestate.Network) { n.Members = append(n.Members, want...) }))
		check(tr)
		tr.set(func(h *fakeHost) { memory = h.memories[len(h.memories)-1] })
	})
	memory.Released = append(memory.Released, prefix("172.20.0.16/28")) // from a previous cluster
	inBubble(t, "", memory, check)
}

func TestRoutePortsReachTheFirewall(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		for _, want := range [][]uint16{{80, 443}, nil} {
			tr.mesh.SetRoutePorts(firewall.Ports{TCP: want})
			tr.pass(time.Second)
			tr.set(func(h *fakeHost) {
				if got := h.rules.RoutePorts.TCP; !slices.Equal(got, want) {
					t.Errorf("route ports = %v, want %v", got, want)
				}
			})
		}
	})
}
