package verified

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func TestRouteNetwork(t *testing.T) {
	on := func(name string, networks ...string) desired.Service {
		s := desired.Service{Name: name}
		for _, network := range networks {
			s.Container.Networks = append(s.Container.Networks, desired.Attachment{Network: network})
		}
		return s
	}
	d := &desired.Deployment{Name: "shop", Services: []desired.Service{
		on("auth", "edge"), on("both", "default", "edge"), on("host", "host"), on("shared", "shared"), on("unrouted", "edge"), on("web", "bridge", "edge"),
	}}
	for _, name := range []string{"bridge", "edge", "host", "shared"} {
		d.Networks = append(d.Networks, desired.Network{Name: name, Engine: name, External: true})
	}
	d.Routes = []desired.Route{
		{Service: "both"}, {Service: "host"}, {Service: "shared"}, {Service: "web", Auth: &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "auth"}}},
	}
	view := &View{Deployments: map[string]*Accepted{"shop": {Name: "shop", Desired: d}}}
	view.Cluster.Networks = []desired.SharedNetwork{{Name: "shared"}}
	networks := view.Networks()
	for service, want := range map[string][]string{
		"auth": {"zz-jaco_shop_auth_routes"}, "both": {"jaco_shop_default"}, "host": nil, "shared": {"shared"}, "unrouted": nil, "web": {"zz-jaco_shop_web_routes"},
	} {
		if got := networks.Of(d, d.Service(service)); !slices.Equal(got, want) {
			t.Errorf("%s has the mesh networks %v, want %v", service, got, want)
		}
	}
	if !networks["zz-jaco_shop_web_routes"].Definition.Internal {
		t.Error("a route network must not give access to the outside")
	}
}
