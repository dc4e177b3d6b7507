package edgestate

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestCommandGetsNoTraffic checks that a one-off command is a DNS client on its own node, but never a
// target of a name or a route.
func TestCommandGetsNoTraffic(t *testing.T) {
	r, name := edgeRig(t), cluster.ExecService("web")
	running(t, r, "shop", name, 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.0.18"})
	own, _ := Build(r.State.Read(), edgeView(), "node-1", nil, nil)
	both := onlyServices(own, name, "web")
	if len(both) != 2 {
		t.Fatalf("the services are %+v", both)
	}
	command, web := both[0], both[1]
	if len(command.Endpoints) != 1 || len(command.Networks) != len(web.Networks) || len(web.Endpoints) > 0 {
		t.Fatalf("the command is %+v, and its service %+v", command, web)
	}
	if e := command.Endpoints[0]; e.Ready || !e.Stopping || e.Addresses == "" {
		t.Errorf("the command's endpoint is %+v", e)
	}
	for _, at := range command.Networks {
		if len(at.Aliases) > 0 {
			t.Errorf("the command has the aliases %v", at.Aliases)
		}
	}
	if other, _ := Build(r.State.Read(), edgeView(), "node-2", nil, nil); len(onlyServices(other, name)) > 0 {
		t.Error("another node knows the command")
	}
}
