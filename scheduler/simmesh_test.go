package scheduler

import (
	"crypto/sha256"
	"maps"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// simMesh is the mesh of a sim. By default, every member joins it with a block before the next
// plan.
type simMesh struct {
	pool   netip.Prefix
	nodes  map[string]*cluster.MeshNode
	slices []cluster.Slice
	out    map[string]bool // nodes that have no edge
	bare   bool            // nodes join without a block
}

func (m *sim) joinMesh() {
	s := &m.mesh
	for _, name := range slices.Sorted(maps.Keys(s.nodes)) {
		if m.nodes[name] == nil { // the test deleted the node's record
			delete(s.nodes, name)
			s.slices = slices.DeleteFunc(s.slices, func(x cluster.Slice) bool { return x.Node == name })
		}
	}
	joining := slices.DeleteFunc(slices.Sorted(maps.Keys(m.nodes)), func(name string) bool { return s.nodes[name] != nil || s.out[name] })
	if len(joining) == 0 {
		return
	}
	var reports []cluster.Command
	for _, name := range joining {
		reports = append(reports, meshReport(name, 0))
	}
	if m.mustEarlier(reports...); s.bare {
		return
	}
	addresses, blocks := cluster.NewAddressPlan(s.pool, copyRecords(s.nodes), nil), &cluster.ApplyPlan{}
	for _, name := range joining {
		block, err := addresses.Block(name)
		if err != nil {
			m.t.Fatalf("%v", err)
		}
		blocks.Blocks = append(blocks.Blocks, cluster.NodeBlock{Node: name, Prefix: block})
	}
	m.mustEarlier(blocks)
}

// meshReport returns the report of a node that has no container of a replica lost up to the index clean.
func meshReport(node string, clean uint64) *cluster.ReportMesh {
	return &cluster.ReportMesh{Node: node, PublicKey: sha256.Sum256([]byte(node)), Port: 51820, Mode: "kernel", Clean: clean}
}

// connect returns the addresses of a starting replica. Its slices must exist, because a real agent
// would wait for them indefinitely.
func (m *sim) connect(r *cluster.Replica, spec *desired.Service) cluster.NetworkAddresses {
	if r.Addresses != "" || spec == nil || m.mesh.nodes[r.Node] == nil {
		return r.Addresses
	}
	at, d := map[string]netip.Addr{}, m.view.Deployments[r.Deployment].Desired
	declared := verified.Networks{}
	for _, a := range spec.Container.Networks {
		declared[d.EngineNetwork(a.Network)] = verified.DeclaredNetwork{}
	}
	if len(d.Networks) > 0 { // some may be external
		declared = m.view.Networks()
	}
	for _, name := range declared.Of(d, spec) {
		for _, s := range m.mesh.slices {
			if s.Network == name && s.Node == r.Node {
				at[name] = s.Gateway().Next()
			}
		}
		if !at[name].IsValid() {
			m.t.Fatalf("%s starts on %s without a slice of %s: %v", r.ID, r.Node, name, m.mesh.slices)
		}
	}
	return cluster.NewNetworkAddresses(at)
}

// checkSlices checks that each Ready node of an idle cluster has slices for exactly the networks
// that its replicas use.
func (w *world) checkSlices(t failer) {
	used, opaque := map[[2]string]bool{}, map[string]bool{}
	declared := w.inForce().Networks()
	for _, r := range w.replicas {
		d := w.view.Deployments[r.Deployment].Desired
		spec, _ := w.spec(r.Deployment, r.Service, r.SpecHash)
		for name := range r.Addresses.All() { // only an old revision may declare the network
			used[[2]string{r.Node, name}] = true
		}
		if spec == nil {
			spec = d.Service(r.Service)
		}
		opaque[r.Node] = opaque[r.Node] || !r.Phase.Final() && r.Addresses == "" && !w.inForce().Deployments[r.Deployment].HasSpec(r.Service, r.SpecHash)
		for _, name := range declared.Of(d, spec) {
			used[[2]string{r.Node, name}] = true
		}
	}
	has := map[[2]string]bool{}
	for _, s := range w.mesh.slices {
		has[[2]string{s.Node, s.Network}] = true
		if w.nodes[s.Node].State == cluster.NodeReady && !opaque[s.Node] && !used[[2]string{s.Node, s.Network}] {
			w.show("slices")
			t.Fatalf("slice %s is unused:\n%s", &s, tail(w.log.String()))
		}
	}
	for _, r := range w.replicas {
		spec, _ := w.spec(r.Deployment, r.Service, r.SpecHash)
		if r.Phase.Final() || spec == nil || w.mesh.nodes[r.Node] == nil {
			continue
		}
		for _, name := range declared.Of(w.view.Deployments[r.Deployment].Desired, spec) {
			if !has[[2]string{r.Node, name}] {
				t.Fatalf("%s runs on %s without a slice of %s", r.ID, r.Node, name)
			}
		}
	}
}
