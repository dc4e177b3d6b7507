package ingress

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"
)

// visitor is a persistent connection to the HTTP port.
type visitor struct {
	conn   net.Conn
	reader *bufio.Reader
}

func (w *testServer) visit() *visitor {
	w.t.Helper()
	c, err := net.Dial("tcp", w.http)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(waitTimeout))
	return &visitor{c, bufio.NewReader(c)}
}

// get sends a request and returns the status, or 0 if the connection was closed without a response.
func (v *visitor) get() int {
	fmt.Fprint(v.conn, "GET / HTTP/1.1\r\nHost: a.example\r\n\r\n")
	response, err := http.ReadResponse(v.reader, nil)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// A connection over the limit gets an error response, and existing connections are not affected.
func TestConnectionLimits(t *testing.T) {
	for _, test := range []struct {
		name      string
		all, each int
		trusted   string
		status    int
	}{
		{"one client's", 100, 3, "192.0.2.0/24", http.StatusTooManyRequests},
		{"all", 3, 3, "127.0.0.0/8", http.StatusServiceUnavailable}, // a trusted proxy has no per-client limit
	} {
		t.Run(test.name, func(t *testing.T) {
			w := start(t, func(o *Options) { o.Connections, o.ConnectionsPerClient = test.all, test.each })
			w.set(Config{
				Routes:         []Route{plain("a.example", "/", replica(t, "a", identify("a")))},
				TrustedProxies: []netip.Prefix{netip.MustParsePrefix(test.trusted)},
			})
			settled := func(n int) {
				t.Helper()
				eventually(t, fmt.Sprint(n, " connections"), func() bool { return w.server.limits.connections.count() == n })
			}
			w.waitIdle(t)
			visitors := []*visitor{w.visit(), w.visit(), w.visit()}
			for i, v := range visitors {
				if got := v.get(); got != http.StatusOK {
					t.Errorf("connection %d is answered with %d", i, got)
				}
			}
			if got := w.visit().get(); got != test.status {
				t.Errorf("one too many is answered with %d, want %d", got, test.status)
			}
			settled(3)
			if got := visitors[0].get(); got != http.StatusOK {
				t.Errorf("the first one is answered with %d then", got)
			}
			visitors[1].conn.Close()
			settled(2)
			if got := w.visit().get(); got != http.StatusOK {
				t.Errorf("with room again, it is answered with %d", got)
			}
			if !strings.Contains(w.log.String(), "refusing clients") {
				t.Error("no warning was logged")
			}
		})
	}
}

// waitIdle waits until no connection is counted. The probe connection of set may still be in the
// accept queue, so waitIdle first completes a request, which is accepted after it.
func (w *testServer) waitIdle(t *testing.T) {
	t.Helper()
	v := w.visit()
	v.get()
	v.conn.Close()
	eventually(t, "no connection", func() bool { return w.server.limits.connections.count() == 0 })
}

// Once the allowance for error responses is used up, connections are closed immediately.
func TestFlood(t *testing.T) {
	w := start(t, func(o *Options) { o.Connections = 16 })
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("a")))}, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	w.waitIdle(t)
	for range 16 {
		w.visit()
	}
	eventually(t, "all connections", func() bool { return w.server.limits.connections.count() == 16 })
	w.visit() // uses up the allowance for error responses
	eventually(t, "one more", func() bool { return w.server.limits.connections.count() == 17 })
	if got := w.visit().get(); got != 0 {
		t.Errorf("answered with %d", got)
	}
}

// Requests are limited separately, because one HTTP/2 connection carries many of them.
func TestRequestLimits(t *testing.T) {
	w := start(t, func(o *Options) { o.Connections, o.ConnectionsPerClient = 100, 3 })
	hang, arrived := make(chan struct{}), make(chan struct{})
	slow := replica(t, "slow", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- struct{}{}
			<-hang
		}
	}))
	w.set(Config{Routes: []Route{encrypted("a.example", slow)}, Certificates: []Certificate{w.certificate("a.example")}})
	transport := w.client(func(p *http.Protocols) { p.SetHTTP2(true) })
	// Open a connection for the requests to share. Otherwise each would open its own, while the
	// probe connections of set may still be counted.
	w.secure(transport, "a.example", "/")
	eventually(t, "one connection", func() bool { return w.server.limits.connections.count() == 1 })
	var ended sync.WaitGroup
	defer ended.Wait()
	defer close(hang)
	answered := make(chan string, 3)
	for range 3 {
		ended.Go(func() {
			response, err := (&http.Client{Transport: transport}).Get("https://a.example/slow")
			if err != nil {
				answered <- err.Error()
				return
			}
			response.Body.Close()
			answered <- response.Status
		})
	}
	for range 3 {
		select {
		case <-arrived:
		case answer := <-answered:
			t.Fatalf("one of three requests at a time is answered with %s", answer)
		}
	}
	if got := w.secure(transport, "a.example", "/"); got.status != http.StatusTooManyRequests || got.header.Get("Retry-After") == "" {
		t.Errorf("one too many is answered with %d", got.status)
	}
}

func TestHeaderLimit(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{encrypted("a.example", replica(t, "a", identify("a"))), plain("b.example", "/", replica(t, "b", identify("b")))},
		Certificates: []Certificate{w.certificate("a.example")}})
	two := w.client(func(p *http.Protocols) { p.SetHTTP2(true) })
	for size, status := range map[int]int{60 << 10: 200, 80 << 10: 431} {
		// A client that is still sending may get a reset instead of the response.
		got, _ := w.raw("GET / HTTP/1.1\r\nHost: b.example\r\nConnection: close\r\nX: " + strings.Repeat("x", size) + "\r\n\r\n")
		if got != status && (status == 200 || got != 0) {
			t.Errorf("HTTP/1.1 with %d bytes: %d, want %d", size, got, status)
		}
		r, err := http.NewRequest(http.MethodGet, "https://a.example/", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X", strings.Repeat("x", size))
		response, err := two.RoundTrip(r)
		if status == 200 && (err != nil || response.StatusCode != status) {
			t.Errorf("HTTP/2 with %d bytes: %v", size, err)
		}
		// A client that honors the server's announced limit does not send the request at all.
		if status != 200 && err == nil && response.StatusCode != status {
			t.Errorf("HTTP/2 with %d bytes: %d, want %d", size, response.StatusCode, status)
		}
		if err == nil {
			response.Body.Close()
		}
	}
}

func TestClientKey(t *testing.T) {
	trusted := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for address, want := range map[string]string{
		"198.51.100.1": "198.51.100.1", "::ffff:198.51.100.1": "198.51.100.1", "2001:db8::1:2:3:4": "2001:db8::", "fe80::1%eth0": "fe80::", "192.0.2.9": "invalid IP",
	} {
		if got := clientKey(netip.MustParseAddr(address), trusted).String(); got != want {
			t.Errorf("%s is counted as %s, want %s", address, got, want)
		}
	}
}
