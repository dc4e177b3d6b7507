package ingress

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// loadGenerator sends requests continuously and counts failures.
type loadGenerator struct {
	sent, failed atomic.Int64
	first        atomic.Pointer[string] // first failure
	clients      sync.WaitGroup
}

func (c *loadGenerator) start(ctx context.Context, transport http.RoundTripper, url, host string) {
	c.clients.Go(func() {
		for ctx.Err() == nil {
			r, _ := http.NewRequest(http.MethodGet, url, nil)
			r.Host = host
			response, err := transport.RoundTrip(r)
			c.sent.Add(1)
			if err == nil {
				_, err = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				if err == nil && response.StatusCode != http.StatusOK {
					err = fmt.Errorf("status %d", response.StatusCode)
				}
			}
			if err != nil {
				c.failed.Add(1)
				text := url + ": " + err.Error()
				c.first.CompareAndSwap(nil, &text)
			}
		}
	})
}

// leaveIn returns an Options.Leave function that duplicates each socket into left.
func leaveIn(t *testing.T, left map[uint16]*os.File) func(uint16, *os.File) {
	return func(port uint16, listener *os.File) {
		descriptor, err := syscall.Dup(int(listener.Fd()))
		if err != nil {
			t.Error(err)
		}
		left[port] = os.NewFile(uintptr(descriptor), "port")
	}
}

// No request fails while several servers in succession hand over the same ports.
func TestHandoverLosesNoRequests(t *testing.T) {
	slow := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-time.After(700 * time.Millisecond)
		}
		identify("a").ServeHTTP(w, r)
	})
	a := replica(t, "a", slow)
	left := map[uint16]*os.File{}
	options := func(o *Options) { o.Inherited, o.Drain, o.Leave = maps.Clone(left), waitTimeout, leaveIn(t, left) }
	w := start(t, options)
	config := Config{Routes: []Route{plain("a.example", "/", a), encrypted("b.example", a)}, Certificates: []Certificate{w.certificate("b.example")}}
	w.set(config)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all loadGenerator
	for range 3 {
		all.start(ctx, &http.Transport{DisableKeepAlives: true}, "http://"+w.http+"/", "a.example")
	}
	all.start(ctx, &http.Transport{}, "http://"+w.http+"/", "a.example")
	all.start(ctx, &http.Transport{DisableKeepAlives: true}, "http://"+w.http+"/slow", "a.example")
	all.start(ctx, w.client(func(p *http.Protocols) { p.SetHTTP2(true) }), "https://b.example/", "b.example")
	ports := w.options
	for range 3 {
		before := all.sent.Load()
		eventually(t, "requests", func() bool { return all.sent.Load() > before+50 })
		w.end()
		if len(left) != 2 {
			t.Fatalf("%d ports are left", len(left))
		}
		w = start(t, func(o *Options) {
			options(o)
			o.HTTPPort, o.HTTPSPort = ports.HTTPPort, ports.HTTPSPort
		})
		w.set(config)
	}
	before := all.sent.Load()
	eventually(t, "requests", func() bool { return all.sent.Load() > before+50 })
	cancel()
	all.clients.Wait()
	if all.failed.Load() > 0 {
		t.Errorf("%d of %d requests failed, the first with: %s", all.failed.Load(), all.sent.Load(), *all.first.Load())
	}
	t.Logf("%d requests", all.sent.Load())
	w.end()
	for _, file := range left {
		file.Close()
	}
}

// An inherited port that the new server does not need is closed. So are the ports of a server that
// has no successor.
func TestPortsAreClosed(t *testing.T) {
	left := map[uint16]*os.File{}
	w := start(t, func(o *Options) { o.Drain, o.Leave = waitTimeout, leaveIn(t, left) })
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("a")))}})
	w.end()
	next := start(t, func(o *Options) { o.Inherited, o.Drain = left, waitTimeout })
	refused := func() bool {
		_, err := http.Get("http://" + w.http)
		return err != nil
	}
	next.set(Config{})
	eventually(t, "the unused port to be closed", refused)
	next.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("a")))}})
	next.end()
	eventually(t, "the port to be closed", refused)
}

// A client connects during the handover, after Leave has put the socket into blocking mode. The old
// server must still exit, and the new server must answer the client.
func TestHandoverStopsAcceptingFirst(t *testing.T) {
	left := map[uint16]*os.File{}
	keep := leaveIn(t, left)
	var client net.Conn
	w := start(t, func(o *Options) {
		o.Drain = waitTimeout
		o.Leave = func(port uint16, listener *os.File) {
			keep(port, listener)
			var err error
			if client, err = net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
				t.Error(err)
				return
			}
			fmt.Fprint(client, "GET / HTTP/1.1\r\nHost: a.example\r\n\r\n")
			<-time.After(50 * time.Millisecond) // give the old server a chance to accept it wrongly
		}
	})
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("first")))}})
	w.end()
	if client == nil {
		t.FailNow()
	}
	next := start(t, func(o *Options) { o.Inherited, o.HTTPPort, o.Drain = left, w.options.HTTPPort, waitTimeout })
	next.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("next")))}})
	defer client.Close()
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), "next") {
		t.Errorf("the answer is %q, %v", body, err)
	}
}
