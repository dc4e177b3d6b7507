package edgestate

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestWireRoundTrip checks that states survive a round trip, and that unchanged routes are not sent
// again.
func TestWireRoundTrip(t *testing.T) {
	r, v := manyRoutes(t, 3)
	build := func() *State {
		t.Helper()
		e, ok := Build(r.State.Read(), v, "node-1", nil, nil)
		if !ok {
			t.Fatal("Build cannot determine the configuration")
		}
		return &e
	}
	var out Encoder
	var in Decoder
	pass := func(what string, e *State, most int) {
		t.Helper()
		data, err := out.Encode(e)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) > most {
			t.Errorf("%s: %d bytes, want %d at most", what, len(data), most)
		}
		got, err := in.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(e, got, clustertest.EquateAddresses, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%s (-sent +got):\n%s", what, diff)
		}
		if !got.Same(e) {
			t.Errorf("%s: the decoded state differs", what)
		}
	}
	whole := build()
	pass("first", whole, 100_000)
	pass("again", build(), 5_000)
	for _, replica := range r.State.Read().ReplicasOf("d1")[:1] {
		r.Must(&cluster.ApplyPlan{Stop: []string{replica.ID}})
	}
	stopped := build()
	if stopped.Same(whole) {
		t.Error("Same ignores a stopping replica")
	}
	routesAlone := *stopped
	routesAlone.Services = whole.Services
	if routesAlone.Same(whole) {
		t.Error("Same ignores a changed backend")
	}
	pass("a replica stops", stopped, 5_000)
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{
		{ID: cluster.ReplicaID("0123456789abcdef", "d2", "web", 1, 1), Phase: cluster.Failed}, {ID: cluster.ReplicaID("0123456789abcdef", "d2", "web", 2, 2), Phase: cluster.Failed},
	}})
	pass("a pool is empty", build(), 5_000)
	v.Deployments["d0"].Desired.Routes[7].Port = 9
	if moved := build(); !moved.Same(build()) || moved.Same(stopped) {
		t.Error("Same ignores a changed port, or reports equal states as different")
	}
	pass("a route has another port", build(), 100_000)
	v.Deployments["d0"].Desired.Routes = v.Deployments["d0"].Desired.Routes[1:]
	pass("a route is gone", build(), 100_000)
	routes := v.Deployments
	v.Deployments = map[string]*verified.Accepted{}
	pass("no route is left", build(), 5_000)
	v.Deployments = routes
	pass("all are back", build(), 100_000)
}

// TestWireWithoutRoutes checks that a state without routes is encoded as plain State JSON.
func TestWireWithoutRoutes(t *testing.T) {
	e, ok := Build(edgeRig(t).State.Read(), edgeView(), "node-1", nil, nil)
	if !ok {
		t.Fatal("Build cannot determine the configuration")
	}
	want, err := json.Marshal(&e)
	if err != nil {
		t.Fatal(err)
	}
	got, err := new(Encoder).Encode(&e)
	if err != nil || string(got) != string(want) {
		t.Errorf("%v:\n%s\n%s", err, got, want)
	}
}

func TestDecodeRejectsInvalidMessages(t *testing.T) {
	const route = `{"deployment":"d","route":{"domain":"a.example.com"}}`
	for text, want := range map[string]string{
		`{`:             "decode the edge's state",
		`{"kept":true}`: "",
		`{"kept":true,"pool_of":[0],"pools":[[]]}`:                                                "0 routes, but 1 backend pool indexes",
		`{"kept":true,"pooled_routes":[` + route + `],"pool_of":[1],"pools":[[]]}`:                "backend pool 1 is out of range",
		`{"kept":true,"pooled_routes":[` + route + `],"pool_of":[-1],"pools":[[]]}`:               "backend pool -1 is out of range",
		`{"kept":true,"pooled_routes":[` + route + `],"pools":[[]]}`:                              "1 routes, but 0 backend pool indexes",
		`{"kept":true,"pooled_routes":[{"deployment":"d","route":5}],"pool_of":[0],"pools":[[]]}`: "decode a route of d",
	} {
		_, err := new(Decoder).Decode([]byte(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
