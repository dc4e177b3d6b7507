package dryrun

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// TestUpgrades checks that a dry run names the nodes whose jacod version a change to cluster.yaml
// alters.
func TestUpgrades(t *testing.T) {
	running := &desired.Upgrade{Version: "v1.5.0", URL: "https://example.com/1"}
	for name, test := range map[string]struct {
		wanted *desired.Upgrade
		want   []string
	}{
		"unchanged":       {running, nil},
		"removed":         {nil, nil},
		"moved":           {&desired.Upgrade{Version: "v1.5.0", URL: "https://example.com/2"}, []string{"jacod will change from v1.4.0 to v1.5.0 on n2"}},
		"another version": {&desired.Upgrade{Version: "v1.6.0"}, []string{"jacod will change from v1.4.0 to v1.6.0 on n2", "jacod will change from v1.5.0 to v1.6.0 on n1, n3"}},
	} {
		p := &planner{plan: &Plan{}, Input: Input{State: &scheduler.Input{
			View:  &verified.View{Cluster: desired.Cluster{Upgrade: running}},
			Nodes: []cluster.Node{{Name: "n3", Version: "v1.5.0"}, {Name: "n2", Version: "v1.4.0"}, {Name: "n1", Version: "v1.5.0"}, {Name: "n4", Version: "v1.4.0"}},
		}}}
		p.upgrades(&verified.View{Cluster: desired.Cluster{Upgrade: test.wanted, Nodes: map[string]desired.NodeSettings{"n4": {Availability: desired.NodeRemoved}}}})
		for i := range test.want {
			test.want[i] += ", one node at a time; containers keep running, but the edge (mesh, DNS and ingress) restarts"
		}
		if !slices.Equal(p.plan.Warnings, test.want) {
			t.Errorf("%s: %q", name, p.plan.Warnings)
		}
	}
}
