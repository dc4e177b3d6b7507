package firewall

import (
	"errors"
	"net"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// partlyDown returns the sample configuration for an ingress node, with members of network a on two
// other nodes. In gone, the nodes with the blocks 10.64.16.0/20 and 10.64.32.0/20 are unreachable.
// In well, all nodes are up.
func partlyDown() (well, gone Config) {
	well = sample()
	well.Ingress = append(well.Ingress, well.MeshAddress)
	for i := range well.Bridges[:2] {
		well.Bridges[i].Members = append(well.Bridges[i].Members, prefix("10.64.48.16/28"))
	}
	gone = well
	gone.Down = prefixes("10.64.16.0/20", "10.64.32.0/20")
	return well, gone
}

// dialed tries a connection and returns its error, or nil if it succeeds.
func (w *world) dialed(network, from, source, to string, port int, limit time.Duration) error {
	return w.hosts[from].within(func() error {
		dialer := net.Dialer{Timeout: limit}
		if source != "" {
			dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
		}
		conn, err := dialer.Dial(network, net.JoinHostPort(to, strconv.Itoa(port)))
		if err != nil {
			return err
		}
		defer conn.Close()
		if network != "udp4" {
			return nil
		}
		if _, err := conn.Write([]byte("question")); err != nil {
			return err
		}
		if err := conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 16))
		return err
	})
}

// TestDownEndsConnections marks a node as unreachable while it has open connections. Peers that
// send data or keepalives must get a reset. Connections to other nodes must be unaffected.
func TestDownEndsConnections(t *testing.T) {
	w := newWorld(t)
	w.hosts["far"].run(t, "ip addr add 10.64.48.18/32 dev eth0")
	well, gone := partlyDown()
	f := newFirewall(t)
	mustSet(t, f, well)
	type way struct{ from, source, at, to string }
	streams := map[way]*stream{}
	port := 7900
	open := func(way way) {
		t.Helper()
		if way.source != "" {
			w.hosts[way.from].run(t, "ip route replace 10.64.0.0/20 via 10.64.0.1 dev eth0 onlink src "+way.source)
		}
		s, err := w.open(way.from, way.at, way.to, port)
		if err != nil {
			t.Fatal(way, err)
		}
		streams[way] = s
		port++
	}
	ends := []way{
		{"a1", "", "far", "10.64.16.18"}, {"far", "10.64.16.18", "a1", "10.64.0.18"}, // between containers
		{"node", "", "far", "10.64.16.34"}, {"far", "10.64.32.1", "b1", "10.64.0.50"}, // from ingress nodes
	}
	stays := []way{{"a1", "", "a3", "10.64.0.34"}, {"a1", "", "far", "10.64.48.18"}, {"far", "10.64.48.18", "a1", "10.64.0.18"}, {"node", "", "b1", "10.64.0.50"}}
	waits := way{"a3", "", "far", "10.64.16.18"}
	for _, way := range append(append(stays, ends...), waits) {
		open(way)
	}
	waiting := streams[waits].client.(*net.TCPConn)
	if err := waiting.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}); err != nil {
		t.Fatal(err)
	}
	mustSet(t, f, gone)
	ended := func(way way, conn net.Conn) {
		t.Helper()
		if err := conn.SetReadDeadline(time.Now().Add(2 * arrivalTime)); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 16)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%v: %v, want a reset", way, err)
		}
	}
	for _, way := range ends {
		near := streams[way].client
		if way.from == "far" {
			near = streams[way].server
		}
		if _, err := near.Write([]byte("anybody there?")); err != nil {
			t.Fatal(way, err)
		}
		ended(way, near)
	}
	ended(waits, waiting)
	for _, way := range stays {
		if s := streams[way]; !passes(t, s.client, s.server, arrivalTime) || !passes(t, s.server, s.client, arrivalTime) {
			t.Errorf("%v: the connection broke although its node is up", way)
		}
	}
}

// TestDownRefuses connects to an unreachable node. Allowed clients are rejected immediately, and
// forbidden clients still get no reply. Connections work again once the node is back.
func TestDownRefuses(t *testing.T) {
	w := newWorld(t)
	w.hosts["far"].run(t, "ip addr add 10.64.48.18/32 dev eth0")
	well, gone := partlyDown()
	f := newFirewall(t)
	refused := []probe{
		{"tcp4", "a1", "", "10.64.16.18", 9000, ""}, {"tcp4", "i1", "", "10.64.16.50", 9000, ""}, {"tcp4", "node", "", "10.64.16.34", 9000, ""},
		{"udp4", "a1", "", "10.64.16.18", 9000, ""}, {"udp4", "node", "", "10.64.16.34", 9000, ""},
	}
	silent := []probe{
		{"tcp4", "a1", "", "10.64.16.34", 9000, ""}, {"tcp4", "a1", "", "10.64.16.1", 9000, ""}, {"tcp4", "b1", "", "10.64.32.1", 9000, ""},
		{"udp4", "a1", "", "10.64.16.34", 9000, ""}, {"udp4", "b1", "", "10.64.32.1", 9000, ""},
	}
	reached := []probe{{"tcp4", "a1", "", "10.64.48.18", 9000, ""}, {"udp4", "a1", "", "10.64.48.18", 9000, ""}, {"tcp4", "a1", "", "10.64.0.34", 9000, ""}}
	try := func(p probe, limit time.Duration) error {
		return w.dialed(p.proto, p.from, p.source, p.to, p.port, limit)
	}
	for range 2 {
		mustSet(t, f, gone)
		for _, p := range refused {
			// For a datagram from the host itself, the write fails with EPERM.
			if err := try(p, arrivalTime); !errors.Is(err, unix.ECONNREFUSED) && (p.from != "node" || !errors.Is(err, unix.EPERM)) {
				t.Errorf("%s: %v, want it refused", p.name(), err)
			}
		}
		for _, p := range silent {
			var timeout net.Error
			if err := try(p, refusalTime); !errors.As(err, &timeout) || !timeout.Timeout() {
				t.Errorf("%s: %v, want no answer at all", p.name(), err)
			}
		}
		for _, p := range reached {
			if err := try(p, arrivalTime); err != nil {
				t.Errorf("%s: %v, although the node is up", p.name(), err)
			}
		}
		// Pings to the node still pass, so that probes can detect its return.
		checkMatrix(t, w, all("ping", "node", "", "10.64.16.1", 0, "far"), nil, "gone")
		mustSet(t, f, well)
		for _, p := range append(refused, reached...) {
			if err := try(p, arrivalTime); err != nil {
				t.Errorf("%s: %v, although the node is back", p.name(), err)
			}
		}
	}
}

// TestDownAndBack reconnects from the same source port after a node has come back. The conntrack
// entry of the rejected connection must not interfere.
func TestDownAndBack(t *testing.T) {
	w := newWorld(t)
	well, gone := partlyDown()
	f := newFirewall(t)
	mustSet(t, f, well)
	far := w.hosts["far"]
	for _, way := range []struct{ from, source, to string }{{"a1", "10.64.0.18", "10.64.16.18"}, {"node", "10.64.0.1", "10.64.16.34"}} {
		connect := func() (conn net.Conn, err error) {
			dialer := net.Dialer{Timeout: arrivalTime, LocalAddr: &net.TCPAddr{IP: net.ParseIP(way.source), Port: 40000}}
			err = w.hosts[way.from].within(func() (err error) {
				conn, err = dialer.Dial("tcp4", way.to+":7950")
				return err
			})
			return conn, err
		}
		var listener net.Listener
		if err := far.within(func() (err error) { listener, err = net.Listen("tcp4", "0.0.0.0:7950"); return err }); err != nil {
			t.Fatal(err)
		}
		client, err := connect()
		if err != nil {
			t.Fatal(err)
		}
		server, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if !passes(t, client, server, arrivalTime) {
			t.Fatalf("%+v: nothing passes", way)
		}
		// The node disappears without closing the connection.
		far.run(t, "ip link set eth0 down")
		if err := server.(*net.TCPConn).SetLinger(0); err != nil {
			t.Fatal(err)
		}
		server.Close()
		mustSet(t, f, gone)
		if _, err := client.Write([]byte("anybody there?")); err != nil {
			t.Fatal(err)
		}
		if err := client.SetReadDeadline(time.Now().Add(arrivalTime)); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Read(make([]byte, 16)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%+v: %v, want a reset", way, err)
		}
		client.Close()
		far.run(t, "ip link set eth0 up", "ip route add 10.64.0.0/20 via 10.64.0.1 dev eth0 onlink")
		mustSet(t, f, well)
		again, err := connect()
		if err != nil {
			t.Errorf("%+v: cannot reconnect after the node is back: %v", way, err)
		} else {
			again.Close()
		}
		listener.Close()
	}
}
