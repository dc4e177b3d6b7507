package edgestate

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func TestNetworkKeepsItsReachWhileThePreviewStops(t *testing.T) {
	r := edgeRig(t)
	view := edgeView()
	view.Deployments["shop"].Desired.Preview = &desired.Preview{ID: "1-1", Reach: &desired.Reach{}}
	open, _ := Build(r.State.Read(), view, "node-2", nil, nil)
	view = edgeView()
	delete(view.Deployments, "shop")
	closed, _ := Build(r.State.Read(), view, "node-2", nil, open.Summary())
	for when, state := range map[string]*State{"open": &open, "closed": &closed} {
		if n := indexState(state, state.Cluster, state.Node).networks["jaco_shop_back"]; n == nil || n.Reach == nil {
			t.Errorf("%s: the network is %+v", when, n)
		}
	}
}

// TestContainersWaitForTheReach uses an edge that ignores Network.Reach, as older versions do.
func TestContainersWaitForTheReach(t *testing.T) {
	r := newTrackerRig(t)
	r.changeReport(func(*Report) {})
	r.setNetwork("front", "10.64.0.16/28")
	r.changeState(func(e *State) { e.Networks[0].Reach = &desired.Reach{} })
	if _, missing := r.tracker.ReadySlices(r.state.Index, []string{"front"}); !strings.Contains(missing, "does not enforce the reach") {
		t.Errorf("without the rules, containers wait for %q", missing)
	}
	r.changeReport(func(report *Report) { report.Networks[0].Reach = r.state.Networks[0].ReachKey() })
	if _, missing := r.tracker.ReadySlices(r.state.Index, []string{"front"}); missing != "" {
		t.Errorf("with the rules, containers wait for %q", missing)
	}
}
