package ingress

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// target returns a Target with n ready backends. The first local of them are on this node.
func target(n, local int) *Target {
	t := &Target{Deployment: "shop", Service: "web"}
	for i := range n {
		t.Backends = append(t.Backends, Backend{
			Replica: fmt.Sprint(i), Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 64, 0, byte(i)}), 80), Ready: true, Local: i < local,
		})
	}
	return t
}

func poolOf(t *Target) *pool { return newPool(t, map[backendKey]*backend{}) }

func TestPoolTakesOnlyReadyBackends(t *testing.T) {
	config := target(4, 0)
	config.Backends[1].Ready = false
	config.Backends[2].Stopping = true
	p, got := poolOf(config), map[string]int{}
	for range 100 {
		got[p.choose(time.Unix(0, 1), nil).replica]++
	}
	if len(got) != 2 || got["0"] != 50 || got["3"] != 50 {
		t.Errorf("100 requests went to %v", got)
	}
}

func TestPoolLocalFirst(t *testing.T) {
	config := target(4, 2)
	config.LocalFirst = true
	p, now := poolOf(config), time.Unix(0, 1)
	for range 20 {
		if b := p.choose(now, nil); b.replica != "0" && b.replica != "1" {
			t.Fatalf("went to %s, which is remote", b.replica)
		}
	}
	if b := p.choose(now, p.backends[:2]); b == nil || b.replica < "2" {
		t.Errorf("with both local ones tried, got %v", b)
	}
}

func TestPoolReason(t *testing.T) {
	unready, stopping := target(2, 0), target(2, 0)
	for i := range 2 {
		unready.Backends[i].Ready = false
		stopping.Backends[i].Stopping = true
	}
	for want, config := range map[string]*Target{
		"no replica of the service runs":           target(0, 0),
		"no replica of the service is healthy":     unready,
		"all replicas of the service are stopping": stopping,
	} {
		if got := poolOf(config).emptyReason(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// For any sequence of failures, a non-empty pool returns a backend, at most half of its backends
// are ejected, no ejection exceeds maxEjection, and a success ends an ejection immediately.
func TestPoolIsNeverEmptied(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 8).Draw(t, "backends")
		p, now := poolOf(target(n, 0)), time.Unix(1000, 0)
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
			b := p.choose(now, nil)
			if b == nil {
				t.Fatal("no backend")
			}
			if rapid.Bool().Draw(t, "fails") {
				p.failed(b, now)
			} else if b.succeeded(); b.ejectedUntil.Load() != 0 {
				t.Fatal("a backend that answered is ejected")
			}
			out := 0
			for _, b := range p.backends {
				until := b.ejectedUntil.Load()
				if until > now.UnixNano() {
					out++
				}
				if until > now.Add(maxEjection).UnixNano() {
					t.Fatal("ejected for too long")
				}
			}
			if 2*out > n {
				t.Fatalf("%d of %d are ejected", out, n)
			}
		}
	})
}

func TestEjection(t *testing.T) {
	p, now := poolOf(target(3, 0)), time.Unix(1000, 0)
	bad := p.backends[0]
	chosen := func(now time.Time) bool {
		for range 3 {
			if p.choose(now, nil) == bad {
				return true
			}
		}
		return false
	}
	fail := func(now time.Time, times int) {
		for range times {
			p.failed(bad, now)
		}
	}
	fail(now, ejectAfter-1)
	if !chosen(now) {
		t.Error("ejected too early")
	}
	fail(now, 1)
	if chosen(now) || chosen(now.Add(minEjection-1)) || !chosen(now.Add(minEjection)) {
		t.Error("not ejected for the first time's length")
	}
	later := now.Add(minEjection)
	fail(later, ejectAfter)
	if chosen(later.Add(2*minEjection-1)) || !chosen(later.Add(2*minEjection)) {
		t.Error("not ejected for twice as long the second time")
	}
	bad.succeeded()
	fail(later, ejectAfter)
	if !chosen(later.Add(minEjection)) {
		t.Error("a success did not reset the ejection backoff")
	}
}

// A backend's state survives a table swap, even if its replica is no longer ready.
func TestTablesShareBackends(t *testing.T) {
	shared := *target(2, 0)
	config := Config{Routes: []Route{{Target: shared, Domain: "a.example", Path: "/"}, {Target: shared, Domain: "b.example", Path: "/"}}}
	live := map[backendKey]*backend{}
	one := newTable(config, &table{}, live, time.Time{})
	if len(live) != 2 {
		t.Fatalf("%d backends, want 2", len(live))
	}
	a, _ := one.lookup("a.example", &url.URL{Path: "/"})
	b, _ := one.lookup("b.example", &url.URL{Path: "/"})
	if !slices.Equal(a.route.pool.backends, b.route.pool.backends) {
		t.Error("two routes to a replica do not share it")
	}
	before := a.route.pool.backends[0]
	shared.Backends = slices.Clone(shared.Backends)
	shared.Backends[0].Ready = false
	config.Routes = []Route{{Target: shared, Domain: "a.example", Path: "/"}, {Target: shared, Domain: "b.example", Path: "/"}}
	two := newTable(config, one, live, time.Time{})
	if live[config.Routes[0].Backends[0].key()] != before || len(live) != 2 {
		t.Error("the backend was recreated")
	}
	if r, _ := two.lookup("a.example", &url.URL{Path: "/"}); len(r.route.pool.backends) != 1 {
		t.Error("the pool is the old one")
	}
	if r, _ := two.lookup("b.example", &url.URL{Path: "/"}); len(r.route.pool.backends) != 1 {
		t.Error("the pool of the other route is the old one")
	}
}

// TestOnlyUnroutedBackendsAreDisconnected follows random tables, with shared backends and duplicate routes.
func TestOnlyUnroutedBackendsAreDisconnected(t *testing.T) {
	random, all := rand.New(rand.NewPCG(1, 2)), target(4, 0).Backends
	current, known := &table{}, map[backendKey]*backend{}
	var routedBefore map[backendKey]bool
	for step := range 500 {
		var config Config
		routed := map[backendKey]bool{}
		for range random.IntN(4) {
			chosen := all[random.IntN(len(all))]
			config.Routes = append(config.Routes, plain([]string{"a.example", "b.example"}[random.IntN(2)], "/", chosen))
			routed[chosen.key()] = true
		}
		next := newTable(config, current, known, time.Time{})
		current.releaseReplaced()
		for key, b := range known {
			connected := b.connections.Load() != nil
			if (routed[key] || routedBefore[key]) && connected != (routed[key] && routedBefore[key]) {
				t.Fatalf("step %d: %s is connected: %t, routed before: %t, routed now: %t", step, key.replica, connected, routedBefore[key], routed[key])
			}
			b.connections.Store(&connectionPools{http1: new(http.Transport), http2: new(http.Transport)})
		}
		current, routedBefore = next, routed
	}
}

func TestRetries(t *testing.T) {
	w := start(t, nil)
	var cuts atomic.Int64
	cut := func(t *testing.T) Backend {
		return replica(t, "cut", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			cuts.Add(1)
			panic(http.ErrAbortHandler) //nolint:forbidigo // makes net/http drop the connection without a response
		}))
	}
	good := replica(t, "good", identify("good"))
	w.set(Config{Routes: []Route{
		plain("refused.example", "/", dead(t, "dead"), good), plain("cut.example", "/", cut(t), good), plain("all.example", "/", dead(t, "d1"), dead(t, "d2")),
		plain("none.example", "/"),
	}})
	method := func(m string) func(*http.Request) { return func(r *http.Request) { r.Method = m } }
	for range 4 { // start at each backend in turn
		if got := w.get("refused.example", "/", method("POST")); got.status != 200 {
			t.Errorf("a POST was not retried after a refused connection: %d", got.status)
		}
		if got := w.get("cut.example", "/"); got.status != 200 {
			t.Errorf("a GET was not tried again: %d", got.status)
		}
	}
	cuts.Store(0)
	for range 2 {
		w.get("cut.example", "/", method("POST"))
	}
	if n := cuts.Load(); n > 1 {
		t.Errorf("the replica that breaks off got %d of 2 POSTs", n)
	}
	if got := w.get("all.example", "/"); got.status != 502 {
		t.Errorf("with all replicas dead: %d, want 502", got.status)
	}
	got := w.get("none.example", "/")
	if got.status != 503 || got.header.Get("Retry-After") != retryAfter || got.body != "503: no replica of the service runs (web of shop)\n" {
		t.Errorf("without a replica: %d %q", got.status, got.body)
	}
}

// A POST that reached a replica is not sent to another one.
func TestPostIsNotRepeated(t *testing.T) {
	w := start(t, nil)
	var seen atomic.Int64
	var backends []Backend
	for i := range 3 {
		backends = append(backends, replica(t, fmt.Sprint(i), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			seen.Add(1)
			panic(http.ErrAbortHandler) //nolint:forbidigo // makes net/http drop the connection
		})))
	}
	w.set(Config{Routes: []Route{plain("a.example", "/", backends...)}})
	got := w.get("a.example", "/", func(r *http.Request) { r.Method = http.MethodPost })
	if got.status != 502 || seen.Load() != 1 {
		t.Errorf("got %d after %d attempts, want 502 after 1", got.status, seen.Load())
	}
}

// A change in a replica's readiness applies to the next request.
func TestReadinessIsSeenByTheNextRequest(t *testing.T) {
	w := start(t, nil)
	a, b := replica(t, "a", identify("a")), replica(t, "b", identify("b"))
	w.set(Config{Routes: []Route{plain("a.example", "/", a)}})
	for i := range 50 {
		a.Ready, b.Ready = i%2 == 0, i%2 == 1
		if err := w.server.Set(t.Context(), Config{Routes: []Route{plain("a.example", "/", a, b)}}); err != nil {
			t.Fatal(err)
		}
		if got, want := w.get("a.example", "/").header.Get("Replica"), []string{"a", "b"}[i%2]; got != want {
			t.Fatalf("answered by %s, want %s", got, want)
		}
	}
}
