package liveness

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestDepartures checks that a removed node stays until its replicas have moved, but no longer than
// DepartureTimeout.
func TestDepartures(t *testing.T) {
	removed := &verified.View{Cluster: desired.Cluster{Nodes: map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}}}
	for _, test := range []struct {
		name   string
		state  cluster.NodeState
		phase  cluster.Phase // phase of the node's only replica
		waited time.Duration
		want   bool
	}{
		{"runs something", cluster.NodeReady, cluster.Running, 0, false},
		{"has moved it all", cluster.NodeReady, cluster.Stopped, 0, true},
		{"has nearly had its time", cluster.NodeReady, cluster.Running, DepartureTimeout - 1, false},
		{"had its time", cluster.NodeReady, cluster.Running, DepartureTimeout, true},
		{"is down", cluster.NodeDown, cluster.Running, 0, true},
		{"cannot run anything", cluster.NodeNotReady, cluster.Running, 0, true},
		{"may still answer requests", cluster.NodeSuspect, cluster.Running, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := clustertest.Initialized(t)
			replica := clustertest.Replica(1, 1)
			r.Must(&cluster.ApplyPlan{Create: []cluster.Replica{replica}})
			r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: replica.ID, Phase: test.phase}}})
			node, _ := r.State.Read().Node("node-1")
			node.State = test.state
			r.Must(&cluster.UpdateNode{Node: node})
			var d Departures
			if test.waited > 0 && d.Due(r.State.Read(), removed, nil, clustertest.Start)["node-1"] {
				t.Fatal("the node is due immediately")
			}
			if due := d.Due(r.State.Read(), removed, nil, clustertest.Start.Add(test.waited)); due["node-1"] != test.want || due["node-2"] {
				t.Errorf("who leaves: %v", due)
			}
		})
	}
}

// TestRevertedDepartureRestartsTimeout checks that DepartureTimeout starts again if a removal is
// reverted and then repeated.
func TestRevertedDepartureRestartsTimeout(t *testing.T) {
	r := clustertest.Initialized(t)
	r.Must(&cluster.ApplyPlan{Create: []cluster.Replica{clustertest.Replica(1, 1)}})
	removed, kept := new(verified.View), new(verified.View)
	removed.Cluster.Nodes = map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}
	var d Departures
	for i, view := range []*verified.View{removed, kept, removed, nil} {
		if due := d.Due(r.State.Read(), view, nil, clustertest.Start.Add(time.Duration(i)*DepartureTimeout*2/3)); len(due) != 0 {
			t.Errorf("look %d: %v leave", i, due)
		}
	}
}

// TestDepartureWaitsForHistory removes node-1 while node-2 reports its history every 20 seconds.
func TestDepartureWaitsForHistory(t *testing.T) {
	const step = 20 * time.Second
	r := clustertest.Initialized(t)
	for len(r.State.Read().Segments()) == 0 {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged}}})
	}
	removed := &verified.View{Cluster: desired.Cluster{Nodes: map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}}}
	lacks := func(n int) Heartbeat { return Heartbeat{Index: r.Index, History: HistoryGaps{Missing: n}} }
	for _, test := range []struct {
		name   string
		state  cluster.NodeState
		report func(i int) Heartbeat
		want   time.Duration
	}{
		{"complete", cluster.NodeReady, func(int) Heartbeat { return lacks(0) }, 0},
		{"copying", cluster.NodeReady, func(i int) Heartbeat { return lacks(30 - i) }, 30 * step},
		{"copying from a node without an engine", cluster.NodeNotReady, func(i int) Heartbeat { return lacks(30 - i) }, 30 * step},
		{"stalled", cluster.NodeReady, func(i int) Heartbeat { return lacks(max(30-i, 25)) }, 5*step + HistoryStallTimeout},
		{"no state yet", cluster.NodeReady, func(int) Heartbeat { return Heartbeat{} }, HistoryStallTimeout},
		{"endless", cluster.NodeReady, func(i int) Heartbeat { return lacks(1 + i%2) }, HistoryTimeout},
		{"down", cluster.NodeDown, func(i int) Heartbeat { return lacks(30 - i) }, 0},
	} {
		node, _ := r.State.Read().Node("node-1")
		node.State = test.state
		r.Must(&cluster.UpdateNode{Node: node})
		var d Departures
		waited := time.Duration(0)
		for ; waited <= HistoryTimeout; waited += step {
			heard := map[string]LastHeartbeat{"node-1": {Heartbeat: lacks(0)}, "node-2": {Heartbeat: test.report(int(waited / step))}}
			if d.Due(r.State.Read(), removed, heard, clustertest.Start.Add(waited))["node-1"] {
				break
			}
		}
		if waited != test.want {
			t.Errorf("%s: node-1 is due after %s, want %s", test.name, waited, test.want)
		}
	}
}
