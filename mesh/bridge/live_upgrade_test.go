package bridge

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/moby/moby/client"
)

// TestLiveEngineUpgrade follows the advice for networks that an engine before version 28 created. A proxy makes
// the real engine report version 28.
func TestLiveEngineUpgrade(t *testing.T) {
	h := live(t)
	a, b := h.network("a", 1), h.network("b", 2)
	for _, n := range []*Network{&a, &b} {
		h.make(n.Name, createOptions(parseVersion("27.0.0"), h.config().MTU, n))
		h.run("on-"+n.Name, n.Name)
	}
	engine := os.Getenv("JACO_TEST_ENGINE")
	address, err := client.ParseHostURL(engine)
	h.must(err)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, address.Scheme, address.Host)
	}}
	defer transport.CloseIdleConnections()
	proxy := &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "engine" }}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/version") {
			io.WriteString(w, `{"Version": "28.0.0"}`)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer server.Close()
	upgraded, err := New(Options{Host: "tcp://" + server.Listener.Addr().String(), Mesh: h.mesh, Logger: h.log})
	h.must(err)

	result, err := upgraded.Set(t.Context(), h.config(a, b))
	h.must(err)
	advice := strings.Split(result.UpgradeAdvice(), "`")
	if len(result.Outdated) != 2 || len(advice) != 3 {
		t.Fatalf("outdated networks %q, advice %q", result.Outdated, advice)
	}
	remedy := exec.CommandContext(t.Context(), "sh", "-c", advice[1])
	remedy.Env = append(os.Environ(), "DOCKER_HOST="+engine)
	if out, err := remedy.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", advice[1], err, out)
	}
	result, err = upgraded.Set(t.Context(), h.config(a, b))
	if err != nil || result.UpgradeAdvice() != "" || result.Ready[a.Name]+result.Ready[b.Name] != "" || h.find(a.Name).Options[optionGatewayMode] == "" {
		t.Errorf("after the remedy: %+v, %v", result, err)
	}
}
