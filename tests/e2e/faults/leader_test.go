package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// leaderKills is the number of times that the leader is killed, and fewKills is the number with
	// -short. Each kill happens at a random time during a rollout, which takes about rolloutTime.
	leaderKills = 20
	fewKills    = 2
	rolloutTime = 2 * time.Second
)

// leaderKilled kills the leader during a rollout. The next leader must finish the rollout.
func leaderKilled(f *trial) {
	calm := f.started("calm")
	rounds := leaderKills
	if testing.Short() {
		rounds = fewKills
	}
	for round := range rounds {
		leader := f.Leader()
		commit := f.push(leader, nil)
		after := time.Duration(f.random.Int64N(int64(rolloutTime)))
		f.pass(after)
		f.t.Logf("round %d: %s is killed %s after the push", round, leader.Name(), after)
		f.Kill(leader)
		f.newLeader(leader, f.Running())
		f.Start(leader)
		f.Settle(settleTime)
		for _, p := range f.Containers() {
			if p.Labels["sh.jaco.deployment"] == "busy" && p.Labels["sh.jaco.revision"] != commit {
				f.t.Errorf("round %d: a container on %s has revision %s, want %s", round, p.Node, p.Labels["sh.jaco.revision"], commit)
			}
		}
		f.unchanged(calm, "calm")
	}
}

// allKilled kills all daemons at once. After the restart they must adopt the running containers.
func allKilled(f *trial) {
	before := f.started("calm", "busy")
	f.Kill()
	f.unchanged(before, "calm", "busy")
	f.Start()
	f.Settle(settleTime)
	f.unchanged(before, "calm", "busy")
}

// quorumLost kills two of the three daemons. The third must keep its containers running, serve
// status, and report the missing voters.
func quorumLost(f *trial) {
	before := f.started("calm", "busy")
	left := f.follower()
	gone := f.but(left)
	accepted := left.Status().Sync.Accepted
	f.Kill(gone...)
	left.Eventually(settleTime, "status to name the missing voters", cutOff("1 more of the voters", gone[0].Name(), gone[1].Name()))
	f.push(left, nil)
	if said := left.JacoFails(1, "bootstrap", "token"); !strings.Contains(said, "cannot issue a token: the cluster has no leader") {
		f.t.Errorf("bootstrap token without quorum = %s, want a no-leader error", said)
	}
	status := left.Status()
	if status.Sync.Accepted != accepted || stage.FindService(status, "calm", "web") == nil || status.Nodes[0].HeartbeatAge != nil {
		f.t.Errorf("unexpected status without quorum:\n%s", stage.Summary(status))
	}
	f.unchanged(before, "calm", "busy")
	calm := f.started("calm")
	f.Start(gone...)
	f.Settle(settleTime)
	f.unchanged(calm, "calm")
}

// minorityCutOff isolates the leader from the network. The majority must continue without it. The
// isolated node must keep its containers running and report that it has no quorum.
func minorityCutOff(f *trial) {
	alone := f.Leader()
	rest := f.but(alone)
	kept, accepted := alone.Containers(), alone.Status().Sync.Accepted
	f.Check(f.Rig.Isolate(f.t.Context(), alone.Node))
	f.newLeader(alone, rest)
	commit := f.push(rest[0], nil)
	f.Eventually(settleTime, "the majority to run the pushed commit and replace the minority's replicas", runs(commit, alone.Name()), rest...)
	f.Eventually(settleTime, alone.Name()+" to be down", func(st *status.Status) (bool, string) {
		node := nodeIn(st, alone.Name())
		return node.State == cluster.NodeDown && node.Reason != "", stage.Summary(st)
	}, rest...)
	alone.Eventually(settleTime, "status to report that the node is cut off", cutOff(rest[0].Name(), rest[1].Name()))
	if got := alone.Status().Sync.Accepted; got != accepted {
		f.t.Errorf("the minority accepted commit %s without quorum", got)
	}
	if now := alone.Containers(); fmt.Sprint(ids(now)) != fmt.Sprint(ids(kept)) {
		f.t.Errorf("the minority ran %v and now runs %v", ids(kept), ids(now))
	}
	f.Check(f.Rig.Heal(f.t.Context()))
	f.Settle(settleTime)
}
