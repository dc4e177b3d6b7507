package edgestate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// attached returns a service that is attached to the networks. A network may be written as
// "net:alias,alias".
func attached(name string, networks ...string) desired.Service {
	s := desired.Service{Name: name, Mode: desired.Replicated, Replicas: 1, SpecHash: "spec-" + name}
	for _, text := range networks {
		network, aliases, _ := strings.Cut(text, ":")
		at := desired.Attachment{Network: network}
		if aliases != "" {
			at.Aliases = strings.Split(aliases, ",")
		}
		s.Container.Networks = append(s.Container.Networks, at)
	}
	return s
}

func acceptedDeployment(name string, networks []desired.Network, services ...desired.Service) *verified.Accepted {
	return &verified.Accepted{
		Name: name, Revision: signing.Hash{1}, Claim: 1, Rules: signing.RulesNewest,
		Desired: &desired.Deployment{Name: name, Services: services, Networks: networks},
	}
}

// edgeView returns a view with these deployments: shop, whose previous revision had an additional
// service and network; blog, which uses shop's network front and a network on the host; and broken,
// which has no compiled revision.
func edgeView() *verified.View {
	front := desired.Network{Name: "front", Engine: "front", Labels: map[string]string{"tier": "1"}}
	back := desired.Network{Name: "back", Internal: true}
	web := attached("web", "front:www,shop")
	web.Container.DNS = []netip.Addr{netip.MustParseAddr("192.0.2.53")}
	db := attached("db", "back")
	db.Container.Healthcheck = &desired.Healthcheck{Test: []string{"CMD", "true"}}
	shop := acceptedDeployment("shop", []desired.Network{back, front}, attached("api", "back:store", "front"), db, web)
	shop.Previous = acceptedDeployment("shop", []desired.Network{back, front, {Name: "old"}}, attached("api", "back:gone", "old"), attached("cron", "old"))
	blog := acceptedDeployment("blog", []desired.Network{
		{Name: "shopfront", Engine: "front", External: true}, {Name: "lan", Engine: "lan", External: true},
	}, attached("blog", "lan", "shopfront"), attached("local", "lan"), attached("alone"))
	return &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{
		"shop": shop, "blog": blog, "broken": {Name: "broken", Claim: 1},
	}}
}

// edgeRig returns a rig with four nodes. The first three have a block and slices of shop's
// networks.
func edgeRig(t *testing.T) *clustertest.Rig {
	t.Helper()
	r := clustertest.NewRig(t)
	init := clustertest.Init()
	init.Node.Address = "192.0.2.1:7000"
	init.Meta.Pool = netip.MustParsePrefix("10.32.0.0/12")
	r.Must(init)
	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	for i, name := range []string{"node-2", "node-3", "node-4"} {
		n := clustertest.Node(name)
		n.Address = fmt.Sprintf("192.0.2.%d:7000", 2+i)
		if name == "node-3" {
			n.Address = "node-3.example.com:7000"
		}
		r.Must(&cluster.UpdateNode{Node: n})
	}
	for i, name := range []string{"node-1", "node-2", "node-3", "node-4"} {
		r.Must(&cluster.ReportMesh{Node: name, PublicKey: [32]byte{byte(1 + i)}, Port: uint16(51820 + i), Mode: "kernel"})
	}
	r.Must(&cluster.ApplyPlan{
		Blocks: []cluster.NodeBlock{
			{Node: "node-1", Prefix: netip.MustParsePrefix("10.32.0.0/20")}, {Node: "node-2", Prefix: netip.MustParsePrefix("10.32.16.0/20")},
			{Node: "node-3", Prefix: netip.MustParsePrefix("10.32.32.0/20")},
		},
		Slices: []cluster.Slice{
			clustertest.Slice("node-1", "front", 1, "10.32.0.64/28"), clustertest.Slice("node-1", "front", 2, "10.32.0.16/28"),
			clustertest.Slice("node-1", "jaco_shop_back", 1, "10.32.0.32/28"), clustertest.Slice("node-1", "jaco_shop_old", 1, "10.32.0.48/28"),
			clustertest.Slice("node-1", "unsigned", 1, "10.32.0.80/28"), clustertest.Slice("node-1", "lan", 1, "10.32.0.96/28"),
			clustertest.Slice("node-2", "front", 1, "10.32.16.16/28"), clustertest.Slice("node-2", "jaco_shop_back", 1, "10.32.16.32/28"),
			clustertest.Slice("node-3", "front", 1, "10.32.32.16/28"),
		},
	})
	return r
}

// running creates a replica, applies the report for it, and returns its id.
func running(t *testing.T, r *clustertest.Rig, deployment, service string, slot int, node string, report cluster.ReplicaReport) string {
	t.Helper()
	id := cluster.ReplicaID("0123456789abcdef", deployment, service, slot, 1)
	r.Must(&cluster.ApplyPlan{
		Services: []cluster.Service{{Deployment: deployment, Name: service, NextSerial: 2}},
		Create: []cluster.Replica{{
			ID: id, Deployment: deployment, Service: service, Slot: slot, Serial: 1, Node: node,
			Revision: signing.Hash{1}, SpecHash: "spec-" + service, Phase: cluster.Assigned,
		}},
	})
	report.ID = id
	if report.Phase.Live() && report.ContainerID == "" {
		report.ContainerID = "c-" + id
	}
	r.Must(&cluster.ReportReplicas{Node: node, Reports: []cluster.ReplicaReport{report}})
	return id
}

func TestBuildEdge(t *testing.T) {
	r := edgeRig(t)
	running(t, r, "shop", "web", 2, "node-2", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.16.18"})
	running(t, r, "shop", "web", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.0.18"})
	running(t, r, "shop", "web", 3, "node-1", cluster.ReplicaReport{Phase: cluster.Preparing})
	running(t, r, "shop", "web", 4, "node-2", cluster.ReplicaReport{Phase: cluster.Failed, ContainerID: "c", Addresses: "front=10.32.16.20"})
	running(t, r, "shop", "web", 5, "node-3", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.32.18"})
	stopped := running(t, r, "shop", "api", 1, "node-2",
		cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.16.19 jaco_shop_back=10.32.16.34"})
	r.Must(&cluster.ApplyPlan{Stop: []string{stopped}})
	// Both addresses are invalid: one is in another network's slice, and the other in no slice.
	running(t, r, "shop", "api", 2, "node-2",
		cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.16.35 jaco_shop_back=192.0.2.1"})
	running(t, r, "shop", "db", 1, "node-2", cluster.ReplicaReport{Phase: cluster.Healthy, Addresses: "jaco_shop_back=10.32.16.36"})
	running(t, r, "shop", "db", 2, "node-2", cluster.ReplicaReport{Phase: cluster.Running, Addresses: "jaco_shop_back=10.32.16.37"})
	cron := running(t, r, "shop", "cron", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "jaco_shop_old=10.32.0.50"})
	running(t, r, "blog", "blog", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Unhealthy, Addresses: "front=10.32.0.66 lan=10.32.0.98"})
	suspect := clustertest.Node("node-3")
	suspect.Address, suspect.State = "node-3.example.com:7000", cluster.NodeSuspect
	r.Must(&cluster.UpdateNode{Node: suspect})

	got, ok := Build(r.State.Read(), edgeView(), "node-1", nil, nil)
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	clustertest.Golden(t, "edge.json", got)

	again, _ := Build(r.State.Read(), edgeView(), "node-1", nil, nil)
	if diff := cmp.Diff(got, again, clustertest.EquateAddresses); diff != "" {
		t.Errorf("a second Build returned a different state:\n%s", diff)
	}
	other, _ := Build(r.State.Read(), edgeView(), "node-3", nil, nil)
	clustertest.Golden(t, "edge-node-3.json", other)

	// The overlay applies to the node's own replicas, and is ignored for replicas on other nodes.
	foreign := cluster.ReplicaID("0123456789abcdef", "shop", "web", 2, 1)
	overlay := []cluster.ReplicaReport{
		{ID: cron, Phase: cluster.Stopped},
		{ID: cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 1), Phase: cluster.Unhealthy},
		{ID: cluster.ReplicaID("0123456789abcdef", "shop", "web", 3, 1), Phase: cluster.Running, NoHealthcheck: true, ContainerID: "new", Addresses: "front=10.32.0.19"},
		{ID: foreign, Phase: cluster.Unhealthy},
	}
	said, _ := Build(r.State.Read(), edgeView(), "node-1", overlay, nil)
	clustertest.Golden(t, "edge-overlay.json", onlyServices(said, "web", "cron"))
}

// onlyServices returns the services in e that have the given names.
func onlyServices(e State, names ...string) []Service {
	return slices.DeleteFunc(e.Services, func(s Service) bool { return !slices.Contains(names, s.Name) })
}

// TestBuildWithUnknownConfiguration checks when Build returns false. A node that does not know its
// accepted revisions must keep its existing networks.
func TestBuildWithUnknownConfiguration(t *testing.T) {
	empty, r := clustertest.NewRig(t), edgeRig(t)
	fresh := &verified.View{Deployments: map[string]*verified.Accepted{}}
	for _, tt := range []struct {
		name  string
		state *cluster.Snapshot
		view  *verified.View
		node  string
		want  bool
	}{
		{"no cluster", empty.State.Read(), edgeView(), "node-1", false},
		{"no view", r.State.Read(), nil, "node-1", false},
		{"a view from before any claim, on a node with networks", r.State.Read(), fresh, "node-1", false},
		{"the same, on a node that has none", r.State.Read(), fresh, "node-4", true},
		{"a view", r.State.Read(), edgeView(), "node-4", true},
	} {
		e, ok := Build(tt.state, tt.view, tt.node, nil, nil)
		if ok != tt.want {
			t.Errorf("%s: Build returned %t", tt.name, ok)
		}
		if ok && (len(e.Nodes) != 3 || e.Networks == nil || e.Services == nil || len(e.Networks) > 0) {
			t.Errorf("%s: %+v", tt.name, e)
		}
	}
}

// TestServingOnNodes checks that one of two endpoints is ready only while its node is Ready or NotReady, and
// that Node.Down is set for a Down node and for a silent Suspect node.
func TestServingOnNodes(t *testing.T) {
	for state, want := range map[cluster.NodeState]bool{cluster.NodeReady: true, cluster.NodeNotReady: true, cluster.NodeSuspect: false, cluster.NodeDown: false} {
		r := edgeRig(t)
		running(t, r, "shop", "web", 1, "node-2", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.16.18"})
		running(t, r, "shop", "web", 2, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.0.18"})
		n := clustertest.Node("node-2")
		n.Address, n.State = "192.0.2.2:7000", state
		if state == cluster.NodeSuspect {
			n.Reason = cluster.NodeReasonSilent + "2026-03-01T12:00:00Z"
		}
		r.Must(&cluster.UpdateNode{Node: n})
		e, _ := Build(r.State.Read(), edgeView(), "node-1", nil, nil)
		if web := onlyServices(e, "web"); len(web) != 1 || len(web[0].Endpoints) != 2 || web[0].Endpoints[0].Ready != want {
			t.Errorf("on a node that is %s: %+v", state, web)
		}
		for _, other := range e.Nodes {
			if down := !want && other.Name == "node-2"; other.Down != down {
				t.Errorf("while node-2 is %s: %s is down: %t", state, other.Name, other.Down)
			}
		}
	}
}

// TestSharedNetworks checks that a network declared in cluster.yaml belongs to no deployment, and
// is a mesh network for every deployment that declares it as external.
func TestSharedNetworks(t *testing.T) {
	v := edgeView()
	blog := v.Deployments["blog"].Desired
	if got := v.Networks().Of(blog, blog.Service("local")); len(got) != 0 {
		t.Errorf("host networks are treated as mesh networks: %v", got)
	}
	v.Cluster.Networks = []desired.SharedNetwork{{Name: "lan", Internal: true}}
	if got := v.Networks().Of(blog, blog.Service("local")); !slices.Equal(got, []string{"lan"}) {
		t.Errorf("networks of the mesh are %v", got)
	}
	if got := v.Networks()["lan"]; got.Deployment != "" || !got.Definition.Internal {
		t.Errorf("the network is %+v", got)
	}
}

func TestServicesOfAFurtherEnvironment(t *testing.T) {
	for folder, want := range map[string][]string{"shop": {""}, "store": {"staging", "web.store", "store_web"}} {
		view := edgeView()
		shop := view.Deployments["shop"].Desired
		shop.Folder, shop.Environment = folder, "staging" // in the first environment, the name equals the folder
		state, _ := Build(edgeRig(t).State.Read(), view, "node-1", nil, nil)
		web := onlyServices(state, "web")[0]
		if diff := cmp.Diff(want, append([]string{web.Environment}, web.EnvironmentAliases...)); diff != "" {
			t.Errorf("environment and aliases with the folder %s (-want +got):\n%s", folder, diff)
		}
	}
}
