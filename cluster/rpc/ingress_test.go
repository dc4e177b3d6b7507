package rpc

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// proxiedNode is a node behind a reverse proxy that forwards gRPC like the ingress. The suite
// "dashboard" tests the real ingress.
type proxiedNode struct {
	*fakeServer
	token   Token
	direct  string // the URL of the node's socket
	proxy   *httptest.Server
	failure atomic.Int32 // an HTTP status with which the proxy answers, or 0
}

func newProxiedNode(t *testing.T) *proxiedNode {
	t.Helper()
	c, s := oneNode(t)
	listener := rig.Must[net.Listener](t)(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	p := &proxiedNode{fakeServer: s, direct: "http://" + listener.Addr().String()}
	s.node.revoked = make(chan struct{})
	_, p.token = readerOf(t, c, s, noon.AddDate(100, 0, 0))
	server := NewServer(nil, nil)
	server.Attach(s.member, s.member, s.member, nil)
	ended := make(chan error, 1)
	go func() {
		ended <- server.ServeIngress(t.Context(), listener, s.node, func(ctx context.Context, pages net.Listener) error {
			web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "a page") })}
			context.AfterFunc(ctx, func() { web.Close() })
			_ = web.Serve(pages)
			return nil
		})
	}()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	forward := httputil.NewSingleHostReverseProxy(rig.Must[*url.URL](t)(url.Parse(p.direct)))
	forward.Transport = transport
	p.proxy = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := p.failure.Load(); code != 0 {
			w.WriteHeader(int(code))
			return
		}
		forward.ServeHTTP(w, r)
	}))
	p.proxy.EnableHTTP2 = true
	p.proxy.StartTLS()
	t.Cleanup(p.proxy.Close)
	roots := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.proxy.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := systemRoots(); err != nil { // crypto/x509 reads the variable only once
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", roots)
	return p
}

func (p *proxiedNode) dial(t *testing.T, token Token) *Client {
	t.Helper()
	client := rig.Must[*Client](t)(DialServer(p.proxy.URL, token, time.Now))
	t.Cleanup(func() { client.Close() })
	return client
}

// TestIngressServesOnlyReads calls every method of the Control service, so a new method must be
// classified here.
func TestIngressServesOnlyReads(t *testing.T) {
	p := newProxiedNode(t)
	wrong := p.token
	wrong.Secret[0] ^= 1
	call := func(client *Client, method string) codes.Code {
		conn, _ := client.closer.(*grpc.ClientConn)
		return grpcstatus.Code(conn.Invoke(t.Context(), "/jaco.v1.Control/"+method, &emptypb.Empty{}, &emptypb.Empty{}))
	}
	reads := []string{"Status", "Refresh", "Commits", "Audit", "Trace", "Export", "Logs", "Usage", "Recipient", "Plan", "Receipt", "Position"}
	reader, stranger := p.dial(t, p.token), p.dial(t, wrong)
	methods := jacov1.File_jaco_v1_rpc_proto.Services().ByName("Control").Methods()
	for i := range methods.Len() {
		method := string(methods.Get(i).Name())
		if code := call(stranger, method); code != codes.Unauthenticated {
			t.Errorf("%s with a wrong token: %s", method, code)
		}
		if !slices.Contains(reads, method) {
			if code := call(reader, method); code != codes.Unimplemented {
				t.Errorf("%s with a read token: %s", method, code)
			}
		}
	}
	if st, err := reader.Status(t.Context()); err != nil || st.Cluster.Name != "test" {
		t.Errorf("status: %+v, %v", st, err)
	}
	if plan, err := reader.Plan(t.Context(), []PlanFile{{Path: "large", Data: make([]byte, 1<<20)}}); err != nil || len(plan) < 1<<20 {
		t.Errorf("plan: %d bytes, %v", len(plan), err)
	}
	response := rig.Must[*http.Response](t)(http.DefaultClient.Do(rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, p.direct, nil))))
	defer response.Body.Close()
	if page, err := io.ReadAll(response.Body); err != nil || string(page) != "a page" {
		t.Errorf("HTTP/1.1 response %q, %v", page, err)
	}
}

func TestIngressErrors(t *testing.T) {
	p := newProxiedNode(t)
	client := p.dial(t, p.token)
	for code, want := range map[int32]error{http.StatusForbidden: ErrForbidden, http.StatusNotFound: ErrForbidden, http.StatusBadGateway: ErrUnreachable} {
		p.failure.Store(code)
		if _, err := client.Status(t.Context()); !errors.Is(err, want) {
			t.Errorf("HTTP status %d: %v, want %v", code, err, want)
		}
	}
	p.failure.Store(0)
	err := client.WatchStatus(t.Context(), "", func(*status.Status) error {
		close(p.node.revoked)
		return nil
	})
	if !errors.Is(err, cluster.ErrTokenRevoked) {
		t.Errorf("watch with a revoked token: %v", err)
	}
	p.node.check = func(string, Secret) (time.Time, error) { return time.Time{}, ErrStarting }
	if _, err := client.Status(t.Context()); !errors.Is(err, ErrUnreachable) {
		t.Errorf("starting node: %v, want ErrUnreachable", err)
	}
	t.Setenv("SSL_CERT_FILE", "")
	if _, err := p.dial(t, p.token).Status(t.Context()); err == nil || errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "SSL_CERT_FILE") {
		t.Errorf("untrusted certificate: %v", err)
	}
}

func TestIngressAddress(t *testing.T) {
	for server, want := range map[string]string{
		"https://a.example": "a.example:443", "https://a.example:8443/": "a.example:8443", "https://[::1]": "[::1]:443",
		"http://a.example": "", "https://a.example/status": "", "https://me:secret@a.example": "", "https://a.example:0": "", "https://": "", "https://a.example?x": "",
	} {
		if got, err := ingressAddress(server); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v; want %q", server, got, err, want)
		}
	}
}
