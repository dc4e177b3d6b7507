package mesh

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// TestHostPlannerEqualsBuildHost makes random changes, and compares the planner with a fresh plan.
func TestHostPlannerEqualsBuildHost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var planner hostPlanner
		state, local := shop(), local
		for range 20 {
			state = changedState(t, state)
			if rapid.IntRange(0, 9).Draw(t, "release") == 0 {
				local.Released = []netip.Prefix{state.Networks[0].Members[0]}[len(local.Released):]
			}
			got, gotErr := planner.build(state, local)
			want, wantErr := buildHost(state, local)
			if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
				t.Fatalf("got %+v, %v\nwant %+v, %v", got, gotErr, want, wantErr)
			}
		}
	})
}

// changedState returns a copy of a state with one random change.
func changedState(t *rapid.T, old *edgestate.State) *edgestate.State {
	state := *old
	state.Index++
	state.Nodes, state.Services = slices.Clone(old.Nodes), slices.Clone(old.Services)
	n := &state.Nodes[rapid.IntRange(0, len(state.Nodes)-1).Draw(t, "node")]
	s := &state.Services[rapid.IntRange(0, len(state.Services)-1).Draw(t, "service")]
	switch rapid.IntRange(0, 4).Draw(t, "change") {
	case 0:
		n.Down = !n.Down
	case 1:
		s.HostGateway = !s.HostGateway
	case 2:
		s.Endpoints = nil
	default:
		address := netip.AddrFrom4([4]byte{10, 64, 0, rapid.Byte().Draw(t, "address")})
		s.Endpoints = append(slices.Clone(s.Endpoints), edgestate.Endpoint{
			Node: n.Name, Addresses: cluster.NewNetworkAddresses(map[string]netip.Addr{state.Networks[0].Name: address}),
		})
	}
	return &state
}

func TestRemoteReplicaNeedsNoNewPlan(t *testing.T) {
	var planner hostPlanner
	state := *shop()
	before, err := planner.build(&state, local)
	if err != nil {
		t.Fatal(err)
	}
	state.Index, state.Services = state.Index+1, slices.Clone(state.Services)
	state.Services[0].Endpoints = append(slices.Clone(state.Services[0].Endpoints), edgestate.Endpoint{Node: "elsewhere"})
	if after, err := planner.build(&state, local); err != nil || &after.WireGuard.Peers[0] != &before.WireGuard.Peers[0] {
		t.Errorf("the plan was built again (error: %v)", err)
	}
}
