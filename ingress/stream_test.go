package ingress

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// tcp starts a TCP server that passes connections to handle, and returns it as a Backend.
func tcp(t testing.TB, name string, handle func(net.Conn)) Backend {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				handle(c)
			}()
		}
	}()
	return Backend{Replica: name, Address: netip.MustParseAddrPort(l.Addr().String()), Ready: true}
}

func (w *testServer) dialStream(port uint16) *net.TCPConn {
	w.t.Helper()
	c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		w.t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(waitTimeout))
	w.t.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

func streamTo(port uint16, backends ...Backend) Stream {
	return Stream{Target: Target{Deployment: "shop", Service: "db", Backends: backends}, Listen: port}
}

// upcase reads until EOF and then sends the data back in upper case.
func upcase(c net.Conn) {
	b, _ := io.ReadAll(c)
	_, _ = c.Write(bytes.ToUpper(b))
}

func TestStreams(t *testing.T) {
	w := start(t, nil)
	ports := make([]uint16, 4)
	for i := range ports {
		ports[i] = rig.LoopbackPort(t)
	}
	up := tcp(t, "up", upcase)
	proxied := streamTo(ports[1], tcp(t, "proxied", func(c net.Conn) {
		p := proxyproto.NewConn(c)
		fmt.Fprintf(p, "%s", p.RemoteAddr())
	}))
	proxied.ProxyProtocol = true
	closed, idle := streamTo(ports[2], up), streamTo(ports[3], tcp(t, "echo", func(c net.Conn) { _, _ = io.Copy(c, c) }))
	closed.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	idle.IdleTimeout = 300 * time.Millisecond
	w.set(Config{Streams: []Stream{streamTo(ports[0], dead(t, "dead"), up), proxied, closed, idle}})

	t.Run("half-close, past a dead replica", func(t *testing.T) {
		for range 4 {
			c := w.dialStream(ports[0])
			long := strings.Repeat("abc", 100_000)
			fmt.Fprint(c, long)
			_ = c.CloseWrite()
			if got, err := io.ReadAll(c); err != nil || string(got) != strings.ToUpper(long) {
				t.Fatalf("got %d bytes, %v", len(got), err)
			}
		}
	})
	t.Run("PROXY v2", func(t *testing.T) {
		c := w.dialStream(ports[1])
		if got, err := io.ReadAll(c); err != nil || string(got) != c.LocalAddr().String() {
			t.Errorf("the replica received %q, %v; the client is %s", got, err, c.LocalAddr())
		}
	})
	t.Run("a forbidden address", func(t *testing.T) {
		if got, err := io.ReadAll(w.dialStream(ports[2])); len(got) > 0 || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %q, %v", got, err)
		}
	})
	t.Run("idle", func(t *testing.T) {
		begin := time.Now()
		if _, err := io.ReadAll(w.dialStream(ports[3])); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("not closed: %v", err)
		}
		if took := time.Since(begin); took < idle.IdleTimeout {
			t.Errorf("closed after %s, want at least %s", took, idle.IdleTimeout)
		}
	})
}

// Data in either direction keeps a stream open. The stream closes one idle timeout after the last data.
func TestStreamIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const idle = time.Minute
		client, clientSide := net.Pipe()
		service, serviceSide := net.Pipe()
		go splice(clientSide, serviceSide, idle)
		for _, way := range []struct{ from, to net.Conn }{{client, service}, {service, client}} {
			for range 4 { // stay active for longer than the idle timeout
				<-time.After(idle / 2)
				if _, err := way.from.Write([]byte("x")); err != nil {
					t.Fatalf("closed while in use: %v", err)
				}
				if _, err := io.ReadFull(way.to, make([]byte, 1)); err != nil {
					t.Fatalf("closed while in use: %v", err)
				}
			}
		}
		begin := time.Now()
		if _, err := io.ReadAll(client); err != nil || time.Since(begin) != idle {
			t.Errorf("closed after %s with error %v, want %s", time.Since(begin), err, idle)
		}
	})
}

// A TCP connection survives the removal of its replica and a reload, while new connections go to
// other replicas. Server.Close closes it.
func TestStreamSurvives(t *testing.T) {
	w := start(t, nil)
	port, second := rig.LoopbackPort(t), rig.LoopbackPort(t)
	named := func(name string) Backend {
		return tcp(t, name, func(c net.Conn) {
			for b := make([]byte, 1); ; {
				if _, err := io.ReadFull(c, b); err != nil {
					return
				}
				fmt.Fprintf(c, "%-5s", name)
			}
		})
	}
	ask := func(c net.Conn) string {
		b := make([]byte, 5)
		_, _ = c.Write([]byte("?"))
		if _, err := io.ReadFull(c, b); err != nil {
			return err.Error()
		}
		return strings.TrimSpace(string(b))
	}
	old, young := named("old"), named("young")
	w.set(Config{Streams: []Stream{streamTo(port, old)}})
	c := w.dialStream(port)
	if got := ask(c); got != "old" {
		t.Fatal(got)
	}
	w.set(Config{Streams: []Stream{streamTo(port, young), streamTo(second, young)}})
	if got := ask(c); got != "old" {
		t.Errorf("the connection was cut: %s", got)
	}
	if got := ask(w.dialStream(port)); got != "young" {
		t.Errorf("a new connection went to %s", got)
	}
	if n := w.server.InFlight("old"); n != 1 {
		t.Errorf("%d in flight, want 1", n)
	}
	w.server.Close("old")
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
	eventually(t, "nothing in flight", func() bool { return w.server.InFlight("old") == 0 })
}

// A port that another process uses does not block the other routes.
func TestPortInUse(t *testing.T) {
	w := start(t, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := netip.MustParseAddrPort(l.Addr().String()).Port()
	a := replica(t, "a", identify("a"))
	if err := w.server.Set(t.Context(), Config{Routes: []Route{plain("a.example", "/", a)}, Streams: []Stream{streamTo(taken, a)}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the other route", func() bool {
		c, err := net.Dial("tcp", w.http)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	if got := w.get("a.example", "/"); got.status != 200 {
		t.Errorf("got %d", got.status)
	}
	eventually(t, "the problem", func() bool {
		err := w.server.Problem()
		return err != nil && strings.Contains(err.Error(), fmt.Sprint(taken))
	})
}
