package edgestate

import (
	"encoding/json"
	"testing"
)

// checkBackendNodes checks that the route at each index has one backend, on the given node.
func checkBackendNodes(t *testing.T, e *State, nodes ...string) {
	t.Helper()
	if len(e.Routes) != len(nodes) {
		t.Fatalf("%d routes, want %d", len(e.Routes), len(nodes))
	}
	for i, node := range nodes {
		if got := e.Routes[i].Backends; len(got) != 1 || got[0].Node != node {
			t.Errorf("route %d has the backends %+v, want one on %s", i, got, node)
		}
	}
}

func TestStoredProtectedBackends(t *testing.T) {
	const file = `{"routes":[{"backends":[{"node":"open"}]},{}],"protected_backends":{"1":[{"node":"login"}]}}`
	var stored Stored
	if err := json.Unmarshal([]byte(file), &stored); err != nil {
		t.Fatal(err)
	}
	checkBackendNodes(t, stored.Restore(), "open", "login")
}

func TestDecodePoolsOfPreviousRelease(t *testing.T) {
	const message = `{"kept":true,"pooled_routes":[{"route":{}},{"route":{}},{"route":{}}],"pool_of":[0,1,2],
		"pools":[[{"node":"open"}],null,null],
		"https_pools":{"1":[{"node":"https"}]},"protected_pools":{"2":[{"node":"login"}]}}`
	checkBackendNodes(t, must(new(Decoder).Decode([]byte(message)))(t), "open", "https", "login")
}
