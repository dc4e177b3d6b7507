package wireguard

import (
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// filter adds a rule to the host's firewall for incoming packets.
func (h *host) filter(rule string) {
	h.t.Helper()
	h.run("nft add table inet own")
	h.run("nft add chain inet own input { type filter hook input priority 0 ; }")
	h.run("nft add rule inet own input " + rule)
}

// TestTunnels uses real tunnels to a peer that drops pings, and to a peer that drops WireGuard's packets.
func TestTunnels(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3, Userspace)
	for i := range m.nodes {
		m.set(i)
	}
	m.reach(0, 1, time.Minute)
	m.reach(0, 2, time.Minute)
	m.hosts[1].filter("ip protocol icmp drop")
	m.hosts[2].filter("udp dport 51820 drop")
	m.hosts[0].filter("ip saddr " + m.hosts[2].address.String() + " drop")
	var tunnels Tunnels
	err := until(2*time.Minute, func() bool {
		at, status := time.Now(), m.nodes[0].must(order{Do: "read"}).Status
		for i, f := range m.nodes[0].must(order{Do: "probe", Name: m.configs[0].Interface, Count: 1420, Targets: m.targets(1, 2)}).Findings {
			if !f.Lost {
				t.Fatalf("%s replied to a ping", f.Name)
			}
			tunnels.RecordLostPing(f.Name, status.Peers[i], at)
		}
		return tunnels.State("n2") == TunnelIgnoresPings && tunnels.State("n3") == TunnelSilent
	})
	if err != nil {
		t.Errorf("the states are %+v: %v", tunnels, err)
	}
}

func TestTunnelStates(t *testing.T) {
	type lostPing struct {
		second   int
		received int64
		port     uint16
		want     TunnelState
	}
	start := time.Now() // the time of the only handshake
	for name, pings := range map[string][]lostPing{
		"blocked":         {{0, 5, 1, TunnelUnknown}, {11, 5, 1, TunnelUnknown}, {12, 5, 1, TunnelSilent}, {17, 5, 1, TunnelSilent}},
		"keepalives":      {{0, 5, 1, TunnelUnknown}, {12, 6, 1, TunnelIgnoresPings}, {17, 6, 1, TunnelIgnoresPings}, {24, 6, 1, TunnelSilent}},
		"only handshakes": {{200, 5, 1, TunnelUnknown}, {206, 6, 1, TunnelUnknown}, {212, 7, 1, TunnelSilent}},
		"a new address":   {{0, 5, 1, TunnelUnknown}, {12, 5, 1, TunnelSilent}, {17, 5, 2, TunnelUnknown}},
	} {
		var tunnels Tunnels
		for _, p := range pings {
			peer := PeerStatus{Handshake: start, ReceivedBytes: p.received, Endpoint: netip.AddrPortFrom(netip.IPv4Unspecified(), p.port)}
			if tunnels.RecordLostPing("n2", peer, start.Add(time.Duration(p.second)*time.Second)); tunnels.State("n2") != p.want {
				t.Errorf("%s: state %d after %d s, want %d", name, tunnels.State("n2"), p.second, p.want)
			}
		}
	}
}

func TestAnswersTCP(t *testing.T) {
	t.Parallel()
	_, hosts := newLAN(t, 5)
	hosts[1].filter("ip protocol icmp drop")
	hosts[2].filter("ip protocol tcp drop")
	hosts[3].filter("ip protocol tcp reject")
	hosts[4].start().must(order{Do: "listen", Address: fmt.Sprint(":", discardPort)})
	var targets []Target
	for _, h := range hosts[1:] {
		targets = append(targets, Target{Address: h.address})
	}
	targets = append(targets, Target{Address: block(0).Addr().Next()}) // no route

	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", hosts[0].pid))
	if err != nil {
		t.Fatal(err)
	}
	defer namespace.Close()
	var got []bool
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			got, err = AnswersTCP(t.Context(), targets)
		}
		done <- err
	}()
	if err, want := <-done, []bool{true, false, false, true, false}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
