package cluster

import (
	"strings"
	"testing"
)

// TestStatusOfUpgrade checks how a node's reason describes each stage of an upgrade.
func TestStatusOfUpgrade(t *testing.T) {
	for _, test := range []struct {
		beat *UpgradeBeat
		want string
	}{
		{nil, ""},
		{&UpgradeBeat{Version: "v2"}, ""},
		{&UpgradeBeat{Version: "v2", Done: true}, ""},
		{&UpgradeBeat{Version: "v2", Reason: "node n3 is Down"}, "the upgrade to jacod v2 waits: node n3 is Down"},
		{&UpgradeBeat{Version: "v2", Trial: true}, "jacod v2 is on trial"},
		{&UpgradeBeat{Version: "v2", GivenUp: true, Reason: "it ended"}, "jacod v2 was given up, and the version before runs: it ended"},
	} {
		soft := SoftStatus{Node: "n1", FromLeader: &LeaderStatus{Leader: "n1", Nodes: map[string]NodeSoft{"n2": {Heartbeat: Heartbeat{Upgrade: test.beat}}}}}
		reason := ""
		for _, n := range BuildStatus(StatusInput{Snapshot: grown(t).state.Read(), Soft: soft}).Nodes {
			if n.Name == "n2" {
				reason = n.Reason
			}
		}
		if !strings.Contains(reason, test.want) || test.want == "" && strings.Contains(reason, "v2") {
			t.Errorf("%+v: %q, want %q", test.beat, reason, test.want)
		}
	}
}
