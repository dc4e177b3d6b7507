package ingress

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/jaco-sh/jaco/desired"
)

func TestOrderFails(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	problem := fmt.Errorf("[a.example] %w (ca=x)", acme.Problem{Type: acme.ProblemTypeUnauthorized, Status: 403, Detail: "no such\n token"})
	o := Order{CA: "x"}.fail(at, true, problem)
	if o.Failures != 1 || o.Staged || o.Reason != "no such token" || !o.Since.Equal(at) || !o.Next.Equal(at.Add(15*time.Second)) {
		t.Errorf("after one failure at the staging directory: %+v", o)
	}
	// No hour may contain more than two production orders. Each can use two validations, and Let's
	// Encrypt allows five per hour.
	var orders []time.Time
	o = Order{CA: "x", Staged: true}
	for now := at; now.Before(at.Add(48 * time.Hour)); now = o.Next {
		orders = append(orders, now)
		o = o.fail(now, false, problem)
	}
	for i := range orders[2:] {
		if orders[i+2].Sub(orders[i]) <= time.Hour {
			t.Errorf("three orders within an hour: %v", orders[i:i+3])
		}
	}
	if o.Staged {
		t.Error("the staging directory is not asked again after the CA refused the name")
	}
	limit := acme.Problem{Type: acme.ProblemTypeRateLimited, Status: 429, Detail: "too many certificates, retry after 2026-03-03 10:00:00 UTC: see https://x"}
	o = Order{CA: "x", Staged: true}.fail(at, false, limit)
	if want := time.Date(2026, 3, 3, 10, 0, 0, 0, time.UTC); !o.Next.Equal(want) || !o.Staged {
		t.Errorf("after a limit: %+v", o)
	}
	limit.Detail = "slow down"
	if o = (Order{}).fail(at, false, limit); !o.Next.Equal(at.Add(rateLimitBackoff)) {
		t.Errorf("after a limit without a time: %+v", o)
	}
	if o = (Order{}).fail(at, false, errors.New(strings.Repeat("ä", maxReason))); len(o.Reason) > maxReason+3 {
		t.Errorf("a reason of %d bytes", len(o.Reason))
	}
}

// An order is put on hold only if the name has no address or clearly points to a foreign server.
func TestCheckDomain(t *testing.T) {
	w := start(t, func(o *Options) {
		o.Ask = func(a netip.Addr) bool { return a != netip.MustParseAddr("127.0.1.90") }
		o.Resolver = staticResolver{
			"private.example": {netip.MustParseAddr("127.0.1.90")}, "away.example": {netip.MustParseAddr("127.0.1.89")}, "secure.example": {netip.MustParseAddr("127.0.1.89")},
			"a.example": {netip.MustParseAddr("127.0.0.1")}, "known.example": {netip.MustParseAddr("127.0.1.87")},
			"silent.example": {netip.MustParseAddr("127.0.1.88")}, "stranger.example": {netip.MustParseAddr("127.0.1.89")},
		}
	})
	w.set(Config{Cluster: "c1", Addresses: []netip.Addr{netip.MustParseAddr("127.0.1.87")}, Routes: []Route{plain("a.example", "/")}})
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.1.89:%d", w.options.HTTPPort))
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32 // requests to the private address; must stay 0
	stranger := httptest.NewUnstartedServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		switch r.Host = hostName(r.Host); {
		case r.Host == "away.example":
			http.Redirect(rw, r, fmt.Sprintf("http://private.example:%d/", w.options.HTTPPort), http.StatusFound)
		case r.Host == "secure.example" && r.URL.Path == greetingPath:
			http.Redirect(rw, r, fmt.Sprintf("http://SECURE.example:%d/once-more", w.options.HTTPPort), http.StatusFound)
		case r.Host == "secure.example":
			fmt.Fprint(rw, greeting("c1", r.Host))
		default:
			http.NotFound(rw, r)
		}
	}))
	stranger.Listener = l
	stranger.Start()
	defer stranger.Close()
	inside, err := net.Listen("tcp", fmt.Sprintf("127.0.1.90:%d", w.options.HTTPPort))
	if err != nil {
		t.Fatal(err)
	}
	private := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) }))
	private.Listener = inside
	private.Start()
	defer private.Close()
	for name, want := range map[string]string{
		"a.example": "", "known.example": "", "silent.example": "", "private.example": "", "secure.example": "",
		"away.example":     "away.example leads to 127.0.1.89, where another server answers (status 302): its address must lead to the ingress nodes (127.0.1.87)",
		"stranger.example": "stranger.example leads to 127.0.1.89, where another server answers (status 404): its address must lead to the ingress nodes (127.0.1.87)",
		"nobody.example":   "nobody.example has no address: add one that leads to the ingress nodes (127.0.1.87)",
	} {
		if got := holdReason(name, w.server.checkDomain(t.Context(), name)); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	if asked.Load() > 0 {
		t.Error("a private address was probed")
	}
}

func TestPublicAddresses(t *testing.T) {
	for address, want := range map[string]bool{
		"9.9.9.9": true, "2620:fe::fe": true, "::ffff:9.9.9.9": true,
		"10.1.2.3": false, "172.16.0.1": false, "192.168.1.1": false, "::ffff:10.1.2.3": false, "127.0.0.1": false, "::1": false, "169.254.1.1": false,
		"fe80::1": false, "fd00::1": false, "100.64.0.1": false, "0.0.0.0": false, "::": false, "224.0.0.1": false, "255.255.255.255": false, "64:ff9b::a01:203": false,
	} {
		if got := isPublic(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: %v, want %v", address, got, want)
		}
	}
}

// A challenge token is found under any CA's path. Names without tls: auto are not looked up.
func TestChallengesAreFoundUnderAnyCA(t *testing.T) {
	asked := 0
	server, err := New(Options{
		Name: "t" + strings.ToLower(t.Name()), Log: slog.New(slog.DiscardHandler),
		Storage: countingStorage{newTempStorage(t), &asked},
	})
	if err != nil {
		t.Fatal(err)
	}
	route := Route{Domain: "a.example", Path: "/", TLS: desired.TLSAuto}
	if err := server.Set(t.Context(), Config{Routes: []Route{route}}); err != nil {
		t.Fatal(err)
	}
	c := server.caddyStorage
	if err := c.Store(t.Context(), "acme/staging/challenge_tokens/a.example.json", []byte("token")); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Load(t.Context(), "acme/ca/challenge_tokens/a.example.json"); err != nil || string(got) != "token" || asked != 1 {
		t.Errorf("%q, %v, %d reads", got, err, asked)
	}
	if _, err := c.Load(t.Context(), "acme/ca/challenge_tokens/b.example.json"); err == nil || asked != 1 {
		t.Errorf("a name without a route: %v, %d reads", err, asked)
	}
	if err := c.Delete(t.Context(), "acme/staging/challenge_tokens/a.example.json"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Load(t.Context(), "acme/ca/challenge_tokens/a.example.json"); err == nil {
		t.Error("a deleted token was found")
	}
}

// countingStorage counts reads.
type countingStorage struct {
	certmagic.Storage
	reads *int
}

func (s countingStorage) Load(ctx context.Context, key string) ([]byte, error) {
	*s.reads++
	return s.Storage.Load(ctx, key)
}
