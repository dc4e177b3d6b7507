package wireguard

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestProbe probes three peers: one behind a path that silently drops large packets, one that is
// healthy, and one that does not exist.
func TestProbe(t *testing.T) {
	m := newMesh(t, 3, Userspace)
	for i := range m.nodes {
		m.configs[i].Peers = append(m.configs[i].Peers, Peer{
			Name: "n4", PublicKey: testKey(44).Public(), Allowed: []netip.Prefix{block(3)}, Endpoint: netip.MustParseAddrPort("10.99.0.44:51820"),
		})
		m.set(i)
	}
	m.reach(0, 1, waitTimeout)
	m.reach(0, 2, waitTimeout)
	// A bridge silently drops frames that exceed the MTU of a port.
	m.lan.run("ip link set p2 mtu 1360")
	targets := append(m.targets(1, 2), Target{Name: "n4", Address: block(3).Addr().Next()})
	a := m.nodes[0].must(order{Do: "probe", Name: m.configs[0].Interface, Count: 1420, Targets: targets})
	if len(a.Findings) != 3 {
		t.Fatalf("%+v", a.Findings)
	}
	// 1360 minus 20 (IPv4), 8 (UDP) and 32 (WireGuard) is 1300. The next smaller probe size is
	// 1280.
	n2, n3, n4 := a.Findings[0], a.Findings[1], a.Findings[2]
	if n2.Lost || n2.MTU != 1280 || n2.RTT <= 0 {
		t.Errorf("%+v", n2)
	}
	if want := "packets of 1420 bytes are lost, but packets of 1280 bytes arrive; set wireguard.mtu to 1280 on all nodes"; n2.Problem(1420) != want {
		t.Errorf("%q", n2.Problem(1420))
	}
	if n3.Lost || n3.MTU != 1420 || n3.RTT <= 0 || n3.Problem(1420) != "" {
		t.Errorf("%+v", n3)
	}
	if !n4.Lost || n4.MTU != 0 || n4.RTT != 0 || !strings.HasPrefix(n4.Problem(1420), "no reply over the mesh") {
		t.Errorf("%+v, %q", n4, n4.Problem(1420))
	}
	if a.Took < 2*probeTimeout {
		t.Errorf("the round took %s", a.Took)
	}
	// A probe that exceeds the interface's MTU cannot be sent, and counts as lost.
	a = m.nodes[0].must(order{Do: "probe", Name: m.configs[0].Interface, Count: 1500, Targets: m.targets(2)})
	if f := a.Findings[0]; f.MTU != 1412 {
		t.Errorf("%+v", f)
	}
}

// TestProbeMany probes a thousand peers, of which only one exists.
func TestProbeMany(t *testing.T) {
	m := newMesh(t, 2, Userspace)
	m.set(0)
	m.set(1)
	m.reach(0, 1, waitTimeout)
	targets := m.targets(1)
	for i := range 999 {
		targets = append(targets, Target{Name: fmt.Sprintf("n%d", i), Address: netip.AddrFrom4([4]byte{10, 64, 17 + byte(i/250), byte(i % 250)})})
	}
	a := m.nodes[0].must(order{Do: "probe", Name: m.configs[0].Interface, Count: 1420, Targets: targets})
	lost := 0
	for _, f := range a.Findings {
		if f.Lost {
			lost++
		}
	}
	if lost != 999 || a.Findings[0].Lost || a.Took > 100*probeTimeout { // sequential probes would take 999 timeouts
		t.Errorf("%d lost in %s; the existing peer: %+v", lost, a.Took, a.Findings[0])
	}
}

// TestRecordReply checks that only a reply to a probe of this exchange counts, and only once.
func TestRecordReply(t *testing.T) {
	start := time.Now()
	target := Target{Address: netip.MustParseAddr("10.64.16.1")}
	x := &exchangeState{cookie: [8]byte{1, 2, 3}, all: make(chan struct{}), missing: 2, echoes: []*echo{{target: &target, size: 64}, {target: &target, size: 1420}}}
	x.echoes[0].sent[0], x.echoes[0].sent[1] = start, start.Add(300*time.Millisecond)
	answer := func(cookie byte, index uint32, attempt byte) []byte {
		data := append([]byte{cookie, 2, 3, 0, 0, 0, 0, 0}, byte(index>>24), byte(index>>16), byte(index>>8), byte(index))
		return append(data, attempt, 0)
	}
	from, now := net.IPv4(10, 64, 16, 1), start.Add(320*time.Millisecond)
	x.recordReply(answer(9, 0, 1), 64, from, now)                    // wrong cookie
	x.recordReply(answer(1, 0, 1)[:12], 64, from, now)               // too short
	x.recordReply(answer(1, 2, 1), 64, from, now)                    // index out of range
	x.recordReply(answer(1, 1<<31, 1), 64, from, now)                // likewise
	x.recordReply(answer(1, 0, attempts), 64, from, now)             // attempt out of range
	x.recordReply(answer(1, 0, 2), 64, from, now)                    // attempt not sent yet
	x.recordReply(answer(1, 0, 1), 63, from, now)                    // truncated
	x.recordReply(answer(1, 0, 1), 64, net.IPv4(10, 64, 32, 1), now) // wrong source
	if x.missing != 2 || x.echoes[0].passed {
		t.Fatalf("%+v", x.echoes[0])
	}
	x.recordReply(answer(1, 0, 1), 64, from, now)
	x.recordReply(answer(1, 0, 0), 64, from, now)
	if x.missing != 1 || !x.echoes[0].passed || x.echoes[0].rtt != 20*time.Millisecond {
		t.Errorf("%d missing, %+v", x.missing, x.echoes[0])
	}
	select {
	case <-x.all:
		t.Error("done with one missing")
	default:
	}
	x.echoes[1].sent[0] = start
	x.recordReply(answer(1, 1, 0), 1420, from, now)
	select {
	case <-x.all:
	default:
		t.Error("not done with none missing")
	}
}

func TestFallbackSizes(t *testing.T) {
	for _, mtu := range []int{minMTU, 1280, 1420, 9000} {
		sizes := fallbackSizes(mtu)
		if !slices.IsSorted(sizes) || len(sizes) > 0 && sizes[len(sizes)-1] >= mtu {
			t.Errorf("for %d: %v", mtu, sizes)
		}
	}
	if got := fallbackSizes(1420); got[len(got)-1] != 1412 {
		t.Errorf("%v", got)
	}
}
