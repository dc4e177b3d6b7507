package ingress

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	testissuer "github.com/jaco-sh/jaco/tests/harness/rig/issuer"
)

// startOAuth2Proxy runs oauth2-proxy with the flags from docs/network/forward-auth.md. It returns the replica and a
// function that stops it.
func startOAuth2Proxy(t *testing.T, provider *testissuer.Mock) (Backend, func()) {
	program := rig.Tool(t, "oauth2-proxy")
	root := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(root, provider.Root, 0o600); err != nil {
		t.Fatal(err)
	}
	b, log := dead(t, "oauth2-proxy"), &lockedBuffer{}
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, "--http-address="+b.Address.String(),
		"--reverse-proxy", "--upstream=static://202", "--set-xauthrequest", "--skip-provider-button",
		"--provider=oidc", "--oidc-issuer-url="+provider.Issuer(), "--provider-ca-file="+root, "--email-domain=*",
		"--client-id="+provider.ClientID, "--client-secret="+provider.ClientSecret, "--cookie-secret="+strings.Repeat("x", 32))
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() { cancel(); _ = cmd.Wait() }) // the error reports the signal
	t.Cleanup(func() {
		if stop(); t.Failed() {
			t.Logf("log of oauth2-proxy:\n%s", log)
		}
	})
	eventually(t, "oauth2-proxy to listen", func() bool {
		conn, err := net.Dial("tcp", b.Address.String())
		return err == nil && conn.Close() == nil
	})
	return b, stop
}

// siteOrIssuer sends requests for host names to the ingress, and requests for 127.0.0.1 to the issuer.
type siteOrIssuer struct{ site, issuer http.RoundTripper }

func (s siteOrIssuer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Hostname() == "127.0.0.1" {
		return s.issuer.RoundTrip(r)
	}
	return s.site.RoundTrip(r)
}

func TestForwardAuthWithOAuth2Proxy(t *testing.T) {
	provider := testissuer.StartMock(t, nil)
	proxy, stop := startOAuth2Proxy(t, provider)
	w := start(t, nil)
	web := replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.RequestURI, " ", r.Header["X-Auth-Request-Email"])
	}))
	protected := func(path, authPath string) Route {
		r := encrypted("admin.example", web)
		r.Path, r.AuthBackends = path, []Backend{proxy}
		r.Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "oauth2-proxy", Path: authPath, Headers: []string{"X-Auth-Request-Email"}}}
		return r
	}
	callback := encrypted("admin.example", proxy)
	callback.Path, callback.Service = "/oauth2", "oauth2-proxy"
	w.set(Config{
		Routes:       []Route{protected("/", "/"), protected("/api", "/oauth2/auth"), protected("/root", "/oauth2/auth?allowed_groups=root"), callback},
		Certificates: []Certificate{w.certificate("admin.example")},
	})
	browser := &http.Client{
		Jar:       rig.Must[*cookiejar.Jar](t)(cookiejar.New(nil)),
		Transport: siteOrIssuer{w.client(func(p *http.Protocols) { p.SetHTTP2(true) }), provider.Transport},
	}
	expect := func(target string, status int, body string) {
		t.Helper()
		r := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://admin.example"+target, nil))
		r.Header.Set("X-Auth-Request-Email", "forged@example.com")
		r.Header.Set("X-Forwarded-Uri", "/forged")
		response := rig.Must[*http.Response](t)(browser.Do(r))
		defer response.Body.Close()
		if got := string(rig.Must[[]byte](t)(io.ReadAll(response.Body))); response.StatusCode != status || body != "" && got != body {
			t.Errorf("%s: got %d %q, want %d %q", target, response.StatusCode, got, status, body)
		}
	}
	expect("/api", 401, "")
	expect("/report?year=2026", 200, "/report?year=2026 [jane.doe@example.com]") // after the redirects of a login
	expect("/api", 200, "/api [jane.doe@example.com]")
	expect("/root?allowed_groups=engineering", 403, "")
	stop()
	expect("/report", 502, "")
}
