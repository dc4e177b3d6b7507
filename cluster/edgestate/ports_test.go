package edgestate

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestTrafficFollowsPortsAndNodes checks a replica whose route has moved from port 9090 to 8080.
func TestTrafficFollowsPortsAndNodes(t *testing.T) {
	for _, test := range []struct {
		name         string
		open, closed cluster.PortSet
		dropped      cluster.PortSet
		cause        cluster.NodeCause
		change       func(*clustertest.Rig, *verified.Accepted)
		port         uint16 // 0 if the route must not use the replica
		resolves     bool
	}{
		{name: "no report", port: 8080, resolves: true},
		{name: "open", open: "8080,9090", port: 8080, resolves: true},
		{name: "closed", closed: "8080,9090"},
		{name: "new port not checked yet", open: "9090", port: 9090, resolves: true},
		{name: "new port closed", open: "9090", closed: "8080", port: 9090},
		{name: "new port dropped", open: "9090", closed: "8080", dropped: "8080"},
		{name: "second commit with the closed port", open: "9090", closed: "8080", port: 9090, change: func(_ *clustertest.Rig, a *verified.Accepted) {
			first := *a
			a.Revision, a.Previous = [20]byte{3}, &first
		}},
		{name: "old port belonged to another spec", open: "9090", closed: "8080", change: func(_ *clustertest.Rig, a *verified.Accepted) {
			a.Previous.Desired.Services = []desired.Service{{Name: "web", SpecHash: "before"}}
		}},
		{name: "converged on the new port", open: "9090", closed: "8080", change: func(r *clustertest.Rig, a *verified.Accepted) {
			r.Must(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{{Name: "shop", Converged: a.Revision}}})
		}},
		{name: "jacod restarts", open: "8080", cause: cluster.NodeStopping, port: 8080, resolves: true},
		{name: "engine unreachable", open: "8080", cause: cluster.NodeNoEngine, port: 8080, resolves: true},
		{name: "machine shut down", open: "8080", cause: cluster.NodeShutdown},
	} {
		t.Run(test.name, func(t *testing.T) {
			r, v := edgeRig(t), routesView()
			v.Deployments["shop"].Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", "web", 8080)}
			v.Deployments["blog"].Desired.Routes = nil
			shop := v.Deployments["shop"]
			shop.Revision, shop.Previous.Revision, shop.Previous.Desired.Services = [20]byte{2}, [20]byte{1}, shop.Desired.Services
			if test.change != nil {
				test.change(r, shop)
			}
			id := running(t, r, "shop", "web", 1, "node-2", cluster.ReplicaReport{
				Phase: cluster.Healthy, Addresses: "front=10.32.16.18",
				Ports: cluster.PortState{Reported: test.open+test.closed != "", Open: test.open, Closed: test.closed, Dropped: test.dropped},
			})
			if test.cause != "" {
				node := clustertest.Node("node-2")
				node.State, node.Cause = cluster.NodeNotReady, test.cause
				r.Must(&cluster.UpdateNode{Node: node})
			}
			state, _ := Build(r.State.Read(), v, "node-1", nil, nil)
			if b := state.Routes[0].Backends[0]; b.Ready != (test.port != 0) || b.Ready && b.Address.Port() != test.port {
				t.Errorf("backend = %+v, want port %d", b, test.port)
			}
			resolves := false
			for _, s := range state.Services {
				for _, e := range s.Endpoints {
					resolves = resolves || e.Replica == id && e.Ready
				}
			}
			if resolves != test.resolves {
				t.Errorf("ready in DNS = %t, want %t", resolves, test.resolves)
			}
		})
	}
}
