package ingress

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "ingress") }

const (
	// nodes exceeds both the number of voters and the replica count of any service.
	nodes      = 4
	settleTime = 60 * time.Second
	// serveTime is how long it may take until every node serves a route.
	serveTime = 30 * time.Second
	// checkEvery is the healthcheck interval.
	checkEvery = time.Second
	// routesFile is the path of the file that declares the routes.
	routesFile = "deployments/shop/jaco.yaml"
)

// compose returns a compose file with four services:
//
//   - one has a single replica, so its network exists on only one node.
//   - web has three replicas and two networks.
//   - vault is on an internal network.
//   - nobody has no replicas.
func compose() string {
	text := stage.PeerCompose(
		stage.Peers{Name: "one", Replicas: 1, Networks: []string{"alone"}, Check: checkEvery, Extra: "    x-jaco-replace-unhealthy: false\n"},
		stage.Peers{Name: "web", Replicas: 3, Networks: []string{"back", "front"}, Check: checkEvery},
		stage.Peers{Name: "vault", Replicas: 1, Networks: []string{"inner"}},
		stage.Peers{Name: "nobody", Replicas: 0, Networks: []string{"front"}},
	)
	return strings.Replace(text, "  inner: {}\n", "  inner: {internal: true}\n", 1)
}

const routes = `routes:
  - {domain: one.example.com, tls: off, service: one, port: 8080}
  - {domain: web.example.com, tls: off, service: web, port: 8080}
  - {domain: vault.example.com, tls: off, service: vault, port: 8080}
  - {domain: nobody.example.com, tls: off, service: nobody, port: 8080}
  - {domain: secure.example.com, tls: internal, service: web, port: 8080}
  - {listen: 7007/tcp, service: one, port: 7007}
`

// trial is the cluster under test, with the current test or subtest.
type trial struct {
	*stage.Cluster
	t           *testing.T
	certificate *identity // the current certificate of own.example.com
}

// TestRoutes requests every route from every node. The subtests share one cluster.
func TestRoutes(t *testing.T) {
	f := &trial{t: t, certificate: new(identity)}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{
		Nodes: nodes, Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)},
		Settings: map[string]any{"ingress": map[string]any{"access_log": true}},
	})
	authority := f.watchAuthority()
	f.Deploy(map[string]string{
		stage.Path("shop"): compose(), routesFile: routes,
		"cluster.yaml": fmt.Sprintf("ingress: {acme: {ca: %q, staging_first: false}}\n", authority.url),
	})
	f.Settle(settleTime)
	for _, step := range []struct {
		name string
		run  func(*trial)
	}{
		{"a replica on another node", elsewhere},
		{"a certificate of the cluster's own", internal},
		{"what status says", said},
		{"a replica that is not healthy", unhealthy},
		{"nobody to answer", maintenance},
		{"figures and log", observed},
		{"requests that are none", misfits},
		{"names that nobody has", func(f *trial) { strangers(f, authority) }},
		{"wrong routes", wrong},
		{"a certificate of one's own", own},
		{"the git host comes by the ingress", func(f *trial) { webhook(f, authority) }},
		{"the edge restarts without jacod", alone},
	} {
		t.Run(step.name, func(t *testing.T) {
			f.In(t)
			in := *f
			in.t = t
			step.run(&in)
		})
	}
}

// elsewhere checks that every node serves the HTTP and TCP routes, even if the service's network
// does not exist on that node.
func elsewhere(f *trial) {
	for _, service := range []string{"one", "vault", "web"} {
		for node, replica := range f.answered("http://"+service+".example.com/", nil) {
			if !f.runs(service, replica) {
				f.t.Errorf("%s: request for %s was served by %q, which is not one of its replicas", node, service, replica)
			}
		}
	}
	for _, m := range f.Members() {
		if got, err := f.echo(m, "across"); err != nil || got != "across" {
			f.t.Errorf("%s: TCP echo = %q, %v; want \"across\"", m.Name(), got, err)
		}
	}
}

// runs reports whether host is the host name of one of service's containers.
func (f *trial) runs(service, host string) bool {
	f.t.Helper()
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", service) {
		if host != "" && strings.HasPrefix(e.ID, host) {
			return true
		}
	}
	return false
}

// internal checks that a route with `tls: internal` serves a certificate that verifies against the
// root certificate in status.
func internal(f *trial) {
	roots := x509.NewCertPool()
	f.Eventually(serveTime, "the root certificate of the cluster's internal CA", func(st *status.Status) (bool, string) {
		i := slices.IndexFunc(st.Certificates, func(c status.Certificate) bool { return c.Domain == "secure.example.com" })
		return i >= 0 && roots.AppendCertsFromPEM([]byte(st.Certificates[i].Root)), fmt.Sprintf("%+v", st.Certificates)
	})
	f.answered("https://secure.example.com/", &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12})
}

// said checks that status reports the ingress as ready on every node, and every route as ready
// except the one without replicas.
func said(f *trial) {
	f.Eventually(serveTime, "the routes to be ready", func(st *status.Status) (bool, string) {
		for _, r := range st.Routes {
			if idle := r.Service == "nobody"; r.Ready == idle || r.Endpoints > 0 == idle || r.Reason == "" != !idle {
				return false, fmt.Sprintf("%+v", r)
			}
		}
		for i := range st.Nodes {
			if n := &st.Nodes[i]; n.Ingress == nil || !n.Ingress.Ready || fmt.Sprint(n.Ingress.Ports) != "[80 443 7007]" {
				return false, fmt.Sprintf("%s: %+v", n.Name, n.Ingress)
			}
		}
		return len(st.Routes) == strings.Count(routes, "service:"), stage.Summary(st)
	})
}
