package scheduler

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestBlocksForReachableNodes checks that a NotReady node gets a block, because the lack of one may
// be the cause, and that a Down node does not.
func TestBlocksForReachableNodes(t *testing.T) {
	for state, want := range map[cluster.NodeState]string{
		cluster.NodeReady: "10.64.0.0/20 for n1", cluster.NodeNotReady: "10.64.0.0/20 for n1", cluster.NodeSuspect: "10.64.0.0/20 for n1",
		cluster.NodeDown: "",
	} {
		m := newSim(t, "n1")
		m.mesh.bare = true
		m.accept("host", svc("host", "v1", 0))
		m.node("n1", state)
		wantGiven(t, string(state), m.plan().Plan, want)
		if m.node("n1", cluster.NodeNotReady); want == "" {
			wantGiven(t, "after the node returned", m.plan().Plan, "10.64.0.0/20 for n1")
		}
		m.node("n1", cluster.NodeReady)
		if !m.settle(100) || len(m.mesh.nodes["n1"].Blocks) != 1 {
			t.Errorf("%s: the node ends up with %v", state, m.mesh.nodes["n1"].Blocks)
		}
	}
}

// TestBlocksBeforeAnyClaim checks that nodes get blocks before the first claim, so that a new
// cluster becomes Ready, and that a leader without its trust store changes nothing else.
func TestBlocksBeforeAnyClaim(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.mesh.bare = true
	wantGiven(t, "at first", m.plan().Plan, "10.64.0.0/20 for n1", "10.64.16.0/20 for n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settle(100)
	slices := len(m.mesh.slices)
	m.view = &verified.View{Rules: m.view.Rules, Deployments: map[string]*verified.Accepted{}}
	m.join("n3")
	r := m.plan()
	wantGiven(t, "without a view of deployments", r.Plan, "10.64.32.0/20 for n3")
	if p := r.Plan; len(p.Create)+len(p.Stop)+len(p.Lose)+len(p.Remove)+len(p.Services)+len(p.DropService)+len(p.DropDeployments)+len(p.Deployments) > 0 || len(m.mesh.slices) != slices {
		t.Errorf("the plan has other changes: %s", r)
	}
	if r := m.plan(); r.Plan != nil || !r.Wake.IsZero() {
		t.Errorf("the cluster is not idle: %s", r)
	}
}

// TestNoFurtherBlockForDownNode checks that a Down node gets no additional block, even if it has
// few slices left.
func TestNoFurtherBlockForDownNode(t *testing.T) {
	m := newSim(t, "n1", "n2")
	var names []string
	for i := range cluster.SlicesPerBlock - 1 - cluster.FewSlices {
		names = append(names, fmt.Sprintf("net-%03d", i))
	}
	m.accept("most", svc("most", "v1", 1, networks(names[1:]...), hosts("n1"), volume("data")))
	m.settle(100)
	m.mesh.slices = append(m.mesh.slices, cluster.Slice{Network: "other", Node: "n1", Serial: 1, Prefix: netip.MustParsePrefix("10.64.15.240/28")})
	m.node("n1", cluster.NodeDown)
	wantGiven(t, "while the node is down", m.plan().Plan)
	m.node("n1", cluster.NodeNotReady)
	wantGiven(t, "after the node responds", m.plan().Plan, "10.64.32.0/20 for n1")
}

// TestSpaceComesBack checks that a service that waits for addresses is placed as soon as some are
// free, without another commit, and that its reason is cleared.
func TestSpaceComesBack(t *testing.T) {
	waits := func(t *testing.T, m *sim, service, why string) {
		t.Helper()
		if m.settle(200); !strings.Contains(m.services[service].Reason, why) {
			t.Errorf("%s has the reason %q, want it to contain %s", service, m.services[service].Reason, why)
		}
	}
	runs := func(t *testing.T, m *sim, service, on string) {
		t.Helper()
		if !m.settle(200) {
			t.Error("the cluster is not idle")
		}
		if got, why := m.perNode(service[strings.IndexByte(service, '/')+1:]), m.services[service].Reason; got != on || why != "" {
			t.Errorf("%s runs on %q with the reason %q", service, got, why)
		}
	}
	t.Run("a network is removed", func(t *testing.T) {
		m := newSim(t, "n1")
		m.mesh.pool = netip.MustParsePrefix("10.99.0.0/20")
		var names []string
		for i := range cluster.SlicesPerBlock - 2 {
			names = append(names, fmt.Sprintf("net-%03d", i))
		}
		m.accept("crowd", svc("crowd", "v1", 1, networks(names...)))
		m.accept("last", svc("last", "v1", 1))
		m.settle(100)
		m.accept("shop", svc("shop", "v1", 1))
		waits(t, m, "shop/shop", "1 node has no free network address: the address pool 10.99.0.0/20 has no free block for node n1")
		delete(m.view.Deployments, "last")
		runs(t, m, "shop/shop", "n1:1")
		if len(m.mesh.slices) != cluster.SlicesPerBlock-1 {
			t.Errorf("%d slices", len(m.mesh.slices))
		}
	})
	t.Run("a node leaves", func(t *testing.T) {
		m := newSim(t, "n1", "n2")
		m.mesh.pool, m.mesh.bare = netip.MustParsePrefix("10.99.0.0/20"), true
		m.accept("shop", svc("web", "v1", 1, hosts("n2")))
		waits(t, m, "shop/web", "1 node has no free network address: the address pool 10.99.0.0/20 has no free block for node n2")
		m.node("n1", cluster.NodeDown)
		waits(t, m, "shop/web", "no free block for node n2")
		m.expel("n1")
		runs(t, m, "shop/web", "n2:1")
	})
	t.Run("replicas without addresses", func(t *testing.T) {
		m := newSim(t, "n1")
		m.accept("shop", svc("web", "v1", 1))
		m.settle(100)
		m.mesh.slices, m.mesh.pool = nil, netip.MustParsePrefix("192.168.0.0/20")
		m.mesh.nodes["n1"].Blocks, m.get(t, "shop", "web", 1).Addresses = nil, ""
		m.mesh.nodes["n0"] = &cluster.MeshNode{Node: "n0", Blocks: []netip.Prefix{m.mesh.pool}}
		m.nodes["n0"] = &cluster.Node{Name: "n0", State: cluster.NodeNotReady}
		waits(t, m, "shop/web", "cannot allocate network addresses: the address pool 192.168.0.0/20 has no free block for node n1")
		m.expel("n0")
		runs(t, m, "shop/web", "n1:1")
	})
}
