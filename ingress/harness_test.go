package ingress

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/desired"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// waitTimeout is how long a test waits for an expected event.
const waitTimeout = 30 * time.Second

// testServer is a running Server with helpers for sending requests to it.
type testServer struct {
	t       testing.TB
	server  *Server
	http    string // host:port
	https   string
	log     *lockedBuffer
	roots   *x509.CertPool
	options Options
	end     func() // stops the server before the test ends
}

// lockedBuffer is a log buffer that is safe for concurrent use.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// start runs a Server on loopback until the test ends. Caddy is global to the process, so tests
// that call start must not run in parallel.
func start(t testing.TB, change func(*Options)) *testServer {
	t.Helper()
	w := &testServer{t: t, log: &lockedBuffer{}, roots: x509.NewCertPool()}
	w.options = Options{
		Name: "t" + strings.ToLower(rand.Text()), Host: "127.0.0.1",
		HTTPPort: rig.LoopbackPort(t), HTTPSPort: rig.LoopbackPort(t),
		Storage: newTempStorage(t),
		Log:     slog.New(slog.NewTextHandler(w.log, &slog.HandlerOptions{Level: slog.LevelInfo})),

		skipCleanup: true,
	}
	if change != nil {
		change(&w.options)
	}
	server, err := New(w.options)
	if err != nil {
		t.Fatal(err)
	}
	w.server = server
	w.http = fmt.Sprintf("127.0.0.1:%d", w.options.HTTPPort)
	w.https = fmt.Sprintf("127.0.0.1:%d", w.options.HTTPSPort)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- server.Run(ctx) }()
	w.end = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		w.end()
		if t.Failed() {
			t.Logf("log of the ingress:\n%s", w.log)
		}
	})
	return w
}

// tempStorage is a file storage that rejects writes after the test has ended. An order in progress
// continues briefly, and would otherwise write into a directory that is being removed.
type tempStorage struct {
	certmagic.Storage
	mu     sync.RWMutex // read-locked during each write
	closed bool
}

func newTempStorage(t testing.TB) *tempStorage {
	t.Helper()
	f := &tempStorage{Storage: &certmagic.FileStorage{Path: t.TempDir()}}
	t.Cleanup(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.closed = true
	})
	return f
}

// Lock implements certmagic.Storage.
func (f *tempStorage) Lock(ctx context.Context, name string) error {
	return f.write(func() error { return f.Storage.Lock(ctx, name) })
}

// Store implements certmagic.Storage.
func (f *tempStorage) Store(ctx context.Context, key string, value []byte) error {
	return f.write(func() error { return f.Storage.Store(ctx, key, value) })
}

func (f *tempStorage) write(do func() error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.closed {
		return fs.ErrClosed
	}
	return do()
}

// eventually waits until condition holds.
func eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(waitTimeout)
	for !condition() {
		select {
		case <-limit:
			t.Fatalf("timed out waiting for %s", what)
		case <-tick.C:
		}
	}
}

// set applies config and waits until its ports accept connections.
func (w *testServer) set(config Config) {
	w.t.Helper()
	if err := w.server.Set(context.Background(), config); err != nil {
		w.t.Fatal(err)
	}
	plan := NewPlan(config)
	var addresses []string
	if plan.HTTP {
		addresses = append(addresses, w.http)
	}
	if plan.HTTPS {
		addresses = append(addresses, w.https)
	}
	for _, port := range plan.Streams {
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", port))
	}
	for _, address := range addresses {
		eventually(w.t, "a listener at "+address, func() bool {
			c, err := net.Dial("tcp", address)
			if err != nil {
				return false
			}
			c.Close()
			return true
		})
	}
}

// replica starts an HTTP server with handler and returns it as a Backend.
func replica(t testing.TB, name string, handler http.Handler) Backend {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return Backend{Replica: name, Address: netip.MustParseAddrPort(server.Listener.Addr().String()), Ready: true}
}

// identify returns a handler that responds with name, the method and the request URI.
func identify(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Replica", name)
		fmt.Fprintf(w, "%s %s %s", name, r.Method, r.RequestURI)
	})
}

// dead returns a Backend that refuses connections.
func dead(t testing.TB, name string) Backend {
	return Backend{Replica: name, Address: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), rig.LoopbackPort(t)), Ready: true}
}

// plain returns a route without TLS.
func plain(domain, path string, backends ...Backend) Route {
	return Route{
		Target: Target{Deployment: "shop", Service: "web", Backends: backends},
		Domain: domain, Path: path, TLS: desired.TLSOff,
	}
}

// result is the response to a request.
type result struct {
	status int
	body   string
	header http.Header
	proto  string
}

// get sends a request to the HTTP port, after applying edit to it.
func (w *testServer) get(host, path string, edit ...func(*http.Request)) result {
	w.t.Helper()
	r, err := http.NewRequest(http.MethodGet, "http://"+w.http+path, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	r.Host = host
	for _, e := range edit {
		e(r)
	}
	return w.do(http.DefaultTransport, r)
}

// secure sends a request for host to the HTTPS port.
func (w *testServer) secure(transport http.RoundTripper, host, path string) result {
	w.t.Helper()
	r, err := http.NewRequest(http.MethodGet, "https://"+host+path, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	return w.do(transport, r)
}

func (w *testServer) do(transport http.RoundTripper, r *http.Request) result {
	w.t.Helper()
	response, err := transport.RoundTrip(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	return result{response.StatusCode, string(body), response.Header, response.Proto}
}

// client returns a transport that dials the HTTPS port for every host name.
func (w *testServer) client(protocols func(*http.Protocols)) *http.Transport {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", w.https)
		},
		TLSClientConfig: &tls.Config{RootCAs: w.roots},
		Protocols:       new(http.Protocols),
	}
	protocols(transport.Protocols)
	w.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// certificate returns a user-supplied certificate for the routes of name, and makes w's clients
// trust it. The certificate also covers the names in others.
func (w *testServer) certificate(name string, others ...string) Certificate {
	w.t.Helper()
	chain, key := selfSigned(w.t, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: append([]string{name}, others...),
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	})
	w.roots.AppendCertsFromPEM(chain)
	return Certificate{Secret: name, Domains: []string{name}, Chain: chain, Key: key}
}

// selfSigned returns a self-signed certificate and its key as PEM.
func selfSigned(t testing.TB, template *x509.Certificate) (chain, private []byte) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(1)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
}
