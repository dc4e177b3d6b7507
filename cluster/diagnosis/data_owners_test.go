package diagnosis

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestDataOwners(t *testing.T) {
	shared := desired.Network{Name: "proxy", Engine: "proxy", External: true}
	private := desired.Network{Name: "default"}
	route := []desired.Route{{Domain: "example.com"}}
	db := spec("db", "1")
	db.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	view := viewOf(nil)
	for _, d := range []*desired.Deployment{
		{Name: "shop", Routes: route, Networks: []desired.Network{private, shared}},
		{Name: "shopdb", Services: []desired.Service{db}, Networks: []desired.Network{shared}},
		{Name: "blog", Services: []desired.Service{db}, Networks: []desired.Network{shared}, Routes: route},
		{Name: "reports", Services: []desired.Service{db}, Networks: []desired.Network{private}},
		{Name: "worker", Networks: []desired.Network{shared}},
	} {
		d.Volumes = []desired.Volume{{Name: "data"}}
		view.Deployments[d.Name] = &verified.Accepted{Name: d.Name, Desired: d}
	}
	for name, want := range map[string][]string{"shop": {"shopdb"}, "blog": {"blog", "shopdb"}} {
		if got := dataOwners(view, name); !slices.Equal(got, want) {
			t.Errorf("the data of %s is in %q, want %q", name, got, want)
		}
	}
}
