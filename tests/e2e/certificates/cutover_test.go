package certificates

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestCertificateAfterCutover points a domain to a node whose ports the previous proxy still has. An order by
// the other node would fail, and its backoff would keep HTTPS down after the cutover.
func TestCertificateAfterCutover(t *testing.T) {
	const domain = "shop.example.com"
	trusted, hosts := trustedFile(t), filepath.Join(t.TempDir(), "hosts")
	jacod := jacodWithHosts(t, hosts)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Daemon: func(_ *rig.Node, config *rig.DaemonConfig) {
		config.Jacod = jacod
		config.Settings["ingress"] = map[string]any{"acme_roots": trusted}
	}})
	f := &trial{Cluster: c, world: newWorld(t, c.Rig.LAN, trusted), t: t}
	old := c.Member(0).Node
	proxies := []*httptest.Server{occupyPort(t, old, httpPort), occupyPort(t, old, httpsPort)}
	c.Check(f.dns.Point(t.Context(), domain, old.Address))
	c.Check(os.WriteFile(hosts, fmt.Appendln(nil, old.Address, domain), 0o644))

	f.pushRoute(domain, f.ca.Directory)
	c.Eventually(issueTime, "the second node to report the old proxy", func(st *status.Status) (bool, string) {
		reason := certificateOf(st, domain).Reason
		return strings.Contains(reason, "404"), reason
	})
	f.want("the staging CA before the cutover", orders{}, f.orders(f.staging), orders{})
	for _, proxy := range proxies {
		proxy.Close()
	}
	f.same(domain, c.Members()...)
	f.want("the authority", orders{}, f.orders(f.ca), orders{1, 1})
}

// jacodWithHosts returns a program that runs jacod in a mount namespace, with a new file as /etc/hosts.
func jacodWithHosts(t *testing.T, hosts string) string {
	t.Helper()
	const script = "#!/bin/sh\nexec unshare --mount --propagation slave sh -c 'mount --bind %s /etc/hosts && exec \"$0\" \"$@\"' %s \"$@\"\n"
	program := filepath.Join(t.TempDir(), "jacod")
	text := fmt.Appendf(nil, script, hosts, rig.Must[string](t)(rig.Bin("jacod")))
	if err := errors.Join(os.WriteFile(hosts, nil, 0o644), os.WriteFile(program, text, 0o755)); err != nil {
		t.Fatal(err)
	}
	return program
}

// occupyPort starts a server on a node that responds with status 404.
func occupyPort(t *testing.T, node *rig.Node, port int) *httptest.Server {
	t.Helper()
	server := &httptest.Server{
		Listener: rig.Must[net.Listener](t)(node.NetNS.Listen(t.Context(), "tcp", fmt.Sprint(":", port))),
		Config:   &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: settleTime},
	}
	server.Start()
	t.Cleanup(server.Close)
	return server
}
