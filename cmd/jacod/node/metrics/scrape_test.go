package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// The addresses of the listener's clients.
const (
	prodScraper    = "10.32.0.200"
	stagingScraper = "10.32.0.201"
	stranger       = "10.32.0.202"
)

// scrapeFixture is the metrics listener of node-1 in a cluster of two nodes. All connections to
// replicas lead to one test server.
type scrapeFixture struct {
	*clustertest.Rig
	view    *verified.View
	handler http.Handler
	dialed  chan string // the address of each connection to a replica
	slices  byte        // the number of allocated subnets
}

func newScrapeFixture(t *testing.T, replica http.HandlerFunc) *scrapeFixture {
	f := &scrapeFixture{
		Rig: clustertest.NewRig(t), dialed: make(chan string, 16),
		view: &verified.View{Environments: []string{"prod", "staging"}, Deployments: map[string]*verified.Accepted{}},
	}
	init := clustertest.Init()
	init.Meta.Pool = netip.MustParsePrefix("10.32.0.0/12")
	f.Create(init)
	f.Must(&cluster.UpdateNode{Node: clustertest.Node("node-2")})
	f.Must(&cluster.UpdateNode{Node: clustertest.Node("node-3")}) // has no mesh address yet
	for i, name := range []string{"node-1", "node-2"} {
		f.Must(&cluster.ReportMesh{Node: name, PublicKey: [32]byte{byte(1 + i)}, Port: 51820, Mode: "kernel"})
		f.Must(&cluster.ApplyPlan{Blocks: []cluster.NodeBlock{{Node: name, Prefix: netip.MustParsePrefix(fmt.Sprintf("10.32.%d.0/20", 16*i))}}})
	}
	server := httptest.NewServer(replica)
	t.Cleanup(server.Close)
	access := &edgestate.Metrics{Listen: netip.MustParseAddrPort("10.32.0.1:7081"), Scrapers: []edgestate.Scraper{
		{Address: netip.MustParseAddr(prodScraper), Environment: "prod"}, {Address: netip.MustParseAddr(stagingScraper), Environment: "staging"},
	}}
	f.handler = NewScrapeHandler(ScrapeDeps{
		Node: "node-1", Metrics: testHandler(metricsStatus(), ""), Access: func() *edgestate.Metrics { return access },
		State: func() (*cluster.Snapshot, *verified.View) { return f.State.Read(), f.view },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			f.dialed <- address
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		},
	})
	return f
}

// run adds a deployment with one replica that offers metrics, and returns the replica's ID. The
// function change may modify the container's spec.
func (f *scrapeFixture) run(deployment, node string, phase cluster.Phase, change func(*desired.Container)) string {
	spec := desired.Service{Name: "web", SpecHash: "spec", Container: desired.Container{
		Networks: []desired.Attachment{{Network: "default"}},
		Labels:   map[string]string{"prometheus.io/scrape": "true", "prometheus.io/port": "9100", "prometheus.io/path": "/stats?format=text"},
	}}
	if change != nil {
		change(&spec.Container)
	}
	d := &desired.Deployment{Name: deployment, Services: []desired.Service{spec}, Networks: []desired.Network{{Name: "default"}}}
	_, environment, _ := strings.Cut(deployment, "--")
	f.view.Deployments[deployment] = &verified.Accepted{Name: deployment, Environment: environment, Desired: d}
	f.slices++
	subnet := netip.AddrFrom4([4]byte{10, 32, map[string]byte{"node-1": 0, "node-2": 16}[node], 16 * f.slices})
	id, network := cluster.ReplicaID("0123456789abcdef", deployment, "web", 1, 1), d.EngineNetwork("default")
	f.Must(&cluster.ApplyPlan{
		Services: []cluster.Service{{Deployment: deployment, Name: "web", NextSerial: 2}},
		Slices:   []cluster.Slice{clustertest.Slice(node, network, 1, subnet.String()+"/28")},
		Create: []cluster.Replica{{
			ID: id, Deployment: deployment, Service: "web", Slot: 1, Serial: 1, Node: node, Revision: signing.Hash{1}, SpecHash: "spec", Phase: cluster.Assigned,
		}},
	})
	f.Must(&cluster.ReportReplicas{Node: node, Reports: []cluster.ReplicaReport{{
		ID: id, Phase: phase, ContainerID: "c", Addresses: cluster.NewNetworkAddresses(map[string]netip.Addr{network: subnet.Next().Next()}),
	}}})
	return id
}

func (f *scrapeFixture) send(client string, r *http.Request) *httptest.ResponseRecorder {
	r.RemoteAddr = client + ":40000"
	recorder := httptest.NewRecorder()
	f.handler.ServeHTTP(recorder, r)
	return recorder
}

func (f *scrapeFixture) get(client, path string) *httptest.ResponseRecorder {
	return f.send(client, httptest.NewRequest(http.MethodGet, path, nil))
}

func TestScrapeAccess(t *testing.T) {
	f := newScrapeFixture(t, func(http.ResponseWriter, *http.Request) {})
	path := func(id string) string { return "/replicas/" + id + "/metrics" }
	prod, staging := path(f.run("shop", "node-1", cluster.Healthy, nil)), path(f.run("shop--staging", "node-1", cluster.Healthy, nil))
	for _, c := range []struct {
		client, path string
		want         int
	}{
		{prodScraper, "/metrics", 200}, {prodScraper, prod, 200}, {stagingScraper, staging, 200},
		{stranger, "/metrics", 403}, {stranger, "/discovery/nodes", 403}, {stranger, "/discovery/replicas", 403}, {stranger, prod, 403},
		{prodScraper, staging, 404}, {stagingScraper, prod, 404}, {prodScraper, path("unknown"), 404}, {prodScraper, prod + "/admin", 404},
		{prodScraper, path(f.run("remote", "node-2", cluster.Healthy, nil)), 404},
		{prodScraper, path(f.run("ended", "node-1", cluster.Failed, nil)), 404},
		{prodScraper, path(f.run("private", "node-1", cluster.Healthy, func(c *desired.Container) { c.Labels = nil })), 404},
		{prodScraper, "/", 404}, {prodScraper, "/webhook", 404}, {prodScraper, "/readyz", 404},
	} {
		if got := f.get(c.client, c.path); got.Code != c.want {
			t.Errorf("GET %s from %s: %d %s, want %d", c.path, c.client, got.Code, got.Body, c.want)
		}
	}
	if got := f.send(prodScraper, httptest.NewRequest(http.MethodPost, prod, nil)); got.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d, want 405", got.Code)
	}
	f.view = nil
	if got := f.get(prodScraper, "/discovery/replicas"); got.Code != http.StatusServiceUnavailable {
		t.Errorf("discovery without a view: %d, want 503", got.Code)
	}
}

func TestDiscovery(t *testing.T) {
	f := newScrapeFixture(t, nil)
	if got := f.get(prodScraper, "/discovery/replicas").Body.String(); got != "[]\n" {
		t.Errorf("without replicas: %q, want an empty list", got)
	}
	prod, staging := f.run("shop", "node-2", cluster.Unhealthy, nil), f.run("shop--staging", "node-1", cluster.Running, nil)
	f.run("ended", "node-1", cluster.Failed, nil)
	f.run("private", "node-1", cluster.Healthy, func(c *desired.Container) { c.Labels = nil })
	type group struct {
		Targets []string
		Labels  map[string]string
	}
	replica := func(address, id, node, deployment, environment string) []group {
		return []group{{[]string{address}, map[string]string{
			"instance": id, "node": node, "deployment": deployment, "environment": environment, "service": "web", "slot": "1",
			"__metrics_path__": "/replicas/" + id + "/metrics",
		}}}
	}
	for _, c := range []struct {
		client, path string
		want         []group
	}{
		{prodScraper, "/discovery/replicas", replica("10.32.16.1:7081", prod, "node-2", "shop", "prod")},
		{stagingScraper, "/discovery/replicas", replica("10.32.0.1:7081", staging, "node-1", "shop--staging", "staging")},
		{prodScraper, "/discovery/nodes", []group{
			{[]string{"10.32.0.1:7081"}, map[string]string{"instance": "node-1", "node": "node-1"}},
			{[]string{"10.32.16.1:7081"}, map[string]string{"instance": "node-2", "node": "node-2"}},
		}},
	} {
		var got []group
		check(t, json.Unmarshal(f.get(c.client, c.path).Body.Bytes(), &got))
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s from %s (-want +got):\n%s", c.path, c.client, diff)
		}
	}
}

// TestReplicaGetsOnlyTheDeclaredRequest checks that a scraper cannot choose the request that a
// replica receives, and that the replica cannot set other response headers.
func TestReplicaGetsOnlyTheDeclaredRequest(t *testing.T) {
	f := newScrapeFixture(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Set-Cookie", "a=b")
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintf(w, "%s %s %s %v %q", r.Method, r.Host, r.RequestURI, slices.Sorted(maps.Keys(r.Header)), body)
	})
	request := httptest.NewRequest(http.MethodGet, "/replicas/"+f.run("shop", "node-1", cluster.Healthy, nil)+"/metrics?debug=1", strings.NewReader("body"))
	for name, value := range map[string]string{"Accept": "*/*", "Remote-User": "admin", "X-Original-Url": "/admin", "Connection": "upgrade", "Upgrade": "h2c"} {
		request.Header.Set(name, value)
	}
	got := f.send(prodScraper, request)
	if want := `GET 10.32.0.18:9100 /stats?format=text [Accept Connection] ""`; got.Body.String() != want {
		t.Fatalf("the replica received %s, want %s", got.Body, want)
	}
	if diff := cmp.Diff(http.Header{"Content-Type": {"text/plain; version=0.0.4"}}, got.Header()); diff != "" {
		t.Errorf("response header (-want +got):\n%s", diff)
	}
	if address := <-f.dialed; address != "10.32.0.18:9100" {
		t.Errorf("connected to %s, want the replica's address", address)
	}
	onHost := f.run("exporter", "node-1", cluster.Running, func(c *desired.Container) { c.Isolation.Network = desired.HostNetwork })
	if got := f.get(prodScraper, "/replicas/"+onHost+"/metrics"); got.Code != http.StatusOK || <-f.dialed != "127.0.0.1:9100" {
		t.Errorf("a replica on the host's network was not scraped on loopback: %d %s", got.Code, got.Body)
	}
}

func TestReplicaCannotRedirect(t *testing.T) {
	f := newScrapeFixture(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) })
	got := f.get(prodScraper, "/replicas/"+f.run("shop", "node-1", cluster.Healthy, nil)+"/metrics")
	if got.Code != http.StatusBadGateway || got.Header().Get("Location") != "" || !strings.Contains(got.Body.String(), "shop/web on port 9100: /stats responded with status 302") {
		t.Errorf("got %d %v %s, want 502 with the reason", got.Code, got.Header(), got.Body)
	}
}
