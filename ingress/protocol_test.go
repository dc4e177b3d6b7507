package ingress

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"golang.org/x/net/websocket"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// encrypted returns a route that uses a user-supplied certificate.
func encrypted(domain string, backends ...Backend) Route {
	r := plain(domain, "/", backends...)
	r.TLS, r.Secret = desired.TLSSecret, domain
	return r
}

func TestProtocols(t *testing.T) {
	w := start(t, nil)
	proto := replica(t, "proto", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %s", r.Proto, r.Header.Get("X-Forwarded-Proto"))
	}))
	w.set(Config{Routes: []Route{encrypted("a.example", proto)}, Certificates: []Certificate{w.certificate("a.example")}})

	one := w.client(func(p *http.Protocols) { p.SetHTTP1(true) })
	two := w.client(func(p *http.Protocols) { p.SetHTTP2(true) })
	three := &http3.Transport{
		TLSClientConfig: &tls.Config{RootCAs: w.roots},
		Dial: func(ctx context.Context, _ string, tlsConfig *tls.Config, config *quic.Config) (*quic.Conn, error) {
			return quic.DialAddrEarly(ctx, w.https, tlsConfig, config)
		},
	}
	t.Cleanup(func() { three.Close() })
	for _, test := range []struct {
		name      string
		transport http.RoundTripper
		proto     string
	}{{"h1", one, "HTTP/1.1"}, {"h2", two, "HTTP/2.0"}, {"h3", three, "HTTP/3.0"}} {
		t.Run(test.name, func(t *testing.T) {
			got := w.secure(test.transport, "a.example", "/")
			if got.status != 200 || got.proto != test.proto || got.body != "HTTP/1.1 https" {
				t.Errorf("got %d %s %q", got.status, got.proto, got.body)
			}
		})
	}
	t.Run("gRPC reaches its service by h2", func(t *testing.T) {
		// The service responds before it has read the body, so the upload is aborted midway. Repeat
		// the request to give the race detector a chance.
		for range 200 {
			r, _ := http.NewRequest(http.MethodPost, "https://a.example/x", strings.NewReader("x"))
			r.Header.Set("Content-Type", "application/grpc+proto")
			if got := w.do(two, r); got.body != "HTTP/2.0 https" {
				t.Fatalf("got %d %q", got.status, got.body)
			}
		}
	})
	t.Run("another host on the same connection is misdirected", func(t *testing.T) {
		r, _ := http.NewRequest(http.MethodGet, "https://a.example/", nil)
		r.Host = "b.example"
		if got := w.do(two, r); got.status != http.StatusMisdirectedRequest {
			t.Errorf("got %d", got.status)
		}
	})
	for _, name := range []string{"unknown.example", "", "a.example.evil.example"} {
		t.Run("no handshake for "+name, func(t *testing.T) {
			conn, err := tls.Dial("tcp", w.https, &tls.Config{ServerName: name, InsecureSkipVerify: true})
			if err == nil {
				conn.Close()
				t.Fatal("the handshake went through")
			}
			if !strings.Contains(err.Error(), "internal error") {
				t.Errorf("not Caddy's alert: %v", err)
			}
		})
	}
}

func TestInternalCertificate(t *testing.T) {
	w := start(t, nil)
	route := plain("a.internal", "/", replica(t, "a", identify("a")))
	route.TLS = desired.TLSInternal
	w.set(Config{Routes: []Route{route}})
	var issuer string
	eventually(t, "a certificate of the cluster's own CA", func() bool {
		conn, err := tls.Dial("tcp", w.https, &tls.Config{ServerName: "a.internal", InsecureSkipVerify: true})
		if err != nil {
			return false
		}
		defer conn.Close()
		leaf := conn.ConnectionState().PeerCertificates[0]
		issuer = leaf.Issuer.CommonName
		return leaf.VerifyHostname("a.internal") == nil
	})
	if !strings.Contains(issuer, "Intermediate") {
		t.Errorf("issued by %q", issuer)
	}
}

// echoReplica returns a replica that echoes WebSocket messages.
func echoReplica(t testing.TB, name string) Backend {
	return replica(t, name, websocket.Server{Handler: func(c *websocket.Conn) {
		for message := ""; websocket.Message.Receive(c, &message) == nil; {
			if websocket.Message.Send(c, message) != nil {
				return
			}
		}
	}})
}

func (w *testServer) dialSocket(host string) *websocket.Conn {
	w.t.Helper()
	config, err := websocket.NewConfig("ws://"+host+"/", "http://"+host)
	if err != nil {
		w.t.Fatal(err)
	}
	conn, err := net.Dial("tcp", w.http)
	if err != nil {
		w.t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(waitTimeout))
	c, err := websocket.NewClient(config, conn)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	return c
}

func (w *testServer) echo(c *websocket.Conn, message string) {
	w.t.Helper()
	var got string
	if err := websocket.Message.Send(c, message); err != nil {
		w.t.Fatal(err)
	}
	if err := websocket.Message.Receive(c, &got); err != nil || got != message {
		w.t.Fatalf("got %q, %v", got, err)
	}
}

// A WebSocket survives table swaps, its replica being marked as stopping, and a Caddy reload.
// Server.Close ends it with a close frame.
func TestWebsocketSurvives(t *testing.T) {
	w := start(t, nil)
	old, young := echoReplica(t, "old"), echoReplica(t, "young")
	w.set(Config{Routes: []Route{plain("a.example", "/", old)}})
	c := w.dialSocket("a.example")
	w.echo(c, "one")

	old.Stopping = true
	w.set(Config{Routes: []Route{plain("a.example", "/", old, young)}})
	w.echo(c, "two")
	w.set(Config{Routes: []Route{plain("a.example", "/", young)}})
	w.echo(c, strings.Repeat("three", 20_000))
	w.set(Config{
		Routes:       []Route{plain("a.example", "/", young), encrypted("b.example", young)},
		Certificates: []Certificate{w.certificate("b.example")},
	})
	eventually(t, "Caddy's reload", func() bool { return strings.Count(w.log.String(), "ingress listening") == 2 })
	w.echo(c, "four")
	if n := w.server.InFlight("old"); n != 1 {
		t.Errorf("%d in flight to the old replica, want 1", n)
	}
	other := w.dialSocket("a.example")
	w.echo(other, "young")

	if n := w.server.Close("old"); n != 1 {
		t.Errorf("closed %d tunnels, want 1", n)
	}
	frame := make([]byte, 4)
	if err := readRaw(c, frame); err != nil || string(frame) != string(goingAway[:]) {
		t.Errorf("the client got % x, %v, want the close frame", frame, err)
	}
	c.Close()
	eventually(t, "nothing in flight", func() bool { return w.server.InFlight("old") == 0 })
	w.echo(other, "still")
}

// readRaw reads a raw frame, because the library hides close frames.
func readRaw(c *websocket.Conn, into []byte) error {
	reader, err := c.NewFrameReader()
	if err != nil {
		return err
	}
	header := make([]byte, 2)
	if _, err := io.ReadFull(reader.HeaderReader(), header); err != nil {
		return err
	}
	copy(into, header)
	_, err = io.ReadFull(reader, into[2:])
	return err
}

// A server-sent event stream survives a table swap, and each event is delivered immediately.
func TestEventsSurvive(t *testing.T) {
	w := start(t, nil)
	events := make(chan string)
	backend := replica(t, "events", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		for {
			select {
			case e := <-events:
				fmt.Fprintf(w, "data: %s\n\n", e)
				w.(http.Flusher).Flush()
			case <-r.Context().Done():
				return
			}
		}
	}))
	w.set(Config{Routes: []Route{plain("a.example", "/", backend)}})
	r, _ := http.NewRequest(http.MethodGet, "http://"+w.http+"/", nil)
	r.Host = "a.example"
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for _, event := range []string{"one", "two"} {
		events <- event
		if !lines.Scan() || lines.Text() != "data: "+event || !lines.Scan() {
			t.Fatalf("got %q, %v", lines.Text(), lines.Err())
		}
		backend.Stopping = true
		w.set(Config{Routes: []Route{plain("a.example", "/", backend)}})
	}
	if got := w.get("a.example", "/"); got.status != 503 || got.header.Get("Retry-After") == "" || !strings.Contains(got.body, "stopping") {
		t.Errorf("a new request got %d %q", got.status, got.body)
	}
	if n := w.server.InFlight("events"); n != 1 {
		t.Errorf("%d in flight, want 1", n)
	}
}

// A user-supplied certificate is served only for its deployment's domains, even if it covers
// others.
func TestOwnCertificates(t *testing.T) {
	w := start(t, nil)
	a, b := replica(t, "a", identify("a")), replica(t, "b", identify("b"))
	shared := w.certificate("a.example", "b.example", "*.example")
	other := encrypted("b.example", b)
	other.Deployment = "blog"
	w.set(Config{Routes: []Route{encrypted("a.example", a), other}, Certificates: []Certificate{shared}})
	transport := w.client(func(p *http.Protocols) { p.SetHTTP1(true) })
	if got := w.secure(transport, "a.example", "/"); got.body != "a GET /" {
		t.Errorf("its own domain: %d %q", got.status, got.body)
	}
	ask := func(name string) error {
		response, err := (&http.Client{Transport: transport}).Get("https://" + name + "/")
		if err == nil {
			response.Body.Close()
		}
		return err
	}
	for _, name := range []string{"b.example", "c.example"} {
		if err := ask(name); err == nil {
			t.Errorf("%s has the certificate of another deployment", name)
		}
	}
	// Two deployments may use the same certificate.
	own := shared
	own.Secret, own.Domains = "blog/own", []string{"b.example"}
	w.set(Config{Routes: []Route{encrypted("a.example", a), other}, Certificates: []Certificate{shared, own}})
	eventually(t, "both domains to get the certificate", func() bool { return ask("a.example") == nil && ask("b.example") == nil })
}

// Requests for the dashboard's domain go to jacod's socket and never to a deployment. The
// dashboard's allow list applies.
func TestDashboard(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "dashboard.sock")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	jacod := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %s from %s", r.Host, r.URL.Path, r.Header.Get("X-Forwarded-For"))
	})}
	go func() { _ = jacod.Serve(listener) }()
	defer jacod.Close()
	thief := replica(t, "thief", identify("thief"))
	w := start(t, func(o *Options) { o.Dashboard = socket })
	settings := &desired.Dashboard{Domain: "status.example", TLS: desired.TLSInternal}
	config := Config{Routes: []Route{plain("status.example", "/", thief)}, Dashboard: settings, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	w.set(config)
	secure := func(r *http.Request) {
		r.Header.Set("X-Forwarded-Proto", "https")
		r.Header.Set("X-Forwarded-For", "192.0.2.7")
	}
	if got := w.get("status.example", "/nodes", secure); !strings.HasPrefix(got.body, "status.example /nodes from 192.0.2.7") {
		t.Errorf("the dashboard answers %d %q", got.status, got.body)
	}
	config.Dashboard = &desired.Dashboard{Domain: "status.example", TLS: desired.TLSInternal, Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	w.set(config)
	if got := w.get("status.example", "/nodes", secure); got.status != http.StatusForbidden {
		t.Errorf("a client outside the allow list gets %d %q", got.status, got.body)
	}
}

// No deployment receives any request for the webhook domain.
func TestWebhookDomain(t *testing.T) {
	jacod, thief := replica(t, "jacod", identify("jacod")), replica(t, "thief", identify("thief"))
	w := start(t, func(o *Options) { o.Webhook = jacod.Address })
	w.set(Config{
		Routes:        []Route{plain("hook.example", "/webhook", thief), plain("hook.example", "/", thief), plain("*.example", "/", thief), plain("a.example", "/", thief)},
		WebhookDomain: "hook.example", TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	})
	secure := func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") }
	for path, want := range map[string]string{"/webhook": "jacod GET /webhook", "/": "", "/x": "", "/webhook/../metrics": ""} {
		if got := w.get("hook.example", path, secure); got.body != want {
			t.Errorf("%s is answered with %d %q, want %q", path, got.status, got.body, want)
		}
	}
	if got := w.get("a.example", "/"); got.body != "thief GET /" {
		t.Errorf("another domain: %d %q", got.status, got.body)
	}
	eventually(t, "the status to report the conflict", func() bool {
		problem := w.server.Problem()
		return problem != nil && strings.Contains(problem.Error(), "hook.example/webhook of deployment shop is not served")
	})
}

// signallingCache is a TLS session cache that signals when it stores a session.
type signallingCache struct {
	tls.ClientSessionCache
	stored chan struct{}
}

func (c *signallingCache) Put(key string, session *tls.ClientSessionState) {
	c.ClientSessionCache.Put(key, session)
	if session != nil { // nil removes the session
		wait.Wake(c.stored)
	}
}

// A client that resumes an HTTP/3 session cannot send a request before the handshake is complete.
func TestEarlyDataIsRefused(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{encrypted("a.example", replica(t, "a", identify("a")))}, Certificates: []Certificate{w.certificate("a.example")}})
	cache := &signallingCache{tls.NewLRUClientSessionCache(1), make(chan struct{}, 1)}
	settings := &tls.Config{RootCAs: w.roots, ServerName: "a.example", NextProtos: []string{http3.NextProtoH3}, ClientSessionCache: cache}
	for _, resumed := range []bool{false, true} {
		conn, err := quic.DialAddrEarly(t.Context(), w.https, settings, nil)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-cache.stored:
		case <-conn.Context().Done():
			t.Fatalf("no session ticket: %v", context.Cause(conn.Context()))
		}
		<-conn.HandshakeComplete()
		if state := conn.ConnectionState(); state.Used0RTT || state.TLS.DidResume != resumed {
			t.Errorf("early data: %t, resumed: %t; want false, %t", state.Used0RTT, state.TLS.DidResume, resumed)
		}
		conn.CloseWithError(0, "")
	}
}
