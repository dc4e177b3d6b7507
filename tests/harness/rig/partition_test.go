package rig_test

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// silence is how long a test waits to confirm that nothing arrives.
const silence = 150 * time.Millisecond

// line is one TCP connection between two spaces of a rig.
type line struct {
	name     string
	from, to net.Conn
	again    func(context.Context) (net.Conn, error)
}

// connect opens a connection. The server keeps listening, so that again can open more.
func connect(t *testing.T, from, to *rig.Space) *line {
	t.Helper()
	l := rig.Must[net.Listener](t)(to.NetNS.Listen(t.Context(), "tcp", net.JoinHostPort(to.Address.String(), "0")))
	t.Cleanup(func() { l.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	n := &line{name: from.Name + " to " + to.Name, again: func(ctx context.Context) (net.Conn, error) {
		return from.NetNS.DialContext(ctx, "tcp", l.Addr().String())
	}}
	n.from = rig.Must[net.Conn](t)(n.again(ctx))
	n.to = rig.Must[net.Conn](t)(l.Accept())
	t.Cleanup(func() { n.from.Close(); n.to.Close() })
	return n
}

// say sends a byte without waiting for it to arrive.
func (n *line) say(t *testing.T, b byte) {
	t.Helper()
	if _, err := n.from.Write([]byte{b}); err != nil {
		t.Fatalf("%s: %v", n.name, err)
	}
}

// hears expects a byte, and allows enough time for TCP retransmissions.
func (n *line) hears(t *testing.T, want byte) {
	t.Helper()
	got := []byte{0}
	n.to.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := n.to.Read(got); err != nil || got[0] != want {
		t.Fatalf("%s: Read = %q, %v; want %q", n.name, got, err, want)
	}
}

// silent checks that neither end receives data or a close.
func (n *line) silent(t *testing.T) {
	t.Helper()
	for _, end := range []net.Conn{n.to, n.from} {
		end.SetReadDeadline(time.Now().Add(silence))
		if k, err := end.Read([]byte{0}); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: Read = %d, %v; want a timeout", n.name, k, err)
		}
	}
}

// TestPartition checks the effect of partitions and Heal on existing and new connections.
func TestPartition(t *testing.T) {
	ctx := t.Context()
	r := rig.Start(t, rig.Config{Nodes: 3, NoEngine: true})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	space := func(i int) *rig.Space { return &r.Nodes[i].Space }
	lan := &r.LAN.Space
	// Each name lists the sender first.
	lines := map[string]*line{
		"12": connect(t, space(0), space(1)), "21": connect(t, space(1), space(0)), "23": connect(t, space(1), space(2)),
		"31": connect(t, space(2), space(0)), "1lan": connect(t, space(0), lan), "lan1": connect(t, lan, space(0)), "3lan": connect(t, space(2), lan),
	}
	b := byte('a')
	// step sends a byte on every connection and checks that exactly the named connections are
	// blocked. It then heals the LAN.
	step := func(what string, cut ...string) {
		t.Helper()
		b++
		isCut := map[string]bool{}
		for _, name := range cut {
			isCut[name] = true
		}
		for name, n := range lines {
			n.say(t, b)
			if !isCut[name] {
				n.hears(t, b)
			}
		}
		var waits sync.WaitGroup
		for _, name := range cut {
			waits.Go(func() {
				lines[name].silent(t)
				dialTimesOut(t, what, lines[name])
			})
		}
		waits.Wait()
		check(r.Heal(ctx))
		for _, name := range cut {
			lines[name].hears(t, b)
		}
	}

	step("whole")
	check(r.Partition(ctx, r.Nodes[:1]))
	step("one against the rest", "12", "21", "31")
	check(r.Partition(ctx, r.Nodes[:1], r.Nodes[1:2], r.Nodes[2:]))
	step("each alone", "12", "21", "23", "31")
	check(r.Isolate(ctx, r.Nodes[0]))
	step("isolated", "12", "21", "31", "1lan", "lan1")
	check(r.Partition(ctx, r.Nodes[:1]))
	check(r.Partition(ctx, r.Nodes[:2]))
	check(r.Isolate(ctx, r.Nodes[2]))
	step("partition replaced, and one isolated", "23", "31", "3lan")

	check(r.Partition(ctx, r.Nodes[:2]))
	added := rig.Must[*rig.Node](t)(r.AddNode(ctx))
	lines["34"] = connect(t, space(2), &added.Space)
	step("added to the rest", "23", "31")
	if err := r.Partition(ctx, r.Nodes[:2], r.Nodes[1:]); err == nil {
		t.Error("Partition with a node in two groups succeeded, want an error")
	}
}

// TestBlockOneWay checks that datagrams are dropped in only one direction.
func TestBlockOneWay(t *testing.T) {
	r := rig.Start(t, rig.Config{Nodes: 2, NoEngine: true})
	var sockets [2]net.PacketConn
	for i, node := range r.Nodes {
		err := node.NetNS.Do(func() (err error) {
			sockets[i], err = net.ListenPacket("udp", net.JoinHostPort(node.Address.String(), "0"))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		defer sockets[i].Close()
	}
	arrives := func(from, to int, within time.Duration) bool {
		rig.Must[int](t)(sockets[from].WriteTo([]byte{1}, sockets[to].LocalAddr()))
		sockets[to].SetReadDeadline(time.Now().Add(within))
		_, _, err := sockets[to].ReadFrom(make([]byte, 1))
		return err == nil
	}
	if err := r.BlockOneWay(t.Context(), r.Nodes[0], r.Nodes[1]); err != nil {
		t.Fatal(err)
	}
	if back, forth := arrives(1, 0, time.Minute), arrives(0, 1, silence); !back || forth {
		t.Errorf("arrived at n1: %t, at n2: %t; want only at n1", back, forth)
	}
	if err := r.Heal(t.Context()); err != nil || !arrives(0, 1, time.Minute) {
		t.Errorf("no datagram arrived at n2 after Heal, which returned %v", err)
	}
}

// dialTimesOut checks that a new connection times out instead of being refused.
func dialTimesOut(t *testing.T, what string, n *line) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), silence)
	defer cancel()
	conn, err := n.again(ctx)
	if err == nil {
		conn.Close()
	}
	var timeout net.Error
	if !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("%s: new connection %s: %v, want a timeout", what, n.name, err)
	}
}
