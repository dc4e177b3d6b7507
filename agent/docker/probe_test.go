package docker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// serveProbes responds as the request's path asks.
func serveProbes(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/host":
		if r.Host != "shop.test" || r.Header.Get("X-Forwarded-Proto") != "https" {
			w.WriteHeader(http.StatusBadRequest)
		}
	case "/sick":
		w.WriteHeader(http.StatusEarlyHints)
		http.Error(w, "private", http.StatusServiceUnavailable)
	case "/missing":
		http.NotFound(w, r)
	case "/redirect":
		http.Redirect(w, r, "/sick", http.StatusFound)
	case "/endless":
		for r.Context().Err() == nil {
			fmt.Fprint(w, strings.Repeat("x", 1000))
		}
	case "/headers":
		w.Header().Set("Private", strings.Repeat("x", maxProbeResponse))
	case "/hang-in-body":
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case "/hang":
		<-r.Context().Done()
	case "/garbage":
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(conn, "private text\r\n\r\n")
		_ = conn.Close()
	}
}

func TestProbe(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		server := start(http.HandlerFunc(serveProbes))
		at := netip.MustParseAddrPort(server.Listener.Addr().String())
		probe := func(path string) string {
			check := &desired.NodeCheck{Path: path, Port: at.Port(), Host: "shop.test", BehindTLS: true, HTTPS: server.TLS != nil, Timeout: time.Hour}
			if strings.HasPrefix(path, "/hang") {
				check.Timeout = 100 * time.Millisecond
			}
			if err := new(Engine).Probe(t.Context(), engine.ProbeTarget{Address: at.Addr()}, check); err != nil {
				return err.Error()
			}
			return ""
		}
		for path, want := range map[string]string{
			"":              "",
			"/host":         "",
			"/redirect":     "",
			"/endless":      "",
			"/sick?token=1": "GET /sick: 503 Service Unavailable",
			"/missing":      "GET /missing: 404 Not Found for the host shop.test",
			"/headers":      "GET /headers: no valid HTTP response",
			"/garbage":      "GET /garbage: no valid HTTP response",
			"/hang":         "GET /hang: no answer within 100ms",
			"/hang-in-body": "GET /hang-in-body: no answer within 100ms",
		} {
			if got := probe(path); got != want {
				t.Errorf("%s%s: got %q, want %q", server.URL, path, got, want)
			}
		}
		server.Close()
		if got := probe(""); !strings.HasPrefix(got, fmt.Sprintf("TCP port %d: connection refused", at.Port())) {
			t.Errorf("a closed port gives %q", got)
		}
	}
}

// TestProbeWithoutAddress uses the test process in place of a container.
func TestProbeWithoutAddress(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(serveProbes))
	defer server.Close()
	check := &desired.NodeCheck{Path: "/", Port: netip.MustParseAddrPort(server.Listener.Addr().String()).Port(), Timeout: time.Hour}
	if err := new(Engine).Probe(t.Context(), engine.ProbeTarget{}, check); !errors.Is(err, engine.ErrNotProbed) {
		t.Errorf("without a process, got %v; the check must not reach the node's own loopback interface", err)
	}
	switch err := new(Engine).Probe(t.Context(), engine.ProbeTarget{PID: os.Getpid()}, check); {
	case errors.Is(err, os.ErrPermission):
		t.Skip("on purpose: entering a network namespace needs root")
	case err != nil:
		t.Error(err)
	}
}

func TestProbeFollowsRedirects(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a redirect has led the check to another port")
	}))
	defer elsewhere.Close()
	const (
		loop      = "redirects in a loop"
		httpsLoop = "redirects to HTTPS in a loop; make the application trust the header X-Forwarded-Proto"
		sick      = "503 Service Unavailable after a redirect"
	)
	redirects := map[string]struct{ location, want string }{
		"/to-ok":         {"/ok", ""},
		"/to-missing":    {"/missing", ""},
		"/to-garbage":    {"/garbage", ""},
		"/to-sick":       {"sick", sick},
		"/two-steps":     {"http://SHOP.test/to-sick", sick},
		"/default-port":  {"https://shop.test:443/sick", sick},
		"/other-host":    {"https://login.test/sick", ""},
		"/other-port":    {"https://shop.test:8443/sick", ""},
		"/other-address": {elsewhere.URL + "/sick", ""},
		"/other-service": {"/foreign/self", ""},
		"/invalid":       {"https://[", ""},
		"/foreign/self":  {"/foreign/self", loop},
		"/https":         {"https://shop.test/https", httpsLoop},
		"/ping":          {"/pong", loop},
		"/pong":          {"/ping", loop},
		"/needs-cookie":  {"/needs-cookie", ""},
		"/login":         {"", loop},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		redirect, isRedirect := redirects[r.URL.Path]
		switch _, err := r.Cookie("seen"); {
		case !isRedirect, r.URL.Path == "/needs-cookie" && err == nil:
			serveProbes(w, r)
			return
		case r.URL.Path == "/login":
			redirect.location = "?" + r.URL.RawQuery + "x"
		}
		http.SetCookie(w, &http.Cookie{Name: "seen", Value: "1", Secure: true})
		w.Header().Set("Location", redirect.location)
		w.WriteHeader(http.StatusFound)
	}))
	defer server.Close()
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	serves := func(_, path string) bool { return !strings.HasPrefix(path, "/foreign") }
	target := engine.ProbeTarget{Address: at.Addr(), Serves: serves}
	for path, redirect := range redirects {
		check := &desired.NodeCheck{Path: path, Port: at.Port(), Host: "shop.test", BehindTLS: true, Timeout: time.Hour}
		var want error
		if redirect.want != "" {
			want = engine.ResponseError("GET " + path + ": " + redirect.want)
		}
		if got := new(Engine).Probe(t.Context(), target, check); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
	withoutTLS := &desired.NodeCheck{Path: "/https", Port: at.Port(), Host: "shop.test", Timeout: time.Hour}
	if err := new(Engine).Probe(t.Context(), target, withoutTLS); err != nil {
		t.Errorf("the check has followed a redirect to HTTPS, which the route does not serve: %v", err)
	}
}

func TestProbeFailsOnAHangAfterARedirect(t *testing.T) {
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/home" {
			http.Redirect(w, r, "/login", http.StatusFound)
			return
		}
		expire()
		<-r.Context().Done()
	}))
	defer server.Close()
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	target := engine.ProbeTarget{Address: at.Addr(), Serves: func(_, _ string) bool { return true }}
	err := new(Engine).Probe(ctx, target, &desired.NodeCheck{Path: "/home", Port: at.Port(), Timeout: time.Hour})
	if want := "GET /home: no answer within 1h0m0s after a redirect"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestProbeFallsBackToWildcardHost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(serveProbes))
	defer server.Close()
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	for wildcard, passes := range map[string]bool{"shop.test": true, "other.test": false} {
		check := &desired.NodeCheck{
			Path: "/host", Port: at.Port(), Host: "refused.test", WildcardHost: wildcard, BehindTLS: true, Timeout: time.Hour,
		}
		if err := new(Engine).Probe(t.Context(), engine.ProbeTarget{Address: at.Addr()}, check); (err == nil) != passes {
			t.Errorf("with the wildcard host %s: got %v", wildcard, err)
		}
	}
}
