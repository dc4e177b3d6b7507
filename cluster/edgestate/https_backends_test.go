package edgestate

import (
	"encoding/json"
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

// An older edge ignores Backend.HTTPS. It must find no backend rather than send plain HTTP.
func TestOlderEdgeSeesNoHTTPSBackend(t *testing.T) {
	e, changed := httpsState(t)
	data, err := new(Encoder).Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	var older struct {
		Pools  [][]Backend `json:"pools"`
		PoolOf []int       `json:"pool_of"`
	}
	if err := json.Unmarshal(data, &older); err != nil {
		t.Fatal(err)
	}
	if got := older.Pools[older.PoolOf[changed]]; len(got) > 0 {
		t.Errorf("an older edge sees %+v", got)
	}
	if got, err := new(Decoder).Decode(data); err != nil || !slices.Equal(got.Routes[changed].Backends, e.Routes[changed].Backends) {
		t.Errorf("the backends did not survive the round trip: %v", err)
	}
}
