package ingress

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// unencryptedHTTP2 returns a transport that uses HTTP/2 without TLS.
func unencryptedHTTP2(t *testing.T) *http.Transport {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// post sends a POST request for a.example to the HTTP port.
func (w *testServer) post(transport http.RoundTripper, contentType string, body io.Reader) result {
	w.t.Helper()
	r, _ := http.NewRequest(http.MethodPost, "http://"+w.http+"/", body)
	r.Host = "a.example"
	r.Header.Set("Content-Type", contentType)
	return w.do(transport, r)
}

func TestOnlyGRPCUsesHTTP2(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, r.Proto)
	})))}})
	for contentType, want := range map[string]string{
		"application/grpc": "HTTP/2.0", "application/grpc+proto": "HTTP/2.0", "Application/GRPC; charset=utf-8": "HTTP/2.0",
		"application/grpc-web": "HTTP/1.1", "application/grpc-web+proto": "HTTP/1.1", "application/grpc-web-text": "HTTP/1.1", "application/json": "HTTP/1.1",
	} {
		if got := w.post(unencryptedHTTP2(t), contentType, strings.NewReader("x")); got.body != want {
			t.Errorf("%s: got %d %q, want %s", contentType, got.status, got.body, want)
		}
	}
}

// A gRPC client without TLS reaches gRPC services with and without TLS.
func TestGRPCWithoutTLS(t *testing.T) {
	w := start(t, nil)
	for scheme, security := range map[string]credentials.TransportCredentials{"http": insecure.NewCredentials(), "https": credentials.NewTLS(w.serviceTLS())} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.Creds(security))
		grpc_health_v1.RegisterHealthServer(server, health.NewServer())
		go server.Serve(listener)
		defer server.Stop()
		w.set(Config{Routes: []Route{plain("a.example", "/", Backend{
			Replica: scheme, Address: netip.MustParseAddrPort(listener.Addr().String()), HTTPS: scheme == "https", Ready: true,
		})}})
		conn, err := grpc.NewClient("passthrough:///"+w.http, grpc.WithAuthority("a.example"), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		client := grpc_health_v1.NewHealthClient(conn)
		for range 20 {
			for service, want := range map[string]codes.Code{"": codes.OK, "unknown": codes.NotFound} {
				if _, err := client.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: service}); status.Code(err) != want {
					t.Fatalf("%s: Check(%q) = %v, want %s", scheme, service, err, want)
				}
			}
		}
		stream, err := client.Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			t.Errorf("%s: Watch: %v", scheme, err)
		}
	}
}

// slowBody returns a body of count bytes, with a pause before each byte.
func slowBody(count int, pause time.Duration) io.Reader {
	reader, writer := io.Pipe()
	go func() {
		defer writer.Close()
		for range count {
			<-time.After(pause)
			writer.Write([]byte("x"))
		}
	}()
	return reader
}

func countBytes(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	fmt.Fprint(w, n)
}

func TestGRPCStreamMayPause(t *testing.T) {
	w := start(t, func(o *Options) { o.BodyIdleTimeout = 50 * time.Millisecond })
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", http.HandlerFunc(countBytes)))}})
	if got := w.post(unencryptedHTTP2(t), "application/grpc", slowBody(2, 300*time.Millisecond)); got.body != "2" {
		t.Errorf("got %d %q", got.status, got.body)
	}
}

func TestTimeoutExcludesUpload(t *testing.T) {
	w := start(t, nil)
	silent := tcp(t, "silent", func(c net.Conn) { io.Copy(io.Discard, c) })
	set := func(b Backend, timeout time.Duration) {
		route := plain("a.example", "/", b)
		route.Timeout = timeout
		w.set(Config{Routes: []Route{route}})
	}
	for name, transport := range map[string]*http.Transport{"HTTP/1.1": {DisableKeepAlives: true}, "HTTP/2": unencryptedHTTP2(t)} {
		set(replica(t, "a", http.HandlerFunc(countBytes)), 2*time.Second)
		if got := w.post(transport, "text/plain", slowBody(50, 50*time.Millisecond)); got.body != "50" {
			t.Errorf("%s: an upload that outlasts the timeout got %d %q", name, got.status, got.body)
		}
		set(silent, 100*time.Millisecond)
		if got := w.post(transport, "text/plain", strings.NewReader("x")); got.status != http.StatusGatewayTimeout {
			t.Errorf("%s: a request to a silent service got %d", name, got.status)
		}
	}
	failures := w.server.table.Load().hosts["a.example"].route.pool.backends[0].failures.Load
	before := failures()
	if status, _ := w.raw("POST / HTTP/1.1\r\nHost: a.example\r\nContent-Length: 9\r\n\r\nx"); status != http.StatusGatewayTimeout {
		t.Errorf("a stalled upload got %d", status)
	}
	if before != 2 || failures() != before {
		t.Errorf("the replica has %d failures before the stalled upload and %d after it, want 2", before, failures())
	}
}

// oneAnswer returns a service that answers the first request on each connection, and passes the
// connection to the function later when a second request has arrived.
func oneAnswer(t *testing.T, later func(net.Conn)) Backend {
	return tcp(t, "a", func(c net.Conn) {
		reader := bufio.NewReader(c)
		if _, err := readHTTP1(reader); err != nil {
			return
		}
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		if _, err := readHTTP1(reader); err == nil {
			later(c)
		}
	})
}

// The service acts as if each second request arrived just as it closed the idle connection. The
// shortest idle timeout that common servers accept is one second.
func TestPostAvoidsClosingConnection(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", oneAnswer(t, func(net.Conn) {}))}})
	for i := range 2 {
		<-time.After(time.Duration(i) * time.Second)
		if got := w.post(http.DefaultTransport, "text/plain", strings.NewReader("order")); got.status != http.StatusOK {
			t.Errorf("request %d got %d", i, got.status)
		}
	}
}

func TestPostIsNeverSentTwice(t *testing.T) {
	w := start(t, nil)
	var posts atomic.Int32
	crashing := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			posts.Add(1)
			conn, _, _ := http.NewResponseController(w).Hijack()
			conn.Close()
		}
	})
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", crashing), replica(t, "b", crashing))}})
	for _, rest := range []string{"\r\n", "Content-Length: 1\r\n\r\nx", "Idempotency-Key: 1\r\n\r\n", "X-Idempotency-Key: 1\r\n\r\n"} {
		w.get("a.example", "/") // leave an idle connection to each replica
		w.get("a.example", "/")
		status, _ := w.raw("POST / HTTP/1.1\r\nHost: a.example\r\n" + rest)
		if n := posts.Swap(0); n != 1 || status != http.StatusBadGateway {
			t.Errorf("%q: sent %d times, status %d", rest, n, status)
		}
	}
}

// A replica that lost its network leaves open connections that never answer.
func TestConnectionsOfGoneReplicaAreNotReused(t *testing.T) {
	w := start(t, nil)
	for name, changes := range map[string][]func(*Backend){
		"a successor has the same address": {func(b *Backend) { b.Replica = "successor" }},
		"the replica is ready again":       {func(b *Backend) { b.Ready = false }, func(b *Backend) { b.Ready = true }},
	} {
		b := oneAnswer(t, func(net.Conn) { t.Errorf("%s: the old connection was used", name) })
		w.set(Config{Routes: []Route{plain("a.example", "/", b)}})
		w.get("a.example", "/")
		eventually(t, "the connection to be idle", func() bool { return w.server.InFlight(b.Replica) == 0 })
		for _, change := range changes {
			change(&b)
			w.set(Config{Routes: []Route{plain("a.example", "/", b)}})
		}
		if got := w.post(http.DefaultTransport, "text/plain", strings.NewReader("x")); got.status != http.StatusOK {
			t.Errorf("%s: got %d", name, got.status)
		}
	}
}

func TestHTTPSBackend(t *testing.T) {
	w := start(t, nil)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s", r.TLS.ServerName, r.Host, body)
	}))
	defer server.Close()
	secure := Backend{Replica: "secure", Address: netip.MustParseAddrPort(server.Listener.Addr().String()), HTTPS: true, Ready: true}
	withoutTLS := replica(t, "plain", identify("plain"))
	withoutTLS.HTTPS = true
	w.set(Config{Routes: []Route{plain("*.example", "/", secure, withoutTLS), plain("wrong.example", "/", withoutTLS)}})
	// Each host name has its own connections. After a failed handshake, even a POST is retried.
	for _, host := range []string{"a.example", "b.example", "a.example", "b.example"} {
		got := w.get(host, "/", func(r *http.Request) { r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader("x")) })
		if want := host + " " + host + " x"; got.body != want {
			t.Errorf("got %d %q, want %q", got.status, got.body, want)
		}
	}
	if got := w.get("wrong.example", "/"); got.status != http.StatusBadGateway {
		t.Errorf("a service without TLS: got %d %q", got.status, got.body)
	}
}

// A service that starts its response early still receives the whole body.
func TestResponseDuringUpload(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") == "early" {
			http.NewResponseController(w).EnableFullDuplex()
			http.NewResponseController(w).Flush()
		}
		countBytes(w, r)
	})))}})
	if got := w.post(http.DefaultTransport, "early", slowBody(20, 10*time.Millisecond)); got.body != "20" {
		t.Errorf("the service received %s bytes, want 20", got.body)
	}
	// An ordinary upload leaves the client's connection open.
	for _, body := range []io.Reader{strings.NewReader("x"), slowBody(1, 0)} {
		r, _ := http.NewRequest(http.MethodPost, "http://"+w.http+"/", body)
		r.Host = "a.example"
		response, err := http.DefaultTransport.RoundTrip(r)
		if err != nil || response.Close {
			t.Fatalf("got %+v, %v", response, err)
		}
		response.Body.Close()
	}
}
