package docker

import (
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
			if err := new(Engine).Probe(t.Context(), 0, at.Addr(), check); err != nil {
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
	if err := new(Engine).Probe(t.Context(), 0, netip.Addr{}, check); !errors.Is(err, engine.ErrNotProbed) {
		t.Errorf("without a process, got %v; the check must not reach the node's own loopback interface", err)
	}
	switch err := new(Engine).Probe(t.Context(), os.Getpid(), netip.Addr{}, check); {
	case errors.Is(err, os.ErrPermission):
		t.Skip("on purpose: entering a network namespace needs root")
	case err != nil:
		t.Error(err)
	}
}
