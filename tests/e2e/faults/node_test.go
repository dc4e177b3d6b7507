package faults

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// elsewhereTime is the time limit for a lost node's replicas to run on other nodes. It allows 11 s
// for an election and for the node to become Down, plus 14 s for a busy machine.
const elsewhereTime = 25 * time.Second

// ids returns the sorted short IDs of the running containers.
func ids(containers []rig.Container) []string {
	var all []string
	for _, c := range containers {
		if c.State == "running" {
			all = append(all, c.ID[:12])
		}
	}
	slices.Sort(all)
	return all
}

// poweredOff powers off the leader. Its replicas must be started on the other nodes.
func poweredOff(f *trial) {
	gone := f.Leader()
	rest := f.but(gone)
	f.Check(gone.Node.PowerOff(f.t.Context()))
	start := time.Now()
	f.Eventually(elsewhereTime, "the lost node's replicas to run elsewhere", runs(f.Head(), gone.Name()), rest...)
	f.t.Logf("%s lost: all replicas run again after %s", gone.Name(), time.Since(start).Round(100*time.Millisecond))
	for _, p := range f.Containers() {
		if p.State != "running" {
			f.t.Errorf("on %s: %s", p.Node, p.Status)
		}
	}
	f.Check(gone.Node.PowerOn(f.t.Context()))
	f.Start(gone)
	f.Settle(settleTime)
}

// engineKilled kills one engine. Its containers keep running, so no replica may move.
func engineKilled(f *trial) {
	before := f.started("calm", "busy")
	m := f.follower()
	f.Check(m.Node.Engine.Kill(f.t.Context()))
	told := func(st *status.Status) (bool, string) {
		node := nodeIn(st, m.Name())
		return node.State == cluster.NodeNotReady && strings.Contains(node.Reason, "Docker Engine"), node.Reason + "\n" + stage.Summary(st)
	}
	f.Eventually(settleTime, m.Name()+" to be not ready because of its engine", told)
	f.pass(12 * time.Second) // longer than the timeout after which a silent node is down
	f.Eventually(settleTime, m.Name()+" to remain not ready", told)
	f.Check(m.Node.Engine.Start(f.t.Context()))
	f.Settle(settleTime)
	f.unchanged(before, "calm", "busy")
}

// wiped deletes a node's raft log, and then its whole data directory. The node must not take part
// in raft with an empty log, because it may already have voted. It must rejoin with a new token.
func wiped(f *trial) {
	m := f.follower()
	rest := f.but(m)
	f.Kill(m)
	raft := filepath.Join(m.DataDir, "raft")
	f.Check(os.Rename(raft, raft+".gone"))
	if err := m.Start(f.t.Context()); err == nil { // Start succeeds if the socket existed briefly
		select {
		case <-m.Proc().Done():
		case <-time.After(settleTime):
			f.T.Fatal("jacod kept running without its raft log")
		}
	}
	if said := m.Tail(3); !strings.Contains(said, "no raft log") {
		f.t.Errorf("jacod's log does not contain \"no raft log\":\n%s", said)
	}

	f.Check(m.Wipe(f.t.Context()))
	f.Start(m)
	if _, err := m.TryStatus(f.t.Context()); err == nil || !strings.Contains(err.Error(), "belongs to no cluster") {
		f.t.Errorf("status of a wiped node = %v, want \"belongs to no cluster\"", err)
	}
	f.Eventually(30*time.Second, m.Name()+" to be down", func(st *status.Status) (bool, string) {
		return nodeIn(st, m.Name()).State == cluster.NodeDown, stage.Summary(st)
	}, rest...)
	f.Join(m)
	f.Settle(settleTime)
	f.Eventually(settleTime, "three voters", func(st *status.Status) (bool, string) {
		return st.Cluster.Voters == 3, stage.Summary(st)
	})
}
