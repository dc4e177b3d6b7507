package edgestate

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// routeTo returns a route of the deployment shop. With an empty domain, the route listens on port
// 5432.
func routeTo(domain, path, service string, port uint16) desired.Route {
	r := desired.Route{Domain: domain, Path: path, Service: service, Port: port, File: "deployments/shop/jaco.yaml", Line: 3}
	if domain == "" {
		r.Listen, r.Path = 5432, ""
	} else {
		r.TLS.Mode = desired.TLSAuto
	}
	return r
}

// routesView returns edgeView with routes. They include a route whose port differs in the previous
// revision, and a route to a service on a network that node-3 has no slice of.
func routesView() *verified.View {
	v := edgeView()
	shop := v.Deployments["shop"]
	shop.Desired.Routes = []desired.Route{
		routeTo("", "", "db", 5432), routeTo("shop.example.com", "/", "web", 8080),
		routeTo("shop.example.com", "/api", "api", 80), routeTo("shop.example.com", "/web", "web", 8080),
	}
	shop.Previous.Desired.Routes = []desired.Route{
		routeTo("shop.example.com", "/", "web", 9090), routeTo("shop.example.com", "/web", "api", 9091), routeTo("gone.example.com", "/", "web", 1),
	}
	v.Deployments["blog"].Desired.Routes = []desired.Route{routeTo("blog.example.com", "/", "local", 80), routeTo("blog.example.com", "/x", "nobody", 80)}
	return v
}

// oldSpec creates a replica with a spec that the accepted revision does not have, and returns its
// id.
func oldSpec(t *testing.T, r *clustertest.Rig, service string, slot int, node string, report cluster.ReplicaReport) string {
	t.Helper()
	id := cluster.ReplicaID("0123456789abcdef", "shop", service, slot, 9)
	r.Must(&cluster.ApplyPlan{
		Services: []cluster.Service{{Deployment: "shop", Name: service, NextSerial: 10}},
		Create: []cluster.Replica{{
			ID: id, Deployment: "shop", Service: service, Slot: slot, Serial: 9, Node: node, Revision: [20]byte{1}, SpecHash: "before", Phase: cluster.Assigned,
		}},
	})
	report.ID, report.ContainerID = id, "c-"+id
	r.Must(&cluster.ReportReplicas{Node: node, Reports: []cluster.ReplicaReport{report}})
	return id
}

// routesRig returns a cluster with replicas in every condition that matters for routesView, and
// the id of a replica on node-1 that is not healthy yet.
func routesRig(t *testing.T) (r *clustertest.Rig, starting string) {
	t.Helper()
	r = edgeRig(t)
	healthy := func(addresses cluster.NetworkAddresses) cluster.ReplicaReport {
		return cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: addresses}
	}
	running(t, r, "shop", "web", 2, "node-2", healthy("front=10.32.16.18"))
	running(t, r, "shop", "web", 1, "node-1", healthy("front=10.32.0.18"))
	running(t, r, "shop", "web", 3, "node-1", cluster.ReplicaReport{Phase: cluster.Preparing})
	running(t, r, "shop", "web", 5, "node-3", healthy("front=10.32.32.18"))
	running(t, r, "shop", "web", 6, "node-2", healthy("front=10.32.32.19")) // an address of another node
	running(t, r, "shop", "web", 7, "node-2", healthy("unsigned=10.32.0.82"))
	oldSpec(t, r, "web", 4, "node-2", healthy("front=10.32.16.21"))
	stopped := running(t, r, "shop", "api", 1, "node-2", healthy("front=10.32.16.19 jaco_shop_back=10.32.16.34"))
	r.Must(&cluster.ApplyPlan{Stop: []string{stopped}})
	running(t, r, "shop", "db", 1, "node-2", cluster.ReplicaReport{Phase: cluster.Healthy, Addresses: "jaco_shop_back=10.32.16.36"})
	running(t, r, "shop", "db", 2, "node-2", cluster.ReplicaReport{Phase: cluster.Failed, Addresses: "jaco_shop_back=10.32.16.37"})
	starting = running(t, r, "shop", "db", 3, "node-1", cluster.ReplicaReport{Phase: cluster.Running, Addresses: "jaco_shop_back=10.32.0.38"})
	running(t, r, "blog", "local", 1, "node-1", healthy("lan=10.32.0.98"))
	suspect := clustertest.Node("node-3")
	suspect.Address, suspect.State = "node-3.example.com:7000", cluster.NodeSuspect
	r.Must(&cluster.UpdateNode{Node: suspect})
	return r, starting
}

func TestBuildEdgeRoutes(t *testing.T) {
	r, starting := routesRig(t)
	v := routesView()
	got, ok := Build(r.State.Read(), v, "node-3", nil, nil) // node-3 has no slice of the network back
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	clustertest.Golden(t, "edge-routes.json", got.Routes)
	again, _ := Build(r.State.Read(), v, "node-3", nil, nil)
	if diff := cmp.Diff(got, again, clustertest.EquateAddresses); diff != "" {
		t.Errorf("a second Build returned a different state:\n%s", diff)
	}

	// The overlay takes effect immediately, but only for the node's own replicas.
	now, _ := Build(r.State.Read(), v, "node-1", []cluster.ReplicaReport{{ID: starting, Phase: cluster.Healthy}}, nil)
	if db := now.Routes[2]; db.Route.Service != "db" || len(db.Backends) != 2 || !db.Backends[1].Ready {
		t.Errorf("with the node's own report: %+v", db)
	}
	now, _ = Build(r.State.Read(), v, "node-2", []cluster.ReplicaReport{{ID: starting, Phase: cluster.Healthy}}, nil)
	if db := now.Routes[2]; db.Backends[1].Ready {
		t.Errorf("with another node's report: %+v", db)
	}
}

// TestIngressNodes checks that only ingress nodes receive routes, that every node knows the ingress
// nodes, and that there are no ingress nodes without routes.
func TestIngressNodes(t *testing.T) {
	r := edgeRig(t)
	yes, no := true, false
	ingress := func(v *verified.View, node string) (nodes []string, routes int, more *desired.Ingress) {
		t.Helper()
		e, ok := Build(r.State.Read(), v, node, nil, nil)
		if !ok {
			t.Fatal("Build cannot determine the configuration")
		}
		for _, n := range e.Nodes {
			if n.Ingress {
				nodes = append(nodes, n.Name)
			}
		}
		return nodes, len(e.Routes), e.Ingress
	}
	nodes, routes, _ := ingress(edgeView(), "node-1")
	if nodes != nil || routes != 0 {
		t.Errorf("without routes: %v, %d", nodes, routes)
	}
	v := routesView()
	nodes, routes, _ = ingress(v, "node-1")
	if diff := cmp.Diff([]string{"node-1", "node-2", "node-3"}, nodes); diff != "" || routes != 6 {
		t.Errorf("all: %d, %s", routes, diff)
	}
	settings := &desired.Ingress{WebhookDomain: "hook.example.com"}
	v.Cluster = desired.Cluster{Ingress: settings, Nodes: map[string]desired.NodeSettings{"node-1": {Ingress: &yes}, "node-2": {Ingress: &no}}}
	for node, want := range map[string]int{"node-1": 6, "node-2": 0, "node-3": 0} {
		nodes, routes, more := ingress(v, node)
		if diff := cmp.Diff([]string{"node-1"}, nodes); diff != "" || routes != want || (more == settings) != (want > 0) {
			t.Errorf("%s: %d routes, %v, %s", node, routes, more, diff)
		}
	}
	hook := edgeView()
	hook.Cluster.Ingress = settings
	if nodes, _, more := ingress(hook, "node-2"); len(nodes) != 3 || more != settings {
		t.Errorf("with only the webhook domain: %v, %v", nodes, more)
	}
}

// manyRoutes returns a state and view with the given number of deployments. Each has one service
// with two replicas and 100 routes.
func manyRoutes(t testing.TB, deployments int) (*clustertest.Rig, *verified.View) {
	t.Helper()
	r := clustertest.NewRig(t)
	init := clustertest.Init()
	init.Node.Address, init.Meta.Pool = "192.0.2.1:7000", netip.MustParsePrefix("10.32.0.0/12")
	r.Must(init)
	r.Must(&cluster.ReportMesh{Node: "node-1", PublicKey: [32]byte{1}, Port: 51820, Mode: "kernel"})
	r.Must(&cluster.ApplyPlan{Blocks: []cluster.NodeBlock{{Node: "node-1", Prefix: netip.MustParsePrefix("10.32.0.0/20")}}})
	v := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{}}
	for i := range deployments {
		name := fmt.Sprintf("d%d", i)
		a := acceptedDeployment(name, nil, attached("web", "default"))
		prefix := netip.PrefixFrom(addressAfter(netip.MustParseAddr("10.32.0.16"), i*16), 28)
		network := a.Desired.EngineNetwork("default")
		plan := &cluster.ApplyPlan{
			Slices: []cluster.Slice{clustertest.Slice("node-1", network, 1, prefix.String())}, Services: []cluster.Service{{Deployment: name, Name: "web", NextSerial: 3}},
		}
		reports := &cluster.ReportReplicas{Node: "node-1"}
		for slot := 1; slot <= 2; slot++ {
			id := cluster.ReplicaID("0123456789abcdef", name, "web", slot, uint64(slot))
			plan.Create = append(plan.Create, cluster.Replica{
				ID: id, Deployment: name, Service: "web", Slot: slot, Serial: uint64(slot), Node: "node-1", Revision: a.Revision, SpecHash: "spec-web", Phase: cluster.Assigned,
			})
			at := addressAfter(prefix.Addr(), 1+slot)
			reports.Reports = append(reports.Reports, cluster.ReplicaReport{
				ID: id, Phase: cluster.Running, NoHealthcheck: true, ContainerID: "c-" + id, Addresses: cluster.NewNetworkAddresses(map[string]netip.Addr{network: at}),
			})
		}
		r.Must(plan)
		r.Must(reports)
		for n := range 100 {
			a.Desired.Routes = append(a.Desired.Routes, routeTo(fmt.Sprintf("r%d.%s.example.com", n, name), "/", "web", 8080))
		}
		v.Deployments[name] = a
	}
	return r, v
}

// BenchmarkBuildEdgeRoutes measures the cost of one replica change with 10,000 routes: building,
// comparing, encoding and decoding the State.
func BenchmarkBuildEdgeRoutes(b *testing.B) {
	r, v := manyRoutes(b, 100)
	snapshot := r.State.Read()
	built, _ := Build(snapshot, v, "node-1", nil, nil)
	if len(built.Routes) != 10_000 || len(built.Routes[9_999].Backends) != 2 || !built.Routes[0].Backends[1].Ready {
		b.Fatalf("%d routes, the last %+v", len(built.Routes), built.Routes[len(built.Routes)-1])
	}
	b.Run("build", func(b *testing.B) {
		for b.Loop() {
			Build(snapshot, v, "node-1", nil, nil)
		}
	})
	again, _ := Build(snapshot, v, "node-1", nil, nil)
	b.Run("same", func(b *testing.B) {
		for b.Loop() {
			built.Same(&again)
		}
	})
	messages := [2][]byte{}
	var out Encoder
	for i := range messages {
		var err error
		if messages[i], err = out.Encode(&built); err != nil {
			b.Fatal(err)
		}
	}
	b.Run("encode", func(b *testing.B) {
		b.ReportMetric(float64(len(messages[1]))/1024, "KiB")
		for b.Loop() {
			_, _ = out.Encode(&again)
		}
	})
	var in Decoder
	if _, err := in.Decode(messages[0]); err != nil {
		b.Fatal(err)
	}
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if _, err := in.Decode(messages[1]); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// TestRoutesFollowHold checks that routes keep pointing to the running revision while the next
// revision waits for its backup.
func TestRoutesFollowHold(t *testing.T) {
	r := edgeRig(t)
	running(t, r, "shop", "web", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.0.18"})
	r.Must(&cluster.ApplyPlan{
		Services: []cluster.Service{
			{Deployment: "shop", Name: "web", NextSerial: 2, Rollout: cluster.Rollout{SpecHash: "spec-web"}},
			{Deployment: "shop", Name: "db", NextSerial: 2, Rollout: cluster.Rollout{SpecHash: "spec-db"}},
		},
		Volumes: []cluster.Volume{{Node: "node-1", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true}},
	})
	revision := func(n byte, web, dbHash string) *verified.Accepted {
		db := attached("db", "front")
		db.SpecHash, db.Container.Mounts = dbHash, []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		a := acceptedDeployment("shop", []desired.Network{{Name: "front", Engine: "front"}}, attached(web, "front"), db)
		a.Revision = signing.Hash{n}
		a.Desired.Volumes = []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{BeforeUpdate: true}}}
		a.Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", web, 80)}
		return a
	}
	held := revision(2, "app", "db-2")
	held.Previous = revision(1, "web", "spec-db")
	v, s := &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{"shop": held}}, r.State.Read()
	if v.BackupHolds(verified.HoldState{Services: s.Services(), Volumes: s.Volumes()})["shop"] == nil {
		t.Fatal("no hold")
	}
	e, _ := Build(s, v, "node-1", nil, nil)
	if len(e.Routes[0].Backends) == 0 {
		t.Errorf("during the hold the route leads to service %q, which has no replica", e.Routes[0].Route.Service)
	}
}

func TestRespondingReplicasAreLastResort(t *testing.T) {
	r := edgeRig(t)
	a := acceptedDeployment("shop", []desired.Network{{Name: "front", Engine: "front"}}, attached("web", "front"))
	withPage := routeTo("shop.example.com", "/page", "web", 80)
	withPage.Options = &desired.RouteOptions{UnavailablePage: desired.Page{ContentType: "text/html"}}
	a.Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", "web", 80), withPage}
	v := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{"shop": a}}
	expect := func(when string, want ...int) {
		t.Helper()
		routes := Routes(r.State.Read(), v, "node-1")
		var slots []int
		for i, b := range routes[0].Backends {
			if b.TakesTraffic() {
				slots = append(slots, b.Slot)
			}
			if routes[1].Backends[i].LastResort {
				t.Errorf("%s: slot %d gets the requests of the route with its own page", when, b.Slot)
			}
		}
		if !slices.Equal(slots, want) {
			t.Errorf("%s: the slots %v get requests, want %v", when, slots, want)
		}
	}
	fail := func(id string, responds bool) {
		report := cluster.ReplicaReport{ID: id, Phase: cluster.Unhealthy, Check: cluster.CheckState{Responds: responds}}
		r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{report}})
	}
	first := running(t, r, "shop", "web", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Healthy,
		Addresses: "front=10.32.0.18"})
	second := running(t, r, "shop", "web", 2, "node-1", cluster.ReplicaReport{Phase: cluster.Healthy,
		Addresses: "front=10.32.0.19"})
	fresh := running(t, r, "shop", "web", 3, "node-1", cluster.ReplicaReport{Phase: cluster.Running,
		Addresses: "front=10.32.0.20"})
	fail(fresh, true)
	fail(first, true)
	expect("with one healthy replica", 2)
	fail(second, true)
	expect("while all respond with errors", 1, 2)
	fail(first, false)
	expect("while one hangs", 2)
}
