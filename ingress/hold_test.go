package ingress

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestHoldTime applies one state of a route every 10 s, and measures the wait of a request that no backend accepts.
func TestHoldTime(t *testing.T) {
	const step = 10 * time.Second
	ready, down, replacing := Target{Backends: []Backend{{Ready: true}}}, Target{}, Target{Replacing: true}
	starting, onTrial := Target{Replacing: true, Backends: []Backend{{}}}, Target{Replacing: true, Backends: ready.Backends}
	stopping := Target{Replacing: true, Backends: []Backend{{Ready: true, Stopping: true}}}
	for name, test := range map[string]struct {
		before, during []Target // the request arrives with the last state of before
		wait           time.Duration
		served         bool
	}{
		"replaced":                         {[]Target{ready, replacing}, []Target{starting, ready}, 2 * step, true},
		"a long grace period":              {[]Target{ready, stopping, stopping, stopping, stopping}, []Target{replacing, ready}, 2 * step, true},
		"a slow request in progress":       {[]Target{ready, stopping}, []Target{stopping, stopping, stopping, stopping, replacing, ready}, 6 * step, true},
		"a replica that never ends":        {[]Target{ready, stopping}, nil, holdTimeout + finishingHold, false},
		"no further state":                 {[]Target{ready, replacing}, nil, holdTimeout, false},
		"late in the outage":               {[]Target{ready, replacing, starting, replacing}, nil, step, false},
		"after the time limit":             {[]Target{ready, replacing, starting, replacing, starting}, nil, 0, false},
		"the next update":                  {[]Target{ready, replacing, starting, replacing, ready, replacing}, nil, holdTimeout, false},
		"the replacement is given up":      {[]Target{ready, replacing}, []Target{down}, step, false},
		"crashed":                          {[]Target{ready, down}, nil, 0, false},
		"never served":                     {[]Target{replacing, starting}, nil, 0, false},
		"update of a service that is down": {[]Target{ready, down, down, down, replacing}, nil, 0, false},
		"refused":                          {[]Target{ready}, nil, 0, false},
		"refused by a new replica":         {[]Target{onTrial}, []Target{replacing, ready}, 2 * step, true},
		"refused, and then an outage":      {[]Target{onTrial}, []Target{replacing}, holdTimeout, false},
		"refused in a stalled rollout":     {[]Target{onTrial, onTrial, onTrial, onTrial}, nil, 0, false},
	} {
		for kind, poolIn := range map[string]func(*table) *pool{
			"http": func(t *table) *pool { return t.routes[0].pool },
			"auth": func(t *table) *pool { return t.routes[0].authPool },
			"tcp":  func(t *table) *pool { return t.streams[1].pool },
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := &Server{holder: &holder{limit: 1, now: time.Now}}
					s.table.Store(&table{})
					apply := func(states []Target) {
						for _, target := range states {
							wait.Sleep(t.Context(), step)
							route := withForwardAuth(Route{Target: target, Path: "/", AuthReplacing: target.Replacing}, target.Backends...)
							config := Config{Routes: []Route{route}, Streams: []Stream{{Target: target, Listen: 1}}}
							s.table.Store(newTable(config, s.table.Load(), map[backendKey]*backend{}, time.Now()))
							s.holder.changed.Broadcast()
						}
					}
					apply(test.before)
					go apply(test.during) // the bubble waits for it
					current, began := func() *pool { return poolIn(s.table.Load()) }, time.Now()
					served := s.holder.await(t.Context(), &candidates{pool: current()}, current)
					if took := time.Since(began); served != test.served || took != test.wait {
						t.Errorf("served: %t after %s, want %t after %s", served, took, test.served, test.wait)
					}
				})
			})
		}
	}
}

func TestHeldRequestsAreReleasedGradually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 26
		h, released := &holder{limit: requests, now: time.Now}, make(chan time.Time, requests)
		var current atomic.Pointer[pool]
		current.Store(&pool{replacing: true, holdUntil: time.Now().Add(holdTimeout)})
		for range requests {
			go func() { // the bubble waits for it
				h.await(t.Context(), &candidates{pool: current.Load()}, current.Load)
				released <- time.Now()
			}()
		}
		wait.Sleep(t.Context(), time.Second)
		current.Store(&pool{backends: []*backend{{}}})
		h.changed.Broadcast()
		ready, last := time.Now(), <-released
		for range requests - 1 {
			next := <-released
			if next.Sub(last) < 20*time.Millisecond || next.Sub(ready) > time.Second {
				t.Errorf("requests were released after %s and %s", last.Sub(ready), next.Sub(ready))
			}
			last = next
		}
	})
}

// replacingRoute returns a route for a.example whose replica is being replaced.
func replacingRoute(backends ...Backend) Route {
	r := plain("a.example", "/", backends...)
	r.Replacing = true
	return r
}

// setEach applies each route in turn, as the only route.
func (w *testServer) setEach(routes ...Route) {
	w.t.Helper()
	for _, r := range routes {
		w.set(Config{Routes: []Route{r}})
	}
}

func (w *testServer) awaitHeld(n int64) {
	w.t.Helper()
	eventually(w.t, fmt.Sprint(n, " held requests"), func() bool { return w.server.holder.held.Load() == n })
}

// postLater sends a POST for a.example in the background. An error is a result with status 0.
func (w *testServer) postLater(ctx context.Context, http2 bool, body string) <-chan result {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	r := rig.Must[*http.Request](w.t)(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.http+"/", strings.NewReader(body)))
	r.Host = "a.example"
	withSession(r)
	done := make(chan result, 1)
	go func() {
		defer transport.CloseIdleConnections()
		response, err := transport.RoundTrip(r)
		if err != nil {
			done <- result{body: err.Error()}
			return
		}
		defer response.Body.Close()
		got, _ := io.ReadAll(response.Body)
		done <- result{status: response.StatusCode, body: string(got)}
	}()
	return done
}

func wantResult(t *testing.T, done <-chan result, status int, bodyPrefix string) {
	t.Helper()
	if got := <-done; got.status != status || !strings.HasPrefix(got.body, bodyPrefix) {
		t.Errorf("response = %d %.80q, want %d %.80q", got.status, got.body, status, bodyPrefix)
	}
}

func mirrorReplica(t *testing.T) Backend {
	return replica(t, "new", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	}))
}

// forbiddenReplica returns a replica that must not receive any request.
func forbiddenReplica(t *testing.T) Backend {
	return replica(t, "forbidden", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the replica received a %s", r.Method)
	}))
}

func TestHeldRequestsReachTheReplacement(t *testing.T) {
	w := start(t, nil)
	old, next := forbiddenReplica(t), plain("a.example", "/", mirrorReplica(t))
	noAuth := withForwardAuth(next)
	noAuth.AuthReplacing = true
	body := strings.Repeat("order;", 1<<19) // more than the socket buffers and the HTTP/2 window
	for name, routes := range map[string][3]Route{
		"stopped":      {plain("a.example", "/", old), replacingRoute(), next},
		"crashed":      {replacingRoute(), replacingRoute(dead(t, "crashed")), next},
		"auth service": {withForwardAuth(next, old), noAuth, withForwardAuth(next, replica(t, "sso", sessionService))},
	} {
		t.Log(name)
		w.setEach(routes[0], routes[1])
		one, two := w.postLater(t.Context(), false, body), w.postLater(t.Context(), true, body)
		w.awaitHeld(2)
		w.setEach(routes[2])
		wantResult(t, one, 200, body)
		wantResult(t, two, 200, body)
	}
}

func TestHoldAfterSlowLogin(t *testing.T) {
	w := start(t, nil)
	asked, proceed := make(chan struct{}), make(chan struct{})
	sso := replica(t, "sso", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(asked)
		<-proceed
	}))
	w.setEach(withForwardAuth(plain("a.example", "/", forbiddenReplica(t)), sso))
	done := w.postLater(t.Context(), false, "order")
	<-asked
	w.setEach(withForwardAuth(replacingRoute(), sso))
	close(proceed)
	w.awaitHeld(1)
	w.setEach(withForwardAuth(plain("a.example", "/", mirrorReplica(t)), sso))
	wantResult(t, done, 200, "order")
}

func TestSentRequestIsNotHeld(t *testing.T) {
	w := start(t, nil)
	next := Config{Routes: []Route{replacingRoute(forbiddenReplica(t))}}
	crashes := replacingRoute(tcp(t, "crashes", func(c net.Conn) {
		c.Read(make([]byte, 1024))
		w.server.Set(t.Context(), next)
	}))
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		w.setEach(crashes)
		if got := w.get("a.example", "/", func(r *http.Request) { r.Method = method }); got.status != 502 {
			t.Errorf("%s: status %d, want 502", method, got.status)
		}
	}
}

func TestAbandonedHeldRequestIsDropped(t *testing.T) {
	w := start(t, nil)
	ready := plain("a.example", "/", forbiddenReplica(t))
	w.setEach(ready, replacingRoute())
	ctx, cancel := context.WithCancel(t.Context())
	one, two := w.postLater(ctx, false, ""), w.postLater(ctx, true, "order")
	w.awaitHeld(2)
	cancel()
	wantResult(t, one, 0, "")
	wantResult(t, two, 0, "")
	w.awaitHeld(0)

	// The whole body of this request is in the socket's buffer, ahead of the end of the connection.
	c := w.dialStream(w.options.HTTPPort)
	fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: a.example\r\nContent-Length: 5\r\n\r\norder")
	c.CloseWrite()
	w.awaitHeld(1)
	w.setEach(ready)
	if got, _ := io.ReadAll(c); !strings.HasPrefix(string(got), "HTTP/1.1 503") {
		t.Errorf("response = %q, want 503", got)
	}
}

func TestHeldRequestCannotBypassNewRules(t *testing.T) {
	w := start(t, nil)
	web := forbiddenReplica(t)
	open := plain("a.example", "/", web)
	private, foreign := open, open
	private.Allow, foreign.Deployment = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, "blog"
	for _, routes := range [][]Route{
		{private}, {foreign}, {withForwardAuth(open, web)}, {plain("b.example", "/", web)},
		{open, withForwardAuth(plain("b.example", "/", web), web)}, // the service now trusts identity headers
	} {
		w.setEach(open, replacingRoute())
		done := w.postLater(t.Context(), false, "order")
		w.awaitHeld(1)
		w.set(Config{Routes: routes})
		wantResult(t, done, 503, "503: ")
	}
}

func TestHoldLimitAndShutdown(t *testing.T) {
	const limit = 8
	w := start(t, func(o *Options) { o.Connections, o.Drain = limit*holdDivisor, waitTimeout })
	w.setEach(plain("a.example", "/", forbiddenReplica(t)), replacingRoute())
	var held []<-chan result
	for range limit {
		held = append(held, w.postLater(t.Context(), false, ""))
	}
	w.awaitHeld(limit)
	wantResult(t, w.postLater(t.Context(), false, ""), 503, "503: no replica")
	w.awaitHeld(limit)
	w.end()
	w.awaitHeld(0)
	for _, done := range held {
		wantResult(t, done, 503, "503: no replica")
	}
}

func TestHeldTCPConnection(t *testing.T) {
	w, port := start(t, nil), rig.LoopbackPort(t)
	replacing := streamTo(port)
	replacing.Replacing = true
	w.set(Config{Streams: []Stream{streamTo(port, tcp(t, "old", func(net.Conn) {}))}})
	first := w.dialStream(port)
	io.ReadAll(first)
	first.Close()
	eventually(t, "the first connections to end", func() bool { return w.server.limits.connections.count() == 0 })
	w.server.Set(t.Context(), Config{Streams: []Stream{replacing}})
	c := w.dialStream(port)
	fmt.Fprint(c, "order")
	c.CloseWrite()
	w.awaitHeld(1)
	w.set(Config{Streams: []Stream{streamTo(port, tcp(t, "new", upcase))}})
	if got, err := io.ReadAll(c); string(got) != "ORDER" {
		t.Errorf("received %q, %v; want ORDER", got, err)
	}
}
