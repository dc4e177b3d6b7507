package firewall

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// attackTime is how long a test waits before it considers a packet blocked. Without the firewall,
// the same packets arrive within a few milliseconds.
const attackTime = 400 * time.Millisecond

// stream holds both ends of a TCP connection.
type stream struct{ client, server net.Conn }

// open listens on an unused port on host at, and connects to it from host from.
func (w *world) open(from, at, to string, port int) (*stream, error) {
	s := &stream{}
	err := w.hosts[at].within(func() error {
		listener, err := net.Listen("tcp4", fmt.Sprintf("0.0.0.0:%d", port))
		if err != nil {
			return err
		}
		defer listener.Close()
		err = w.hosts[from].within(func() (err error) {
			s.client, err = net.DialTimeout("tcp4", fmt.Sprintf("%s:%d", to, port), arrivalTime)
			return err
		})
		if err == nil {
			s.server, err = listener.Accept()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	w.t.Cleanup(func() {
		s.client.Close()
		s.server.Close()
	})
	return s, nil
}

// passes reports whether data written to one end arrives at the other.
func passes(t testing.TB, from, to net.Conn, limit time.Duration) bool {
	t.Helper()
	payload := []byte("payload")
	if _, err := from.Write(payload); err != nil {
		t.Fatal(err)
	}
	if err := to.SetReadDeadline(time.Now().Add(limit)); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, len(payload))
	n, err := to.Read(buffer)
	return err == nil && n == len(payload)
}

// untracked waits until the kernel has stopped tracking new connections.
func (w *world) untracked() {
	w.t.Helper()
	count := func() string { return strings.TrimSpace(run(w.t, "sysctl -n net.netfilter.nf_conntrack_count")) }
	i := 0
	await(w.t, "the end of connection tracking", func() bool {
		i++
		before, payload := count(), fmt.Sprint("untracked ", i)
		if err := w.ping("a1", "", "10.64.0.17", payload); err != nil {
			w.t.Fatal(err)
		}
		return w.await("node", payload, arrivalTime) != "" && count() == before
	})
}

// TestConnectionsOfTheWindow opens connections from containers to the host while no nftables table
// exists, so that conntrack is off. Conntrack later treats the first packet that it sees as the
// start of the connection. If that packet comes from the host, the container's packets must still
// not be accepted as replies.
func TestConnectionsOfTheWindow(t *testing.T) {
	w := newWorld(t)
	c := sample()
	c.Ingress = append(c.Ingress, c.MeshAddress)
	f := newFirewall(t)
	mustSet(t, f, c)
	kept, err := w.open("node", "a1", "10.64.0.18", 7700)
	if err != nil {
		t.Fatal(err)
	}
	nft(t, "flush ruleset")
	w.untracked()
	for range 3 { // advance the sequence numbers while conntrack is off
		if !passes(t, kept.client, kept.server, arrivalTime) || !passes(t, kept.server, kept.client, arrivalTime) {
			t.Fatal("a host connection fails while the table is missing")
		}
	}
	type way struct{ from, at, to string }
	ways := []way{{"a1", "node", "10.64.0.17"}, {"a1", "node", "192.168.77.1"}, {"b1", "node", "10.64.0.49"}, {"far", "node", "10.64.0.1"}}
	streams := map[way]*stream{}
	for i, way := range ways {
		s, err := w.open(way.from, way.at, way.to, 7700+i)
		if err != nil {
			t.Fatal(way, err)
		}
		if !passes(t, s.client, s.server, arrivalTime) || !passes(t, s.server, s.client, arrivalTime) {
			t.Fatalf("%v: fails while the table is missing", way)
		}
		streams[way] = s
	}
	mustSet(t, f, c)
	if !passes(t, kept.server, kept.client, arrivalTime) || !passes(t, kept.client, kept.server, arrivalTime) {
		t.Error("an existing host connection did not survive the flush")
	}
	for way, s := range streams {
		pushed := passes(t, s.server, s.client, attackTime)
		if passes(t, s.client, s.server, attackTime) {
			t.Errorf("a connection opened without the table still works (push arrived: %t): %v", pushed, way)
		}
	}
}

// sendUnreachable sends an ICMP port unreachable error (RFC 792) that quotes the datagram in about.
func (w *world) sendUnreachable(from, source, to string, about []byte) error {
	return w.hosts[from].within(func() error {
		data := append([]byte{3, 3, 0, 0, 0, 0, 0, 0}, about...)
		binary.BigEndian.PutUint16(data[2:], checksum(data))
		return raw(source, to, unix.IPPROTO_ICMP, data)
	})
}

// inner returns the IP and UDP headers of a datagram, as an ICMP error quotes them.
func inner(source string, sourcePort int, destination string, port int) []byte {
	b := []byte{0x45, 0, 0, 28, 0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}
	from, to := netip.MustParseAddr(source).As4(), netip.MustParseAddr(destination).As4()
	b = append(append(b, from[:]...), to[:]...)
	binary.BigEndian.PutUint16(b[10:], checksum(b))
	b = binary.BigEndian.AppendUint16(b, uint16(sourcePort))
	b = binary.BigEndian.AppendUint16(b, uint16(port))
	return append(b, 0, 8, 0, 0)
}

func checksum(data []byte) uint16 {
	sum := uint32(0)
	for i := 0; i+1 < len(data); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(data[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// TestErrorsAboutOthers sends ICMP errors about the connections of other hosts. Conntrack treats
// these errors as related to those connections.
func TestErrorsAboutOthers(t *testing.T) {
	w := newWorld(t)
	c := sample()
	c.Ingress = append(c.Ingress, c.MeshAddress)
	mustSet(t, newFirewall(t), c)
	for i, test := range []struct {
		from, source, to string // the connection
		port             int
		by, as           string // sender of the error, and its source address
		server           string // if set, the address that the error is sent to instead of the initiator's
		at, client       string // if set, the error goes to host at and quotes a reply to client
		arrives          bool
	}{
		{"node", "192.168.77.1", "10.64.0.18", 9000, "b1", "", "", "", "", false},
		{"node", "10.64.0.17", "10.64.0.18", 9000, "b1", "", "", "", "", false},
		{"far", "10.64.32.1", "10.64.0.18", 9000, "b1", "", "", "", "", false},
		{"node", "", "10.64.16.18", 9000, "far", "10.64.16.34", "", "", "", false},
		{"lan", "", "192.168.77.1", 8080, "a1", "", "192.168.77.1", "b1", "192.168.77.2", false},
		{"a1", "", "192.168.77.1", 8080, "a3", "", "192.168.77.1", "b1", "10.64.0.18", false},
		{"a1", "", "192.168.77.1", 8080, "i1", "", "", "", "", false},
		// Errors from hosts on the path are accepted, because path MTU discovery needs them.
		{"a1", "", "10.64.16.18", 9000, "far", "10.64.16.1", "", "", "", true},
		{"node", "", "10.64.16.18", 9000, "far", "10.64.16.1", "", "", "", true},
		{"a1", "", "192.168.77.2", 9000, "lan", "", "192.168.77.1", "", "", true},
	} {
		name := fmt.Sprint("errors ", i)
		flow, err := w.dial(test.from, test.source, test.to, test.port, name)
		if err != nil {
			t.Fatal(err)
		}
		flow.send("first")
		if w.await(test.from, "re:"+name+"|first", arrivalTime) == "" {
			t.Fatalf("%+v: no answer", test)
		}
		local := flow.conn.LocalAddr().(*net.UDPAddr)
		at, to, about := test.from, local.IP.String(), inner(local.IP.String(), local.Port, test.to, test.port)
		switch {
		case test.at != "":
			at, to, about = test.at, test.server, inner(test.server, test.port, test.client, local.Port)
		case test.server != "": // masqueraded
			to, about = test.server, inner(test.server, local.Port, test.to, test.port)
		}
		if err := w.sendUnreachable(test.by, test.as, to, about); err != nil {
			t.Fatal(err)
		}
		limit := attackTime
		if test.arrives {
			limit = arrivalTime
		}
		if from := w.await(at, "unreachable 3", limit); from != "" != test.arrives {
			t.Errorf("the error about %+v came to %s from %q", test, at, from)
		}
		w.forget(at, "unreachable 3")
	}
}

// TestLoopbackFromOutside sends from a container to the host's loopback addresses. The engine makes
// that possible by setting route_localnet for ports that are published on loopback.
func TestLoopbackFromOutside(t *testing.T) {
	w := newWorld(t)
	w.hosts["a1"].run(t, "ip rule add pref 1 to 127.0.0.9 lookup 100", "ip route add 127.0.0.9 via 10.64.0.17 dev eth0 table 100",
		"ip rule add pref 2 lookup local", "ip rule del pref 0")
	direct := probe{"forge", "a1", "10.64.0.18", "127.0.0.9", 7000, "node"}
	published := probe{"forge", "a1", "10.64.0.18", "127.0.0.9", 8080, "b1"}
	for _, p := range []probe{direct, published} {
		p.send(w, "bare", arrivalTime)
		if w.await(p.at, p.name()+"|bare", arrivalTime) == "" {
			t.Fatalf("probe did not arrive even without the table: %s", p.name())
		}
	}
	mustSet(t, newFirewall(t), sample())
	for _, p := range []probe{direct, published} {
		p.source = "10.64.0.20" // a new source, to avoid the existing conntrack entry
		p.send(w, "set", refusalTime)
		if from := w.await(p.at, p.name()+"|set", attackTime); from != "" {
			t.Errorf("forbidden probe arrived from %s: %s", from, p.name())
		}
	}
}

// TestFragments checks that fragmented datagrams of the maximum size follow the same rules as small
// packets.
func TestFragments(t *testing.T) {
	w := newWorld(t)
	mustSet(t, newFirewall(t), sample())
	large := strings.Repeat("x", 65000)
	for _, p := range []probe{
		{"udp", "a1", "", "10.64.0.19", 9000, "a2"}, {"udp", "a1", "", "10.64.0.34", 9000, "a3"}, {"udp", "a1", "", "10.64.16.18", 9000, "far"},
		{"udp", "far", "10.64.16.18", "10.64.0.34", 9000, "a3"}, {"udp", "a1", "", "192.168.77.2", 9000, "lan"}, {"udp", "lan", "", "192.168.77.1", 8080, "b1"},
	} {
		p.send(w, large, arrivalTime)
		if w.await(p.from, "re:"+p.name()+"|"+large, arrivalTime) == "" {
			t.Errorf("a datagram of the largest size must arrive and be answered: %s", p.name())
		}
	}
	for _, p := range []probe{
		{"udp", "a1", "", "10.64.0.50", 9000, "b1"}, {"udp", "a1", "", "10.64.16.34", 9000, "far"}, {"udp", "far", "10.64.16.34", "10.64.0.18", 9000, "a1"},
		{"udp", "i1", "", "192.168.77.2", 9000, "lan"}, {"udp", "a1", "", "10.64.0.17", 7000, "node"}, {"udp", "lan", "", "10.64.0.18", 9000, "a1"},
	} {
		p.send(w, large, arrivalTime)
		if w.await(p.at, p.name()+"|"+large, attackTime) != "" {
			t.Errorf("fragments must not arrive: %s", p.name())
		}
	}
}

// listen6 records the UDP packets that a host receives over IPv6.
func (w *world) listen6(name string) {
	w.t.Helper()
	conn := w.open6(name, 9006)
	go func() {
		buffer := make([]byte, 1<<10)
		for {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			w.arrive(name, string(buffer[:n]), from.String())
		}
	}()
}

// TestSegments checks that MSS clamping makes TCP segments fit a small mesh MTU, whichever side
// opens the connection.
func TestSegments(t *testing.T) {
	w := newWorld(t)
	const mtu = 1300
	run(t, fmt.Sprintf("ip link set jaco0 mtu %d", mtu))
	largest := func(conn net.Conn) (size int) {
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		err = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err == nil {
				size = int(info.Snd_mss)
			}
		})
		if err != nil || size == 0 {
			t.Fatal("no segment size:", err)
		}
		return size
	}
	for _, clamped := range []bool{false, true} {
		for i, way := range [][3]string{{"a1", "far", "10.64.16.18"}, {"far", "a1", "10.64.0.18"}} {
			if way[0] == "far" { // use a source address on the same network
				w.hosts["far"].run(t, "ip route replace 10.64.0.0/20 via 10.64.0.1 dev eth0 onlink src 10.64.16.18")
			}
			s, err := w.open(way[0], way[1], way[2], 7800+i)
			if err != nil {
				t.Fatal(way, err)
			}
			sizes := []int{largest(s.client), largest(s.server)}
			if most := slices.Max(sizes); clamped != (most <= mtu-40) {
				t.Errorf("clamped %t: %v: segments of %d", clamped, way, sizes)
			}
		}
		mustSet(t, newFirewall(t), sample())
	}
}

// open6 opens an IPv6 UDP socket on a host.
func (w *world) open6(name string, port int) (conn net.PacketConn) {
	w.t.Helper()
	err := w.hosts[name].within(func() (err error) {
		conn, err = net.ListenPacket("udp6", fmt.Sprintf("[::]:%d", port))
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

// TestIPv6 checks that IPv6 packets from or to containers are not forwarded, and that the host
// accepts none from containers.
func TestIPv6(t *testing.T) {
	w := newWorld(t)
	run(t, `sysctl -qw net.ipv6.conf.all.forwarding=1
ip addr add fd00:a::1/64 dev jbA nodad
ip addr add fd00:b::1/64 dev jbB nodad
ip addr add fd00:c::1/64 dev eth0 nodad
ip addr add fd00:d::1/64 dev jaco0 nodad`)
	for name, network := range map[string]string{"a1": "a", "b1": "b", "lan": "c", "far": "d"} {
		w.hosts[name].run(t, "ip addr add fd00:"+network+"::2/64 dev eth0 nodad", "ip -6 route add default via fd00:"+network+"::1")
	}
	for _, name := range []string{"a1", "b1", "lan", "far", "node"} {
		w.listen6(name)
	}
	send := func(from, to, payload string) {
		err := w.hosts[from].within(func() error {
			conn, err := net.Dial("udp6", net.JoinHostPort(to, "9006"))
			if err == nil {
				_, err = conn.Write([]byte(payload))
				conn.Close()
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	nft(t, "add table inet track\nadd chain inet track seen { type filter hook forward priority 10; }\nadd rule inet track seen ct state established counter\n")
	inside, outside := w.open6("a1", 9016), w.open6("lan", 9017)
	talk := func(from net.PacketConn, to string, port int, at net.PacketConn, limit time.Duration) bool {
		if _, err := from.WriteTo([]byte("talk"), &net.UDPAddr{IP: net.ParseIP(to), Port: port}); err != nil {
			t.Fatal(err)
		}
		if err := at.SetReadDeadline(time.Now().Add(limit)); err != nil {
			t.Fatal(err)
		}
		_, _, err := at.ReadFrom(make([]byte, 16))
		return err == nil
	}
	if !talk(inside, "fd00:c::2", 9017, outside, arrivalTime) || !talk(outside, "fd00:a::2", 9016, inside, arrivalTime) {
		t.Fatal("no reply even without the table")
	}
	ways := []struct {
		from, to, at string
		passes       bool
	}{
		{"a1", "fd00:b::2", "b1", false}, {"a1", "fd00:a::1", "node", false}, {"a1", "fd00:c::1", "node", false}, {"a1", "fd00:c::2", "lan", false},
		{"a1", "fd00:d::2", "far", false}, {"lan", "fd00:a::2", "a1", false}, {"far", "fd00:a::2", "a1", false}, {"far", "fd00:d::1", "node", false},
		{"far", "fd00:c::2", "lan", false}, {"lan", "fd00:c::1", "node", true},
	}
	for _, phase := range []string{"bare", "set"} {
		for _, way := range ways {
			payload := phase + " " + way.from + " to " + way.to
			send(way.from, way.to, payload)
			if passes := phase == "bare" || way.passes; passes && w.await(way.at, payload, arrivalTime) == "" {
				t.Errorf("allowed probe did not arrive: %s", payload)
			} else if !passes && w.await(way.at, payload, attackTime/4) != "" {
				t.Errorf("forbidden probe arrived: %s", payload)
			}
		}
		mustSet(t, newFirewall(t), sample())
	}
	if talk(outside, "fd00:a::2", 9016, inside, attackTime) {
		t.Error("a flow opened without the table still gets replies")
	}
}
