package firewall

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// TestReservedRange checks that a host in the unused part of the pool stays reachable behind the
// gateway, and that isolation holds for the blocks in use and for the next block.
func TestReservedRange(t *testing.T) {
	w := newWorld(t)
	const remote, nextBlock = "10.100.0.5", "10.64.64.18"
	w.hosts["lan"].run(t, "ip addr add "+remote+"/32 dev lo", "ip addr add "+nextBlock+"/32 dev lo")
	f, c := newFirewall(t), sample()
	pool, blocks := c.Pool, prefixes("10.64.0.0/20", "10.64.16.0/20", "10.64.32.0/20", "10.64.48.0/20")
	c.Pool = edgestate.ReservedRange(pool, blocks...)
	mustSet(t, f, c)
	exchange := func(address string) []probe {
		return slices.Concat(
			all("udp tcp ping", "node", "", address, 9000, "lan"), all("udp tcp ping", "a1", "", address, 9000, "lan"),
			all("udp tcp ping", "lan", address, "192.168.77.1", 7000, "node"), all("udp tcp", "lan", address, "192.168.77.1", 8080, "b1"),
		)
	}
	shut := slices.Concat(forbidden(), exchange(nextBlock),
		all("udp tcp ping", "lan", remote, "10.64.0.18", 9000, "a1"), all("udp tcp ping", "i1", "", remote, 9000, "lan"),
		[]probe{{"forge", "far", remote, "10.64.0.18", 9000, "a1"}, {"forge", "a1", remote, "192.168.77.2", 9000, "lan"}},
	)
	checkMatrix(t, w, slices.Concat(allowed(), exchange(remote)), shut, "small")

	c.Pool = edgestate.ReservedRange(pool, prefix("10.100.0.0/20"))
	mustSet(t, f, c)
	checkMatrix(t, w, allowed(), exchange(remote), "grown")
}
