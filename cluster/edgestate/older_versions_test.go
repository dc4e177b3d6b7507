package edgestate

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// loginView returns routesView with a login on shop.example.com/web. Its service also has an open
// route on another domain, and so does a service that only shares the domain.
func loginView() *verified.View {
	v := routesView()
	shop := v.Deployments["shop"].Desired
	shop.Routes[3].Auth = &desired.RouteAuth{Basic: "users"}
	shop.Routes = append(shop.Routes, routeTo("www.example.com", "/", "web", 8080), routeTo("api.example.com", "/", "api", 80))
	return v
}

func loginState(t *testing.T, r *clustertest.Rig) *State {
	t.Helper()
	e, ok := Build(r.State.Read(), loginView(), "node-1", nil, nil)
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	return &e
}

// checkOlderEdge checks which routes have backends for an edge that ignores unknown fields.
func checkOlderEdge(t *testing.T, e *State, backendsOf func(route int) []Backend) {
	t.Helper()
	var served []string
	for i := range e.Routes {
		if len(backendsOf(i)) > 0 {
			served = append(served, e.Routes[i].Route.Domain+e.Routes[i].Route.Path)
		}
	}
	if want := []string{"", "api.example.com/"}; !slices.Equal(served, want) {
		t.Errorf("an older edge serves %q, want %q", served, want)
	}
}

func TestOlderEdgeReceivesNoProtectedBackend(t *testing.T) {
	r, _ := routesRig(t)
	e := loginState(t, r)
	var encoder Encoder
	var decoder Decoder
	var older struct {
		Pools  [][]Backend `json:"pools"`
		PoolOf []int       `json:"pool_of"`
	}
	open, _ := Build(r.State.Read(), routesView(), "node-1", nil, nil)
	for _, state := range []*State{&open, e, e} { // the last message omits the routes
		data, err := encoder.Encode(state)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(data, &older); err != nil {
			t.Fatal(err)
		}
		if got, err := decoder.Decode(data); err != nil || !got.Same(state) {
			t.Errorf("the state did not survive the round trip: %v", err)
		}
	}
	checkOlderEdge(t, e, func(i int) []Backend { return older.Pools[older.PoolOf[i]] })
}

func TestOlderEdgeReadsNoProtectedBackend(t *testing.T) {
	r, _ := routesRig(t)
	e := loginState(t, r)
	data, err := json.Marshal(e.ForDisk())
	if err != nil {
		t.Fatal(err)
	}
	var older State
	if err := json.Unmarshal(data, &older); err != nil {
		t.Fatal(err)
	}
	checkOlderEdge(t, e, func(i int) []Backend { return older.Routes[i].Backends })
	var stored Stored
	if err := json.Unmarshal(data, &stored); err != nil || !stored.Restore().Same(loginState(t, r)) || !e.Same(loginState(t, r)) {
		t.Errorf("the state did not survive the round trip: %v", err)
	}
}

func TestOldIngressIsMarked(t *testing.T) {
	r, _ := routesRig(t)
	expect := func(when string, want ...string) {
		t.Helper()
		e := loginState(t, r)
		var marked []string
		for _, n := range e.Nodes {
			if n.OldIngress {
				marked = append(marked, n.Name)
			}
		}
		for _, s := range e.Services {
			if s.Protected {
				marked = append(marked, s.Name)
			}
		}
		if !slices.Equal(marked, want) {
			t.Errorf("%s: %q are marked, want %q", when, marked, want)
		}
	}
	expect("one version")
	old, _ := r.State.Read().Node("node-2")
	old.Version = "5095a4cb"
	r.Must(&cluster.UpdateNode{Node: old})
	expect("two versions", "node-2", "web")
	r.Must(&cluster.SetFormat{Format: cluster.FormatRelease3})
	expect("two versions with logins")
}

func TestOldEdgeIsReported(t *testing.T) {
	r, _ := routesRig(t)
	open, _ := Build(r.State.Read(), routesView(), "node-1", nil, nil)
	for _, test := range []struct {
		name           string
		state          *State
		enforces, want bool
	}{
		{"old edge", loginState(t, r), false, true},
		{"current edge", loginState(t, r), true, false},
		{"old edge without logins", &open, false, false},
	} {
		tracker := NewTracker(time.Time{})
		tracker.RecordReport(&Report{EnforcesLogins: test.enforces}, time.Time{})
		tracker.SetDesired(test.state, test.state.Index, 1, time.Time{})
		if got := tracker.Mesh().OldEdge; got != test.want {
			t.Errorf("%s: OldEdge = %v", test.name, got)
		}
	}
}
