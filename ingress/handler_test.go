package ingress

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

func TestRouting(t *testing.T) {
	w := start(t, nil)
	root, api, admin, wild, other := replica(t, "root", identify("root")), replica(t, "api", identify("api")),
		replica(t, "admin", identify("admin")), replica(t, "wild", identify("wild")), replica(t, "other", identify("other"))
	stripped := plain("shop.example", "/api", api)
	stripped.StripPath = true
	w.set(Config{Routes: []Route{
		plain("shop.example", "/", root), stripped, plain("shop.example", "/api/admin", admin),
		plain("*.shop.example", "/", wild), plain("only.example", "/deep", other),
	}})
	for _, test := range []struct {
		host, path string
		status     int
		want       string // body
	}{
		{"shop.example", "/", 200, "root GET /"},
		{"shop.example", "/x?y=1", 200, "root GET /x?y=1"},
		{"SHOP.example.:8080", "/", 200, "root GET /"},
		{"shop.example", "/api", 200, "api GET /"},
		{"shop.example", "/api/", 200, "api GET /"},
		{"shop.example", "/api/v1/a%2Fb?q=1", 200, "api GET /v1/a%2Fb?q=1"},
		{"shop.example", "/apis", 200, "root GET /apis"},
		{"shop.example", "/api/admin", 200, "admin GET /api/admin"},
		{"shop.example", "/api/admin/x", 200, "admin GET /api/admin/x"},
		// No alternative spelling of a path bypasses its route.
		{"shop.example", "/x/../api/admin/y", 200, "admin GET /x/../api/admin/y"},
		{"shop.example", "//api//admin", 200, "admin GET //api//admin"},
		{"shop.example", "/%61pi/admin", 200, "admin GET /%61pi/admin"},
		{"shop.example", "/x/../api/y", 200, "api GET /y"},
		{"a.shop.example", "/", 200, "wild GET /"},
		{"a.b.shop.example", "/", 404, ""},
		{"only.example", "/", 404, ""},
		{"only.example", "/deep/er", 200, "other GET /deep/er"},
		{"unknown.example", "/", 404, ""},
		{"", "/", 404, ""},
	} {
		t.Run(test.host+test.path, func(t *testing.T) {
			got := w.get(test.host, test.path)
			if test.host == "" {
				got = w.get(w.http, test.path)
			}
			if got.status != test.status || got.body != test.want {
				t.Errorf("got %d %q, want %d %q", got.status, got.body, test.status, test.want)
			}
		})
	}
}

func TestOptionsOfRoutes(t *testing.T) {
	w := start(t, nil)
	echo := replica(t, "echo", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%d bytes", len(b))
	}))
	hang := make(chan struct{})
	slow := replica(t, "slow", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/header" {
			<-hang
		}
		w.(http.Flusher).Flush()
		if r.URL.Path == "/body" {
			select {
			case <-hang:
			case <-time.After(300 * time.Millisecond): // longer than the route's timeout
			}
		}
		io.WriteString(w, "done")
	}))
	t.Cleanup(func() { close(hang) }) // runs before the replica's cleanup waits for its handlers
	limited, closed, open, timed, secure := plain("body.example", "/", echo), plain("closed.example", "/", echo),
		plain("open.example", "/", echo), plain("slow.example", "/", slow), plain("tls.example", "/", echo)
	limited.MaxBody = 10
	closed.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	open.Allow = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	timed.Timeout = 100 * time.Millisecond
	secure.TLS = desired.TLSSecret
	w.set(Config{Routes: []Route{limited, closed, open, timed, secure}})

	post := func(body io.Reader) func(*http.Request) {
		return func(r *http.Request) { r.Method, r.Body = http.MethodPost, io.NopCloser(body) }
	}
	long := func(r *http.Request) {
		post(strings.NewReader("12345678901"))(r)
		r.ContentLength = 11
	}
	for _, test := range []struct {
		name, host, path string
		edit             func(*http.Request)
		status           int
		want             string
	}{
		{"a body that fits", "body.example", "/", post(strings.NewReader("1234567890")), 200, "10 bytes"},
		{"a body that is announced too long", "body.example", "/", long, 413, ""},
		{"a body that turns out too long", "body.example", "/", post(strings.NewReader("12345678901")), 413, ""},
		{"a forbidden address", "closed.example", "/", nil, 403, ""},
		{"a header that lies about the address", "closed.example", "/", func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }, 403, ""},
		{"an allowed address", "open.example", "/", nil, 200, "0 bytes"},
		{"a header that does not come", "slow.example", "/header", nil, 504, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			edit := test.edit
			if edit == nil {
				edit = func(*http.Request) {}
			}
			if got := w.get(test.host, test.path, edit); got.status != test.status || got.body != test.want {
				t.Errorf("got %d %q, want %d %q", got.status, got.body, test.status, test.want)
			}
		})
	}
	t.Run("a body that is slow", func(t *testing.T) {
		var got result
		// On a busy machine even the header can exceed the route's timeout.
		eventually(t, "a header within the timeout", func() bool {
			got = w.get("slow.example", "/body")
			return got.status != http.StatusGatewayTimeout
		})
		if got.status != 200 || got.body != "done" {
			t.Errorf("got %d %q, want 200 %q", got.status, got.body, "done")
		}
	})
	got := w.get("tls.example", "/a?b=c", long)
	if want := fmt.Sprintf("https://tls.example:%d/a?b=c", w.options.HTTPSPort); got.status != 308 || got.header.Get("Location") != want {
		t.Errorf("redirected with %d to %q, want 308 to %q", got.status, got.header.Get("Location"), want)
	}
}

func TestForwardedHeaders(t *testing.T) {
	show := func(t *testing.T) Backend {
		return replica(t, "show", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "Connection", "Upgrade"} {
				fmt.Fprintf(w, "%s=%s;", name, strings.Join(r.Header[name], "|"))
			}
			fmt.Fprintf(w, "Host=%s", r.Host)
		}))
	}
	lie := func(r *http.Request) {
		r.Header.Set("X-Forwarded-For", "192.0.2.9, 198.51.100.7")
		r.Header.Set("X-Forwarded-Proto", "https")
		r.Header.Set("X-Forwarded-Host", "bank.example")
		r.Header.Set("Connection", "X-Forwarded-For")
	}
	t.Run("a client", func(t *testing.T) {
		w := start(t, nil)
		w.set(Config{Routes: []Route{plain("a.example", "/", show(t))}})
		want := "X-Forwarded-For=127.0.0.1;X-Forwarded-Proto=http;X-Forwarded-Host=a.example;Connection=;Upgrade=;Host=a.example"
		if got := w.get("a.example", "/", lie); got.body != want {
			t.Errorf("got  %s\nwant %s", got.body, want)
		}
	})
	t.Run("a trusted proxy", func(t *testing.T) {
		w := start(t, nil)
		route, closed := plain("a.example", "/", show(t)), plain("b.example", "/", show(t))
		route.Allow = []netip.Prefix{netip.MustParsePrefix("198.51.100.7/32")}
		closed.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.9/32")}
		w.set(Config{Routes: []Route{route, closed}, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
		trust := func(r *http.Request) {
			lie(r)
			r.Header.Del("Connection")
		}
		want := "X-Forwarded-For=192.0.2.9, 198.51.100.7, 127.0.0.1;X-Forwarded-Proto=https;X-Forwarded-Host=bank.example;Connection=;Upgrade=;Host=a.example"
		if got := w.get("a.example", "/", trust); got.body != want {
			t.Errorf("got  %d %s\nwant %s", got.status, got.body, want)
		}
		if got := w.get("b.example", "/", trust); got.status != 403 {
			t.Errorf("a forged client address was allowed: %d", got.status)
		}
	})
}

// Requests from a trusted proxy that terminates TLS must not be redirected in a loop. Other clients
// must not avoid the redirect by forging X-Forwarded-Proto.
func TestRedirectBehindProxy(t *testing.T) {
	for _, test := range []struct {
		trusted string
		protos  []string
		status  int
	}{
		{"127.0.0.0/8", []string{"https"}, 200},
		{"127.0.0.0/8", []string{"HTTPS"}, 200},
		{"127.0.0.0/8", []string{"wss"}, 200},
		{"127.0.0.0/8", []string{"https, http"}, 200}, // a second proxy behind the one that terminates TLS
		{"127.0.0.0/8", []string{"https", "http"}, 200},
		{"127.0.0.0/8", []string{"http"}, 308},
		{"127.0.0.0/8", nil, 308},
		{"192.0.2.0/24", []string{"https"}, 308},
		{"", []string{"https"}, 308},
	} {
		t.Run(fmt.Sprintf("%s %q", test.trusted, test.protos), func(t *testing.T) {
			w := start(t, nil)
			route := plain("a.example", "/", replica(t, "a", identify("a")))
			route.TLS = desired.TLSSecret
			config := Config{Routes: []Route{route}}
			if test.trusted != "" {
				config.TrustedProxies = []netip.Prefix{netip.MustParsePrefix(test.trusted)}
			}
			w.set(config)
			got := w.get("a.example", "/x", func(r *http.Request) { r.Header["X-Forwarded-Proto"] = test.protos })
			if got.status != test.status {
				t.Errorf("answered with %d to %q, want %d", got.status, got.header.Get("Location"), test.status)
			}
		})
	}
}

func TestAllowed(t *testing.T) {
	prefixes := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("fe80::/10")}
	for client, want := range map[string]bool{
		"192.0.2.1": true, "::ffff:192.0.2.1": true, "fe80::1%eth0": true, "192.0.3.1": false, "::1": false,
	} {
		if got := allowed(prefixes, netip.MustParseAddr(client)); got != want {
			t.Errorf("%s: %v, want %v", client, got, want)
		}
	}
	if allowed(prefixes, netip.Addr{}) {
		t.Error("a client without an address is let in")
	}
}
