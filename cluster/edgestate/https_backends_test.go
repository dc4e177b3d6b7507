package edgestate

import (
	"slices"
	"testing"
)

// httpsState returns a state in which the route shop.example.com/ has just changed to HTTPS, and the
// index of that route. Slot 4 still runs the previous revision.
func httpsState(t *testing.T) (*State, int) {
	t.Helper()
	r, _ := routesRig(t)
	v := routesView()
	v.Deployments["shop"].Desired.Routes[1].HTTPS = true
	v.Deployments["shop"].Previous.Desired.Routes[0].Port = 8080
	e, ok := Build(r.State.Read(), v, "node-1", nil, nil)
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	return &e, slices.IndexFunc(e.Routes, func(r Route) bool { return r.Route.HTTPS })
}

func TestOldReplicasKeepTheirScheme(t *testing.T) {
	e, changed := httpsState(t)
	if len(e.Routes[changed].Backends) < 2 {
		t.Fatalf("backends: %+v", e.Routes[changed].Backends)
	}
	for i, route := range e.Routes {
		for _, b := range route.Backends {
			if want := i == changed && b.Slot != 4; b.HTTPS != want {
				t.Errorf("%s, slot %d: HTTPS = %v", route.Route.Key(), b.Slot, b.HTTPS)
			}
		}
	}
}
