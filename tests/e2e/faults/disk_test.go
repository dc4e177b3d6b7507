package faults

import (
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// diskFull fills the leader's disk. Another node must take over as leader.
func diskFull(f *trial) {
	full := f.Leader()
	rest := f.but(full)
	calm := f.started("calm")
	f.Check(full.FillDisk(f.t.Context()))
	commit := f.push(rest[0], map[string]string{"deployments/busy/notes": noise(512 << 10)})
	f.newLeader(full, rest)
	f.Eventually(settleTime, "the push to run, or to wait for "+full.Name(), runsOrWaits(commit, full.Name()), rest...)
	f.EventuallyAny(20*time.Second, full.Name()+" to report a full disk", func(st *status.Status) (bool, string) {
		node := nodeIn(st, full.Name())
		return strings.Contains(node.Reason, "no space left on device"), node.Reason + "\n" + stage.Summary(st)
	})
	if !full.Running() {
		f.t.Errorf("jacod on %s exited", full.Name())
		f.Check(full.FreeDisk(f.t.Context()))
		f.Start(full)
	}
	f.Check(full.FreeDisk(f.t.Context()))
	f.Settle(settleTime)
	f.unchanged(calm, "calm")
}

// movedOffFullDisk checks that a node accepts the commit that moves its volume away, although its disk is full.
func movedOffFullDisk(f *trial) {
	full := f.follower()
	to := f.but(full)[0]
	store := func(node string) map[string]string {
		return map[string]string{
			stage.Path("store"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1, Extra: "    volumes: [\"data:/data\"]\n"}) +
				"volumes: {data: {x-jaco-node: " + node + "}}\n",
			"deployments/store/notes": node + noise(256<<10), // more than the free pages of the node's files
		}
	}
	runsOn := func(node string) func(*status.Status) (bool, string) {
		return func(st *status.Status) (bool, string) {
			s := stage.FindService(st, "store", "web")
			return s != nil && slices.ContainsFunc(s.Replicas, func(r status.Replica) bool { return r.Node == node && r.Phase == cluster.Healthy }), stage.Summary(st)
		}
	}
	f.Deploy(store(full.Name()))
	f.Eventually(settleTime, "the store to run on "+full.Name(), runsOn(full.Name()))
	f.Check(full.FillDisk(f.t.Context()))
	f.Deploy(store(to.Name()))
	f.Eventually(settleTime, "the store to run on "+to.Name(), runsOn(to.Name()))
	f.Eventually(settleTime, "a warning about the disk", func(st *status.Status) (bool, string) {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		return strings.Contains(warnings, "node "+full.Name()+": ") && strings.Contains(warnings, "no space left"), warnings
	})
	f.Check(full.FreeDisk(f.t.Context()))
	f.Eventually(settleTime, "the warning to end", func(st *status.Status) (bool, string) {
		reason := nodeIn(st, full.Name()).Reason // may still mention the disk of the machine that runs the test
		return !strings.Contains(reason, "no space left"), reason
	})
}

// noise returns deterministic text that compresses poorly.
func noise(size int) string {
	var b strings.Builder
	state := uint64(1)
	for b.Len() < size {
		state = state*6364136223846793005 + 1442695040888963407
		b.WriteByte(byte('!' + state>>33%90))
	}
	return b.String()
}
