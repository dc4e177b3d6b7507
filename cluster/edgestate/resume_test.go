package edgestate

import (
	"encoding/json"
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
)

// printEdge formats a State with one line per network and service.
func printEdge(e *State) string {
	var lines []string
	for _, n := range e.Networks {
		var parts []string
		for _, s := range n.Slices {
			parts = append(parts, fmt.Sprintf("%d=%s", s.Serial, s.Prefix))
		}
		lines = append(lines, fmt.Sprintf("%s is %s of %s, internal %t, labels %v: %s among %v", n.Name, n.Network, n.Deployment, n.Internal, n.Labels, strings.Join(parts, " "), n.Members))
	}
	for _, s := range e.Services {
		var at, ends []string
		for _, a := range s.Networks {
			at = append(at, fmt.Sprint(a.Network, a.Aliases))
		}
		for _, end := range s.Endpoints {
			ends = append(ends, fmt.Sprintf("%d on %s at %s, ready %t", end.Slot, end.Node, end.Addresses, end.Ready))
		}
		lines = append(lines, fmt.Sprintf("%s.%s on %s, dns %v: %s", s.Name, s.Deployment, strings.Join(at, " "), s.DNS, strings.Join(ends, "; ")))
	}
	return strings.Join(lines, "\n")
}

// resumeRig returns a rig in which node-1 runs two services of a deployment, together with that
// node's view and State.
func resumeRig(t *testing.T) (r *clustertest.Rig, v *verified.View, told State) {
	t.Helper()
	r = edgeRig(t)
	running(t, r, "shop", "web", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.0.66"})
	running(t, r, "shop", "db", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "jaco_shop_back=10.32.0.34"})
	back := desired.Network{Name: "back", Internal: true, Labels: map[string]string{"tier": "2"}}
	front := desired.Network{Name: "front", Engine: "front"}
	web, db := attached("web", "front:www"), attached("db", "back:store")
	db.Container.DNS = []netip.Addr{netip.MustParseAddr("192.0.2.53")}
	v = &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{"shop": acceptedDeployment("shop", []desired.Network{back, front}, db, web)}}
	told, ok := Build(r.State.Read(), v, "node-1", nil, nil)
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	return r, v, told
}

const (
	keptFront = "front is front of shop, internal false, labels map[]: 1=10.32.0.64/28 2=10.32.0.16/28 among [10.32.0.16/28 10.32.0.64/28 10.32.16.16/28 10.32.32.16/28]\n"
	keptBack  = "jaco_shop_back is back of shop, internal true, labels map[tier:2]: 1=10.32.0.32/28 among [10.32.0.32/28 10.32.16.32/28]\n"
	keptDB    = "db.shop on jaco_shop_back[store], dns [192.0.2.53]: 1 on node-1 at jaco_shop_back=10.32.0.34, ready true"
	keptWeb   = "web.shop on front[www], dns []: 1 on node-1 at front=10.32.0.66, ready true"
)

// TestRetiredNetworksStay checks that the networks and services of a removed deployment stay in the
// State until the containers have exited and the slices are released, even across restarts of
// jacod.
func TestRetiredNetworksStay(t *testing.T) {
	r, v, told := resumeRig(t)
	all := keptFront + keptBack + keptDB + "\n" + keptWeb
	if got := printEdge(&told); got != all {
		t.Fatalf("at first:\n%s\nwant:\n%s", got, all)
	}
	gone := &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{}}
	build := func(view *verified.View) {
		t.Helper()
		// A restarted jacod receives the previous state from its edge as a JSON Summary.
		data, err := json.Marshal(told.Summary())
		if err != nil {
			t.Fatal(err)
		}
		var kept State
		if err := json.Unmarshal(data, &kept); err != nil {
			t.Fatal(err)
		}
		next, ok := Build(r.State.Read(), view, "node-1", nil, &told)
		if !ok {
			t.Fatal("Build cannot determine the configuration")
		}
		again, _ := Build(r.State.Read(), view, "node-1", nil, &kept)
		if diff := cmp.Diff(next, again, clustertest.EquateAddresses); diff != "" {
			t.Errorf("building from the edge's summary returned a different state:\n%s", diff)
		}
		told = next
	}
	want := func(what, want string) {
		t.Helper()
		if got := printEdge(&told); got != want {
			t.Errorf("%s:\n%s\nwant:\n%s", what, got, want)
		}
	}
	build(gone)
	want("the deployment is removed", all)

	web, db := cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 1), cluster.ReplicaID("0123456789abcdef", "shop", "db", 1, 1)
	r.Must(&cluster.ApplyPlan{Stop: []string{web, db}})
	build(gone)
	want("its replicas are to stop", strings.ReplaceAll(all, "ready true", "ready false"))

	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: web, Phase: cluster.Stopped}}})
	build(gone)
	want("one has ended", keptFront+keptBack+strings.ReplaceAll(keptDB, "ready true", "ready false"))

	r.Must(&cluster.ApplyPlan{DropSlices: []cluster.SliceKey{{Network: "front", Node: "node-1", Serial: 1}, {Network: "front", Node: "node-1", Serial: 2}}})
	build(gone)
	want("one network is given back", keptBack+strings.ReplaceAll(keptDB, "ready true", "ready false"))

	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: db, Phase: cluster.Stopped}}})
	r.Must(&cluster.ApplyPlan{DropSlices: []cluster.SliceKey{{Network: "jaco_shop_back", Node: "node-1", Serial: 1}}})
	build(gone)
	want("all is given back", "")
	r.Must(&cluster.ApplyPlan{Slices: []cluster.Slice{clustertest.Slice("node-1", "jaco_shop_back", 1, "10.32.0.32/28")}})
	build(gone)
	want("what comes back is another", "")
	build(v)
	want("until it is accepted again", keptBack+"db.shop on jaco_shop_back[store], dns [192.0.2.53]: ")
}

// TestRenamedNetworkStays checks that a network is kept while a replica runs on it, even if neither
// the current nor the previous revision declares it.
func TestRenamedNetworkStays(t *testing.T) {
	r, v, told := resumeRig(t)
	shop := acceptedDeployment("shop", []desired.Network{{Name: "front", Engine: "front"}, {Name: "new"}}, attached("db", "new"), attached("web", "front:www"))
	shop.Previous = acceptedDeployment("shop", shop.Desired.Networks, shop.Desired.Services...)
	v = &verified.View{Claim: v.Claim + 2, Deployments: map[string]*verified.Accepted{"shop": shop}}
	r.Must(&cluster.ApplyPlan{Slices: []cluster.Slice{clustertest.Slice("node-1", "jaco_shop_new", 1, "10.32.0.112/28")}})
	next, _ := Build(r.State.Read(), v, "node-1", nil, &told)
	want := keptFront + keptBack +
		"jaco_shop_new is new of shop, internal false, labels map[]: 1=10.32.0.112/28 among [10.32.0.112/28]\n" +
		"db.shop on jaco_shop_back[store] jaco_shop_new[], dns []: 1 on node-1 at jaco_shop_back=10.32.0.34, ready true\n" + keptWeb
	if got := printEdge(&next); got != want {
		t.Errorf("%s\nwant:\n%s", got, want)
	}
}

// TestRetiredServiceKeepsItsName checks that a removed service stays resolvable on a network that
// its deployment still declares.
func TestRetiredServiceKeepsItsName(t *testing.T) {
	r, v, told := resumeRig(t)
	shop := acceptedDeployment("shop", v.Deployments["shop"].Desired.Networks, attached("web", "back", "front"))
	shop.Previous = acceptedDeployment("shop", shop.Desired.Networks, shop.Desired.Services...)
	next, _ := Build(r.State.Read(), &verified.View{Claim: 3, Deployments: map[string]*verified.Accepted{"shop": shop}}, "node-1", nil, &told)
	want := keptFront + keptBack + keptDB + "\nweb.shop on front[] jaco_shop_back[], dns []: 1 on node-1 at front=10.32.0.66, ready true"
	if got := printEdge(&next); got != want {
		t.Errorf("%s\nwant:\n%s", got, want)
	}
}

// TestForeignPreviousStateIsIgnored checks that nothing is kept from a previous State of another
// cluster or node, or for other slices, and that the view takes precedence over kept data.
func TestForeignPreviousStateIsIgnored(t *testing.T) {
	r, v, told := resumeRig(t)
	gone := &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{}}
	for _, tt := range []struct {
		name   string
		change func(e *State)
	}{
		{"of another cluster", func(e *State) { e.Cluster = "fedcba9876543210" }},
		{"of another node", func(e *State) { e.Node = "node-2" }},
		{"of other slices", func(e *State) {
			for i := range e.Networks {
				e.Networks[i].Slices = []Slice{{Serial: 1, Prefix: netip.MustParsePrefix("10.32.0.224/28")}}
			}
		}},
		{"of other networks", func(e *State) { e.Networks = nil }},
	} {
		before := told
		before.Networks = slices.Clone(told.Networks)
		tt.change(&before)
		next, _ := Build(r.State.Read(), gone, "node-1", nil, &before)
		if got := printEdge(&next); got != "" {
			t.Errorf("%s: %s", tt.name, got)
		}
	}
	r.Must(&cluster.ApplyPlan{DropSlices: []cluster.SliceKey{{Network: "front", Node: "node-1", Serial: 2}}, Slices: []cluster.Slice{clustertest.Slice("node-1", "front", 3, "10.32.0.160/28")}})
	next, _ := Build(r.State.Read(), gone, "node-1", nil, &told)
	if got := fmt.Sprint(next.Networks[0].Slices); got != "[{1 10.32.0.64/28}]" {
		t.Errorf("a released network still has %s", got)
	}
	changed := acceptedDeployment("shop", []desired.Network{{Name: "back"}, {Name: "front", Engine: "front", Internal: true}}, v.Deployments["shop"].Desired.Services...)
	next, _ = Build(r.State.Read(), &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{"shop": changed}}, "node-1", nil, &told)
	if !next.Networks[0].Internal || next.Networks[1].Internal {
		t.Errorf("the previous state overrides the view: %+v", next.Networks)
	}
}

// TestPublished checks that a service with ports is Published if any of its networks is not
// internal. External networks on the host count too.
func TestPublished(t *testing.T) {
	r := edgeRig(t)
	networks := []desired.Network{{Name: "back", Internal: true}, {Name: "front", Engine: "front"}, {Name: "lan", Engine: "lan", External: true}}
	for name, c := range map[string]struct {
		networks []string
		ports    int
		want     bool
	}{
		"internal alone":          {[]string{"back"}, 1, false},
		"internal and another":    {[]string{"back", "front"}, 1, true},
		"internal and the node's": {[]string{"back", "lan"}, 1, true},
		"no ports":                {[]string{"back", "front"}, 0, false},
	} {
		web := attached("web", c.networks...)
		web.Container.Ports = make([]desired.Port, c.ports)
		v := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{"shop": acceptedDeployment("shop", networks, web)}}
		told, ok := Build(r.State.Read(), v, "node-1", nil, nil)
		if !ok || len(told.Services) != 1 || told.Services[0].Published != c.want {
			t.Errorf("%s: %+v", name, told.Services)
		}
	}
}

// TestHostGateway checks that HostGateway is set only if the service has a host-gateway entry in
// extra_hosts and the trust policy allows it.
func TestHostGateway(t *testing.T) {
	r := edgeRig(t)
	for name, c := range map[string]struct {
		hosts   []string
		allowed bool
		want    bool
	}{
		"named and allowed": {[]string{"db:192.0.2.1", "host.docker.internal:host-gateway"}, true, true},
		"named alone":       {[]string{"host.docker.internal:host-gateway"}, false, false},
		"allowed alone":     {[]string{"db:192.0.2.1"}, true, false},
	} {
		web := attached("web", "front")
		web.Container.ExtraHosts = c.hosts
		a := acceptedDeployment("shop", []desired.Network{{Name: "front", Engine: "front"}}, web)
		a.HostGateway = c.allowed
		told, ok := Build(r.State.Read(), &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{"shop": a}}, "node-1", nil, nil)
		if !ok || len(told.Services) != 1 || told.Services[0].HostGateway != c.want {
			t.Errorf("%s: %+v", name, told.Services)
		}
	}
}
