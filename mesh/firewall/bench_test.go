package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// BenchmarkReplace measures a Set that replaces a table of 1,000 networks with three prefixes each,
// including the read before and the read-back after. It forces the replacement by renaming the mesh
// interface, which many rules mention. As a baseline, it alternates with nft loading the same table
// without a read-back.
func BenchmarkReplace(b *testing.B) {
	newNamespace(b)
	f := newFirewall(b)
	config := manyNetworks(1000)
	mustSet(b, f, config)
	var ours, theirs []time.Duration
	for b.Loop() {
		config.Mesh = map[string]string{"jaco0": "jaco1", "jaco1": "jaco0"}[config.Mesh]
		start := time.Now()
		if result := mustSet(b, f, config); !result.Changed {
			b.Fatal("nothing was replaced")
		}
		ours = append(ours, time.Since(start))
		script := "delete table inet jaco\n" + Render(config).String()
		start = time.Now()
		nft(b, script)
		theirs = append(theirs, time.Since(start))
	}
	b.ReportMetric(float64(undisturbed(ours).Nanoseconds()), "ns/replace")
	b.ReportMetric(float64(undisturbed(theirs).Nanoseconds()), "ns/replace-nft")
}

// undisturbed returns the 10th percentile of times. Other load on the machine can only make a run
// slower.
func undisturbed(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/10]
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

// BenchmarkRepair measures the time from the end of a flush until a table of 100 networks is
// restored. The repair loop in package mesh adds a few milliseconds to that. As a baseline, it
// alternates with nft loading the same table.
func BenchmarkRepair(b *testing.B) {
	newNamespace(b)
	f := newFirewall(b)
	config := manyNetworks(100)
	changed := watching(b, f.Watch)
	mustSet(b, f, config)
	script := "delete table inet jaco\n" + Render(config).String()
	var ours, theirs []time.Duration
	for b.Loop() {
		nft(b, "flush ruleset")
		start := time.Now()
		if !signaled(changed) {
			b.Fatal("Watch reported no change")
		}
		mustSet(b, f, config)
		ours = append(ours, time.Since(start))
		start = time.Now()
		nft(b, script)
		theirs = append(theirs, time.Since(start))
		if !signaled(changed) {
			b.Fatal("Watch did not report the change by nft")
		}
	}
	b.ReportMetric(float64(median(ours).Nanoseconds()), "ns/repair")
	b.ReportMetric(float64(median(theirs).Nanoseconds()), "ns/repair-nft")
}

// BenchmarkElement measures a Set that adds or removes one of 1,000 networks.
func BenchmarkElement(b *testing.B) {
	newNamespace(b)
	f := newFirewall(b)
	config := manyNetworks(1000)
	all := config.Bridges
	mustSet(b, f, config)
	for b.Loop() {
		config.Bridges = all[:len(all)-(len(config.Bridges)-len(all)+1)]
		if result := mustSet(b, f, config); !result.Changed {
			b.Fatal("nothing was changed")
		}
	}
}

// BenchmarkUnchanged measures a Set that has nothing to change.
func BenchmarkUnchanged(b *testing.B) {
	newNamespace(b)
	f := newFirewall(b)
	config := manyNetworks(1000)
	mustSet(b, f, config)
	for b.Loop() {
		if result := mustSet(b, f, config); result.Changed {
			b.Fatal("something was changed")
		}
	}
}

// path is a UDP flow from one container through a node to another container on the same network.
type path struct {
	conn     net.Conn
	received atomic.Int64
}

// newPath creates a node with the given number of networks, and a path on the last of them. The
// path leads to another node, or to another bridge on this node if beside is true. The calling
// thread stays in the node's new namespace.
func newPath(b *testing.B, networks int, beside bool) *path {
	newNamespace(b)
	c := manyNetworks(networks)
	last := &c.Bridges[networks-1]
	other := Bridge{Name: "jbother", Network: last.Network, Subnet: prefix("10.65.0.0/28"), Gateway: addr("10.65.0.4"), Internal: last.Internal}
	last.Members = append(last.Members, other.Subnet)
	other.Members = last.Members
	c.Bridges = append(c.Bridges, other)
	w := &world{t: b, hosts: map[string]*host{}}
	run(b, "sysctl -qw net.ipv4.ip_forward=1")
	join := func(bridge *Bridge, name string, address netip.Addr) {
		run(b, fmt.Sprintf("ip link add %s type bridge\nip addr add %s/%d dev %[1]s\nip link set %[1]s up", bridge.Name, bridge.Gateway, bridge.Subnet.Bits()))
		h := w.join(name, "v"+name)
		run(b, "ip link set v"+name+" master "+bridge.Name)
		h.run(b, fmt.Sprintf("ip addr add %s/%d dev eth0", address, bridge.Subnet.Bits()), "ip route add default via "+bridge.Gateway.String())
	}
	last = &c.Bridges[networks-1]
	join(last, "client", last.Gateway.Next())
	server := last.Members[1].Addr().Next().Next()
	if beside {
		server = other.Gateway.Next()
		join(&other, "server", server)
	} else {
		w.join("server", c.Mesh).run(b, fmt.Sprintf("ip addr add %s/32 dev eth0", server), "ip route add default dev eth0")
		run(b, fmt.Sprintf("ip route add %s dev %s", server, c.Mesh))
	}
	mustSet(b, newFirewall(b), c)
	p := &path{}
	err := w.hosts["server"].within(func() error {
		conn, err := net.ListenPacket("udp4", server.String()+":9000")
		if err != nil {
			return err
		}
		b.Cleanup(func() { conn.Close() })
		go func() {
			buffer := make([]byte, 64)
			for {
				if _, _, err := conn.ReadFrom(buffer); err != nil {
					return
				}
				p.received.Add(1)
			}
		}()
		return nil
	})
	if err == nil {
		err = w.hosts["client"].within(func() (err error) {
			p.conn, err = net.Dial("udp4", server.String()+":9000")
			return err
		})
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { p.conn.Close() })
	p.conn.Write([]byte("resolve the neighbours"))
	await(b, "the first packet", func() bool { return p.received.Load() > 0 })
	return p
}

// burst sends packets and returns how long that took. The time includes forwarding, because veth
// delivers a packet before the write returns.
func (p *path) burst(b *testing.B, packets int) time.Duration {
	payload := []byte("packet")
	start := time.Now()
	for range packets {
		if _, err := p.conn.Write(payload); err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(start)
}

// BenchmarkFlat compares the cost of a packet to another node with 4,000 networks and with 10,
// alternating between the two.
func BenchmarkFlat(b *testing.B) { flat(b, false) }

// BenchmarkFlatBeside is like BenchmarkFlat, but sends between two bridges of one network on the
// same node. That case is rare and needs one more set lookup.
func BenchmarkFlatBeside(b *testing.B) { flat(b, true) }

func flat(b *testing.B, beside bool) {
	few, many := newPath(b, 10, beside), newPath(b, 4000, beside)
	const packets = 50 // small enough that most bursts are not preempted
	var fewTimes, manyTimes []time.Duration
	for b.Loop() {
		fewTimes = append(fewTimes, few.burst(b, packets))
		manyTimes = append(manyTimes, many.burst(b, packets))
	}
	sent := float64(len(fewTimes) * packets)
	b.ReportMetric(float64(undisturbed(manyTimes).Nanoseconds())/packets, "ns/packet")
	b.ReportMetric(float64(undisturbed(fewTimes).Nanoseconds())/packets, "ns/packet-few")
	for name, p := range map[string]*path{"few": few, "many": many} {
		if received := float64(p.received.Load()); received < sent/2 {
			b.Errorf("of %v packets with %s networks %v arrived", sent, name, received)
		}
	}
}
