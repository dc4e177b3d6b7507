package mesh

import (
	"net/netip"
	"testing"
	"time"
)

func TestCopyOfNodeHasNoPeers(t *testing.T) {
	for _, local := range []bool{true, false} { // false is a node behind NAT
		inBubble(t, "", Memory{}, func(tr *trial) {
			peers := func() int {
				tr.mesh.wireguard.mu.Lock()
				defer tr.mesh.wireguard.mu.Unlock()
				return len(tr.mesh.wireguard.wanted.Peers)
			}
			state := shop()
			state.LocalEndpoint = local
			for i := range state.Nodes {
				state.Nodes[i].Endpoint = netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + i)}), 51820)
			}
			tr.addressLost.Store(true)
			tr.mesh.Update(state)
			if tr.pass(time.Minute); (peers() == 0) != local {
				t.Errorf("without the address: %d peers; the address was local: %t", peers(), local)
			}
			tr.addressLost.Store(false)
			if tr.pass(2 * displacedRecheck); peers() != 2 {
				t.Errorf("with the address: %d peers", peers())
			}
		})
	}
}
