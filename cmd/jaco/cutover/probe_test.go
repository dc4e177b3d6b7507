package cutover

import (
	"context"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDifference(t *testing.T) {
	page, port := Target{Scheme: HTTPS, Host: "shop.test", Path: "/"}, Target{Scheme: TCP, Port: "8080"}
	status := func(code int) Answer { return Answer{Open: true, Status: code} }
	redirect := func(code int, host string) Answer { return Answer{Open: true, Status: code, RedirectHost: host} }
	for name, test := range map[string]struct {
		target        Target
		before, after Answer
		want          string
	}{
		"same":                 {page, status(200), status(200), ""},
		"no replica":           {page, status(200), status(503), "200 OK before, 503 Service Unavailable now"},
		"no route":             {page, status(200), status(404), "404 Not Found now"},
		"lost login":           {page, status(401), status(200), "401 Unauthorized before, 200 OK now"},
		"no listener":          {page, status(200), Answer{}, "no answer now"},
		"broken before":        {page, status(502), Answer{}, ""},
		"not served before":    {page, status(404), Answer{}, ""},
		"served only now":      {page, status(404), status(200), ""},
		"API without an index": {page, status(404), status(503), "503"},
		"other redirect code":  {page, redirect(301, "login.test"), redirect(308, "login.test"), ""},
		"lost redirect":        {page, redirect(302, "login.test"), status(200), "a redirect to login.test before"},
		"lost certificate":     {page, Answer{Open: true, Status: 200, Trusted: true}, status(200), "untrusted"},
		"closed port":          {port, Answer{Open: true}, Answer{}, "an open port before, no answer now"},
		"closed API":           {port, status(404), Answer{}, "no answer now"},
		"slow reply before":    {port, Answer{Open: true}, status(200), ""},
	} {
		got := difference(test.target, test.before, test.after)
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestProbePort(t *testing.T) {
	for name, test := range map[string]struct {
		serve func(net.Conn)
		want  Answer
	}{
		"SSH":                       {func(c net.Conn) { _, _ = io.WriteString(c, "SSH-2.0\r\n") }, Answer{Open: true}},
		"PostgreSQL":                {func(c net.Conn) { _, _ = c.Read(make([]byte, 100)) }, Answer{Open: true}},
		"silent":                    {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, Answer{Open: true}},
		"Docker's proxy, no server": {func(net.Conn) {}, Answer{}},
		"HTTP": {func(c net.Conn) {
			_, _ = c.Read(make([]byte, 100))
			_, _ = io.WriteString(c, "HTTP/1.0 503 Unavailable\r\n\r\n")
		}, Answer{Open: true, Status: http.StatusServiceUnavailable}},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				test.serve(server)
			}()
			prober := &Prober{Dial: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
			if got := prober.probePort(t.Context(), Target{Scheme: TCP, Port: "1"}); got != test.want {
				t.Errorf("%s: got %+v, want %+v", name, got, test.want)
			}
		})
	}
}

func TestProbePage(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.TLS == nil:
			http.Redirect(w, r, "https://"+r.Host+r.URL.Path, http.StatusPermanentRedirect)
		case r.URL.Path == "/admin":
			http.Redirect(w, r, "https://login.invalid/", http.StatusFound)
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	prober := &Prober{Address: "127.0.0.1", Roots: x509.NewCertPool(), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if server := map[string]*httptest.Server{"127.0.0.1:80": plain, "127.0.0.1:443": secure}[address]; server != nil {
			address = server.Listener.Addr().String()
		} else if !strings.HasPrefix(address, "127.0.0.1:") {
			t.Errorf("the probe connects to %s, which is not the node", address)
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	prober.Roots.AddCert(secure.Certificate()) // it is valid for example.com
	want := Answers{
		{Scheme: HTTP, Host: "example.com", Path: "/"}:       {Open: true, Status: 200, Trusted: true},
		{Scheme: HTTPS, Host: "other.test", Path: "/"}:       {Open: true, Status: 200},
		{Scheme: HTTPS, Host: "example.com", Path: "/admin"}: {Open: true, Status: 302, RedirectHost: "login.invalid", Trusted: true},
	}
	for target, got := range prober.Probe(t.Context(), want.Targets()) {
		if got != want[target] {
			t.Errorf("%s: got %+v, want %+v", target, got, want[target])
		}
	}
}

func TestReadTargets(t *testing.T) {
	const text = "https://shop.test/a%20b\ntcp://:5432\ntcp://[::1]:53"
	targets, err := ReadTargets(strings.NewReader("\n" + text))
	var lines []string
	for _, target := range targets {
		lines = append(lines, target.String())
	}
	if got := strings.Join(lines, "\n"); err != nil || got != text {
		t.Errorf("got %q, %v", got, err)
	}
	for _, invalid := range []string{"shop.test", "tcp://host", "https://shop.test:8443/", "ftp://shop.test/", "%"} {
		if _, err := ReadTargets(strings.NewReader(invalid)); err == nil {
			t.Errorf("%q was accepted", invalid)
		}
	}
}

func TestAwaitContinuesWhileThereIsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, stuck = stallTimeout - 5*time.Second, 2
		began := time.Now()
		problems := Await(t.Context(), func() []string { return make([]string, max(5-int(time.Since(began)/interval), stuck)) })
		if took, want := time.Since(began), 3*interval+stallTimeout; len(problems) != stuck || took != want {
			t.Errorf("got %d problems after %s, want %d after %s", len(problems), took, stuck, want)
		}
	})
}
