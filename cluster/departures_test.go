package cluster

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TestDepartures checks that a removed node stays until its replicas have moved, but no longer than
// MoveTime.
func TestDepartures(t *testing.T) {
	removed := &View{Cluster: desired.Cluster{Nodes: map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}}}
	for _, test := range []struct {
		name   string
		state  NodeState
		phase  Phase // phase of the node's only replica
		waited time.Duration
		want   bool
	}{
		{"runs something", NodeReady, Running, 0, false},
		{"has moved it all", NodeReady, Stopped, 0, true},
		{"has nearly had its time", NodeReady, Running, MoveTime - 1, false},
		{"had its time", NodeReady, Running, MoveTime, true},
		{"is down", NodeDown, Running, 0, true},
		{"cannot run anything", NodeNotReady, Running, 0, true},
		{"may still answer requests", NodeSuspect, Running, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := initialized(t)
			replica := testReplica(1, 1)
			r.must(&ApplyPlan{Create: []Replica{replica}})
			r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: replica.ID, Phase: test.phase}}})
			node, _ := r.state.Read().Node("node-1")
			node.State = test.state
			r.must(&UpdateNode{Node: node})
			var d Departures
			if test.waited > 0 && d.Due(r.state.Read(), removed, start)["node-1"] {
				t.Fatal("it leaves at once")
			}
			if due := d.Due(r.state.Read(), removed, start.Add(test.waited)); due["node-1"] != test.want || due["node-2"] {
				t.Errorf("who leaves: %v", due)
			}
		})
	}
}

// TestDeparturesAreTakenBack checks that MoveTime starts again if a removal is reverted and then
// repeated.
func TestDeparturesAreTakenBack(t *testing.T) {
	r := initialized(t)
	r.must(&ApplyPlan{Create: []Replica{testReplica(1, 1)}})
	removed, kept := new(View), new(View)
	removed.Cluster.Nodes = map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}
	var d Departures
	for i, view := range []*View{removed, kept, removed, nil} {
		if due := d.Due(r.state.Read(), view, start.Add(time.Duration(i)*MoveTime*2/3)); len(due) != 0 {
			t.Errorf("look %d: %v leave", i, due)
		}
	}
}
