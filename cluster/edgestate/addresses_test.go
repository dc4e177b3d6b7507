package edgestate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// meshWorld simulates a leader while members join and leave, and networks grow and shrink. Every
// plan comes from an AddressPlan and is applied to a real State.
type meshWorld struct {
	rig      *clustertest.Rig
	draw     func(n int) int // returns a random number below n
	failf    func(format string, args ...any)
	key      uint32
	networks int
	members  []string
	refused  int // requests that failed because the pool was exhausted
}

func newMeshWorld(t *testing.T, networks int, pool string, draw func(int) int, failf func(string, ...any)) *meshWorld {
	w := &meshWorld{rig: clustertest.NewRig(t), draw: draw, failf: failf, networks: networks}
	init := clustertest.Init()
	init.Meta.Pool = netip.MustParsePrefix(pool)
	init.Node = clustertest.Node("node-0000")
	w.rig.Must(init)
	w.rig.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	w.enter("node-0000")
	return w
}

// enter adds a member to the mesh by applying its ReportMesh.
func (w *meshWorld) enter(name string) {
	w.members = append(w.members, name)
	w.key++
	w.apply(&cluster.ReportMesh{Node: name, PublicKey: [32]byte{byte(w.key), byte(w.key >> 8), byte(w.key >> 16), 1}, Port: 51820, Mode: "kernel"})
}

func (w *meshWorld) join(name string) {
	if slices.Contains(w.members, name) {
		return
	}
	w.apply(&cluster.UpdateNode{Node: clustertest.Node(name)})
	w.enter(name)
}

func (w *meshWorld) leave() {
	if len(w.members) < 2 {
		return
	}
	at := w.draw(len(w.members))
	w.apply(&cluster.RemoveNode{Name: w.members[at]})
	w.members = slices.Delete(w.members, at, at+1)
}

func (w *meshWorld) apply(c cluster.Command) {
	if result := w.rig.Apply(c); result.Err != nil {
		w.failf("%s: %v: %+v", c.Kind(), result.Err, c)
	}
}

// grow allocates slices for random networks and nodes in one plan, and checks that allocation is
// deterministic.
func (w *meshWorld) grow(requests int) {
	s := w.rig.State.Read()
	p, again := w.addresses(s), w.addresses(s)
	plan := &cluster.ApplyPlan{}
	for range requests {
		network, node, containers := network(w.draw(w.networks)), w.members[w.draw(len(w.members))], w.draw(300)
		slice, block, err := p.Slice(network, node, containers)
		other, _, errAgain := again.Slice(network, node, containers)
		if slice != other || fmt.Sprint(err) != fmt.Sprint(errAgain) {
			w.failf("the same question has two answers: %v %v, %v %v", &slice, err, &other, errAgain)
		}
		switch {
		case errors.Is(err, cluster.ErrNoAddresses):
			w.refused++
			continue
		case err != nil:
			w.failf("%v", err)
		}
		if block != nil {
			plan.Blocks = append(plan.Blocks, *block)
		}
		plan.Slices = append(plan.Slices, slice)
	}
	w.apply(plan)
}

func (w *meshWorld) addresses(s *cluster.Snapshot) *cluster.AddressPlan {
	return cluster.NewAddressPlan(s.Meta().Pool, s.MeshNodes(), s.Slices())
}

// release drops random slices of a random node.
func (w *meshWorld) release() {
	plan := &cluster.ApplyPlan{}
	for _, s := range w.rig.State.Read().SlicesOnNode(w.members[w.draw(len(w.members))]) {
		if w.draw(2) == 0 {
			plan.DropSlices = append(plan.DropSlices, cluster.SliceKey{Network: s.Network, Node: s.Node, Serial: s.Serial})
		}
	}
	w.apply(plan)
}

func network(n int) string { return fmt.Sprintf("jaco_d%03d_net", n) }

// view returns a view that declares all networks.
func (w *meshWorld) view() *verified.View {
	v := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{}}
	for i := range w.networks {
		name := fmt.Sprintf("d%03d", i)
		v.Deployments[name] = acceptedDeployment(name, nil, []desired.Service{attached("web", "net")}...)
	}
	return v
}

// check builds the State of up to the given number of nodes. All of them must agree on each
// network's prefixes, no prefixes may overlap, and each slice must be in its node's blocks.
func (w *meshWorld) check(nodes int) {
	s, v := w.rig.State.Read(), w.view()
	seen := map[netip.Prefix]string{} // network name by prefix
	members := map[string][]netip.Prefix{}
	var all []netip.Prefix
	for _, name := range w.members[:min(nodes, len(w.members))] {
		e, ok := Build(s, v, name, nil, nil)
		if !ok {
			w.failf("node %s is told nothing", name)
		}
		for _, n := range e.Networks {
			if known := members[n.Name]; known == nil {
				members[n.Name] = n.Members
				for _, p := range n.Members {
					if seen[p] != "" {
						w.failf("%s is %s's and %s's", p, seen[p], n.Name)
					}
					seen[p], all = n.Name, append(all, p)
				}
			} else if !slices.Equal(known, n.Members) {
				w.failf("%s has the members %v, and on %s %v", n.Name, known, name, n.Members)
			}
			for _, own := range n.Slices {
				if seen[own.Prefix] != n.Name || !slices.ContainsFunc(e.Nodes, func(node Node) bool {
					return node.Name == name && slices.ContainsFunc(node.Blocks, func(b netip.Prefix) bool { return b.Contains(own.Prefix.Addr()) && own.Prefix.Bits() >= b.Bits() })
				}) {
					w.failf("%s of %s on %s is not its own", own.Prefix, n.Name, name)
				}
			}
		}
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	for i := range all[:max(len(all)-1, 0)] {
		if all[i].Overlaps(all[i+1]) {
			w.failf("%s of %s overlaps with %s of %s", all[i], seen[all[i]], all[i+1], seen[all[i+1]])
		}
	}
	if len(all) < len(members) {
		w.failf("%d networks have %d prefixes", len(members), len(all))
	}
}

// TestAddressesOfThousandNodes joins 1,000 nodes, and then replaces hundreds of them while networks
// grow and shrink. It checks the State of every node, or of 50 nodes with -short.
func TestAddressesOfThousandNodes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	w := newMeshWorld(t, 200, "10.0.0.0/9", r.IntN, t.Fatalf)
	for i := range 1000 {
		w.join(fmt.Sprintf("node-%04d", i))
	}
	for round := range 40 {
		w.grow(200)
		for range 10 {
			w.release()
			w.leave()
			w.join(fmt.Sprintf("node-%04d", 1000+r.IntN(500)))
			w.join(fmt.Sprintf("node-%04d", r.IntN(1000)))
		}
		if round == 20 {
			w.check(50)
		}
	}
	told := len(w.members)
	if testing.Short() {
		told = 50
	}
	w.check(told)
	if slices := len(w.rig.State.Read().Slices()); slices < 2000 || w.refused > 0 {
		t.Errorf("%d slices, %d refused", slices, w.refused)
	}
}

// TestAddressesProperty runs random operations on a few nodes, with a pool that is small enough to
// be exhausted.
func TestAddressesProperty(t *testing.T) {
	refused := 0
	rapid.Check(t, func(rt *rapid.T) {
		draw := func(n int) int { return rapid.IntRange(0, n-1).Draw(rt, "draw") }
		w := newMeshWorld(t, 5, "172.16.0.0/18", draw, rt.Fatalf)
		rt.Repeat(map[string]func(*rapid.T){
			"join":    func(*rapid.T) { w.join(fmt.Sprintf("node-%04d", draw(6))) },
			"leave":   func(*rapid.T) { w.leave() },
			"grow":    func(*rapid.T) { w.grow(1 + draw(30)) },
			"release": func(*rapid.T) { w.release() },
			"":        func(*rapid.T) { w.check(len(w.members)) },
		})
		refused += w.refused
	})
	if refused == 0 && !testing.Short() { // the few cases of -short may not exhaust the pool
		t.Error("no pool was exhausted")
	}
}

// BenchmarkBuildEdge builds the State for a node with 20 networks, in a cluster with 1,000
// nodes and 20,000 slices.
func BenchmarkBuildEdge(b *testing.B) {
	r := clustertest.NewRig(b)
	init := clustertest.Init()
	init.Node.Name = "node-0000"
	r.Must(init)
	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	nodes, given := thousandNodes()
	view := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{}}
	plan := &cluster.ApplyPlan{Slices: given}
	for i, n := range nodes {
		if i > 0 {
			r.Must(&cluster.UpdateNode{Node: clustertest.Node(n.Node)})
		}
		r.Must(&cluster.ReportMesh{Node: n.Node, PublicKey: [32]byte{byte(i), byte(i >> 8), 1}, Port: 51820, Mode: "kernel"})
		plan.Blocks = append(plan.Blocks, cluster.NodeBlock{Node: n.Node, Prefix: n.Blocks[0]})
		name := fmt.Sprintf("d%04d", i)
		view.Deployments[name] = acceptedDeployment(name, []desired.Network{{Name: "net", Engine: fmt.Sprintf("net-%04d", i)}}, attached("web", "net"))
	}
	r.Must(plan)
	s := r.State.Read()
	b.ReportAllocs()
	for b.Loop() {
		if e, ok := Build(s, view, "node-0500", nil, nil); !ok || len(e.Networks) != 20 || len(e.Nodes) != 1000 {
			b.Fatalf("%t: %d networks, %d nodes", ok, len(e.Networks), len(e.Nodes))
		}
	}
}

// addressAfter returns the IPv4 address that is n addresses after a.
func addressAfter(a netip.Addr, n int) netip.Addr {
	b := a.As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(n))
	return netip.AddrFrom4(b)
}

// thousandNodes returns 1,000 nodes with 20 slices each.
func thousandNodes() (nodes []cluster.MeshNode, slices []cluster.Slice) {
	for i := range 1000 {
		block := netip.PrefixFrom(addressAfter(netip.MustParseAddr("10.64.0.0"), i<<12), 20)
		n := cluster.MeshNode{Node: fmt.Sprintf("node-%04d", i), Blocks: []netip.Prefix{block}}
		nodes = append(nodes, n)
		for j := range 20 {
			prefix := netip.PrefixFrom(addressAfter(block.Addr(), (j+1)<<4), 28)
			slices = append(slices, cluster.Slice{Node: n.Node, Network: fmt.Sprintf("net-%04d", i+j), Serial: 1, Prefix: prefix})
		}
	}
	return nodes, slices
}
