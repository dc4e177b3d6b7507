package wireguard

import (
	"net"
	"strings"
	"testing"
)

// TestStandby checks that a node without peers has no packet buffers, and that its first peer does
// not disturb the interface.
func TestStandby(t *testing.T) {
	const batchKiB = 8 << 10
	m := newMesh(t, 2, Userspace)
	node := m.nodes[0]
	alone := m.configs[0]
	alone.Peers = nil
	empty := node.must(order{Do: "heap"}).Count
	node.set(alone)
	if r := node.set(alone); r.Changed || len(r.Repaired) > 0 {
		t.Errorf("the second Set without peers: %+v", r)
	}
	if grown := node.must(order{Do: "heap"}).Count - empty; grown >= batchKiB {
		t.Errorf("the heap grew by %d KiB without peers", grown)
	}

	rival := m.hosts[0].start()
	samePort := alone
	samePort.Interface = interfaceName()
	if a := rival.call(order{Do: "set", Config: samePort}); !strings.Contains(a.Error, "UDP port 51820") {
		t.Errorf("the port is not reserved: %q", a.Error)
	}
	rival.end()

	// The other node sends a handshake while it is still unknown.
	m.set(1)
	link := m.hosts[0].run("ip -o link show " + alone.Interface)
	if r := m.set(0); !r.Changed || len(r.Repaired) > 0 {
		t.Errorf("the first peer: %+v", r)
	}
	if now := m.hosts[0].run("ip -o link show " + alone.Interface); now != link {
		t.Errorf("the interface changed from %q to %q", link, now)
	}
	if r := m.set(0); r.Changed || len(r.Repaired) > 0 {
		t.Errorf("the second Set with a peer: %+v", r)
	}
	m.reach(0, 1, waitTimeout)

	// A TCP stream needs full batches, because the kernel passes many segments in one read.
	address := net.JoinHostPort(m.configs[1].Address.String(), "9000")
	m.hosts[1].start().must(order{Do: "sink", Address: address})
	m.hosts[0].start().must(order{Do: "pump", Address: address, Count: 4})

	node.must(order{Do: "close"})
	if out, err := m.hosts[0].try("ip link show " + alone.Interface); err == nil {
		t.Errorf("the interface exists after Close: %s", out)
	}
}
