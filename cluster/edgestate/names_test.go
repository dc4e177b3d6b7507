package edgestate

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestEndpointNames(t *testing.T) {
	r, view := edgeRig(t), edgeView()
	web := view.Deployments["shop"].Desired.Service("web")
	web.TemplateLabels, web.Container.Hostname = map[string]string{}, "web{{.Task.Slot}}-{{.Node.Hostname}}"
	id := running(t, r, "shop", "web", 3, "node-2", cluster.ReplicaReport{Phase: cluster.Running, Addresses: "front=10.32.16.18"})
	state, _ := Build(r.State.Read(), view, "node-1", nil, nil)
	if got, want := onlyServices(state, "web")[0].Endpoints[0].Names, []string{"shop_web.3." + id, "web3-node-2"}; !slices.Equal(got, want) {
		t.Errorf("names = %v, want %v", got, want)
	}
}
