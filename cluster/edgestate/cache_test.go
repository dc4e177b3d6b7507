package edgestate

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestCacheEqualsBuildFromScratch follows random histories. After each step, the cached build must equal
// a build from scratch, and the edge must decode the same state from the stream.
func TestCacheEqualsBuildFromScratch(t *testing.T) {
	seeds := uint64(100)
	if testing.Short() {
		seeds = 12
	}
	seen := map[string]bool{}
	for seed := range seeds {
		followHistory(t, seed, seen)
	}
	for _, feature := range []string{
		"patch", "whole", "down", "auth pool", "scraper", "ready backend", "no routes", "removed deployment", "rollback", "hold", "replacing",
	} {
		if !seen[feature] {
			t.Errorf("no history covers %q", feature)
		}
	}
}

func followHistory(t *testing.T, seed uint64, seen map[string]bool) {
	t.Helper()
	h := newHistory(t, seed)
	var cache Cache
	var encoder Encoder
	var decoder Decoder
	var previous, received *State
	var previousText, receivedText string
	for step := range 300 {
		h.step()
		s := h.State.Read()
		got, ok := cache.Build(s, h.view, "node-1", h.overlay, previous)
		want, _ := Build(s, h.view, "node-1", h.overlay, previous)
		if !ok || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d, step %d (-from scratch +cached):\n%s", seed, step, cmp.Diff(want, got, clustertest.EquateAddresses))
		}
		encode := encoder.encodePatch
		if h.IntN(10) == 0 {
			encode = encoder.Encode
		}
		data, err := encode(&got)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := decoder.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		gotText, decodedText := stateText(t, &got), stateText(t, decoded)
		if decodedText != gotText {
			if diff := cmp.Diff(&got, decoded, clustertest.EquateAddresses, cmpopts.EquateEmpty()); diff != "" {
				t.Fatalf("seed %d, step %d (-sent +decoded):\n%s", seed, step, diff)
			}
		}
		if previous != nil && (stateText(t, previous) != previousText || stateText(t, received) != receivedText) {
			t.Fatalf("seed %d, step %d: an earlier state was modified", seed, step)
		}
		previous, previousText, received, receivedText = &got, gotText, decoded, decodedText
		recordFeatures(seen, h, &got, data)
		if h.IntN(20) == 0 { // the previous state of a restarted jacod, or of another cluster
			previous = pick(h, got.Summary(), &State{})
			previousText = stateText(t, previous)
		}
	}
}

func stateText(t *testing.T, e *State) string {
	t.Helper()
	text, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// recordFeatures records the cases that a state and its message cover.
func recordFeatures(seen map[string]bool, h *history, e *State, message []byte) {
	record := func(feature string, found bool) { seen[feature] = seen[feature] || found }
	record("patch", isPatch(message))
	record("whole", !isPatch(message))
	record("no routes", e.Routes == nil)
	record("auth pool", len(e.AuthPools) > 0 && len(e.AuthPools[0].Backends) > 0)
	record("scraper", e.Metrics != nil && len(e.Metrics.Scrapers) > 0)
	for _, n := range e.Nodes {
		record("down", n.Down)
	}
	for i := range e.Services {
		record("removed deployment", h.view.Deployments[e.Services[i].Deployment] == nil)
	}
	for i := range e.Routes {
		record("replacing", e.Routes[i].Replacing)
		record("ready backend", len(e.Routes[i].Backends) > 0 && e.Routes[i].Backends[0].Ready)
	}
	s := h.State.Read()
	record("hold", verified.ScheduledView(s, h.view).Deployments["b"] != h.view.Deployments["b"] && h.view.InForce(s.DeploymentStatuses()) == h.view)
	for _, status := range s.DeploymentStatuses() {
		record("rollback", h.view.Deployments[status.Name].RunsEarlierRevision(status))
	}
}

// TestReplicaChangeTouchesOneDeployment checks that a change to one replica recomputes only its own
// deployment, and that the size of the message does not depend on the other deployments.
func TestReplicaChangeTouchesOneDeployment(t *testing.T) {
	sizes := map[int]int{}
	for _, deployments := range []int{10, 40} {
		r, v := manyRoutes(t, deployments)
		var cache Cache
		var encoder Encoder
		var states [3]*State
		var previous *State
		for i := range states {
			if i == 2 { // the second build has seen the services of the first
				r.Must(&cluster.ApplyPlan{Stop: []string{r.State.Read().ReplicasOf("d1")[0].ID}})
			}
			e, _ := cache.Build(r.State.Read(), v, "node-1", nil, previous)
			data, err := encoder.encodePatch(&e)
			if err != nil {
				t.Fatal(err)
			}
			states[i], previous, sizes[deployments] = &e, &e, len(data)
		}
		recomputed := map[string]bool{}
		for i, route := range states[2].Routes {
			if identityOf(route.Backends) != identityOf(states[1].Routes[i].Backends) {
				recomputed[route.Deployment] = true
			}
		}
		if got := fmt.Sprint(recomputed); got != "map[d1:true]" {
			t.Errorf("%d deployments: recomputed %s, want only d1", deployments, got)
		}
	}
	if sizes[40] > sizes[10]+10 || sizes[40] > 2000 {
		t.Errorf("message sizes by number of deployments = %v, want them equal and under 2000", sizes)
	}
}
