package edgestate

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

func TestOnlyReplicaKeepsItsTraffic(t *testing.T) {
	for name, test := range map[string]struct {
		state            cluster.NodeState
		second, failover bool
		ready            bool
	}{
		"suspect":                      {state: cluster.NodeSuspect, ready: true},
		"down":                         {state: cluster.NodeDown, ready: true},
		"suspect, with another":        {state: cluster.NodeSuspect, second: true},
		"suspect, and with a failover": {state: cluster.NodeSuspect, failover: true, ready: true},
		"down, and with a failover":    {state: cluster.NodeDown, failover: true},
	} {
		t.Run(name, func(t *testing.T) {
			r, v := edgeRig(t), routesView()
			shop := v.Deployments["shop"].Desired
			shop.Routes, v.Deployments["blog"].Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", "web", 8080)}, nil
			if test.failover {
				shop.Volumes = []desired.Volume{{Name: "data", Failover: &desired.VolumeFailover{}}}
				shop.Service("web").Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
			}
			id := running(t, r, "shop", "web", 1, "node-2", cluster.ReplicaReport{Phase: cluster.Healthy, Addresses: "front=10.32.16.18"})
			if test.second {
				running(t, r, "shop", "web", 2, "node-1", cluster.ReplicaReport{Phase: cluster.Healthy, Addresses: "front=10.32.0.18"})
			}
			node := clustertest.Node("node-2")
			node.State = test.state
			r.Must(&cluster.UpdateNode{Node: node})
			state, _ := Build(r.State.Read(), v, "node-1", nil, nil)
			resolves := false
			for _, s := range state.Services {
				for _, e := range s.Endpoints {
					resolves = resolves || e.Replica == id && e.Ready
				}
			}
			if routed := state.Routes[0].Backends[0].Ready; routed != test.ready || resolves != test.ready {
				t.Errorf("ready in the route: %t, in DNS: %t; want %t", routed, resolves, test.ready)
			}
			if Routes(r.State.Read(), v, "node-1")[0].Backends[0].Ready {
				t.Error("the status counts the replica as ready")
			}
		})
	}
}
