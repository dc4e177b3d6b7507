package verified

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/desired"
)

// drawNetworkUser returns a deployment with one network, which other deployments may share.
func drawNetworkUser(t *rapid.T, name string) *desired.Deployment {
	network := desired.Network{Name: "net", Engine: rapid.SampledFrom([]string{"", "shared"}).Draw(t, "engine"), Internal: rapid.Bool().Draw(t, "internal")}
	service := desired.Service{Name: "web"}
	service.Container.Networks = []desired.Attachment{{Network: network.Name}}
	return &desired.Deployment{Name: name, Networks: []desired.Network{network}, Services: []desired.Service{service}}
}

func TestNetworksAfterEqualsNetworks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		view := &View{}
		networks := view.NetworksAfter(nil, nil)
		for range 30 {
			next := &View{Deployments: map[string]*Accepted{}}
			if rapid.IntRange(0, 5).Draw(t, "cluster network") == 0 {
				next.Cluster.Networks = []desired.SharedNetwork{{Name: "shared"}}
			}
			for _, name := range []string{"a", "b"} {
				switch old, step := view.Deployments[name], rapid.IntRange(0, 5).Draw(t, "step"); {
				case step < 2:
					next.Deployments[name] = &Accepted{Name: name, Desired: drawNetworkUser(t, name), Previous: old}
				case step < 5 && old != nil:
					next.Deployments[name] = old
				}
			}
			view, networks = next, next.NetworksAfter(view, networks)
			if want := view.Networks(); !reflect.DeepEqual(networks, want) {
				t.Fatalf("got %v, want %v", networks, want)
			}
		}
	})
}
