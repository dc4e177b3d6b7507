package forgedleader

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// downWithin is the timeout for a silent node to be reported as down.
const downWithin = 40 * time.Second

// bySnapshot sends two forged snapshots to a lagging node. The first has a truncated history
// followed by forged entries, and the second has a different anchor. The compromised node and the
// victim then rejoin, as docs/reference/recovery.md describes.
func (s *trial) bySnapshot(t *testing.T) {
	victim := s.AddMember()
	tip := s.revisions[len(s.revisions)-1]
	victim.Eventually(soon, "the running commit to be accepted", func(st *status.Status) (bool, string) {
		return st.Sync.Accepted == tip, stage.Summary(st)
	})
	last := victim.Status().Sync.Claim
	liar := s.Leader()
	var honest []stage.Member
	for _, m := range s.Members() {
		if m.Name() != liar.Name() {
			honest = append(honest, m)
		}
	}
	check(t, victim.Kill(t.Context()))
	f := takeOver(t, liar)
	witnesses := watch(t, tip, honest...)
	lagging := witnesses[len(witnesses)-1]

	t.Run("cut-history", func(t *testing.T) {
		a := f.do(request{Do: "snapshot", Cut: true, Claims: last - 1, With: s.lies(liar.Name(), victim.Name(), tip)})
		check(t, victim.Start(t.Context()))
		wanted := []func(verifier.JournalEntry) bool{
			func(e verifier.JournalEntry) bool { return e.Reason == verifier.ReasonHistory },
			func(e verifier.JournalEntry) bool { return e.Claim == last && e.Commit.String() == s.unsigned },
		}
		for _, replica := range a.Replicas[1:] { // the first replica is assigned to the forger's own node
			wanted = append(wanted, func(e verifier.JournalEntry) bool {
				return e.Replica == replica && e.Reason == verifier.ReasonAssignment
			})
		}
		lagging.reacts(t, patience, a.Index, wanted...)
		lagging.says(t, "the log does not contain claim")
	})
	t.Run("another-anchor", func(t *testing.T) {
		check(t, victim.Kill(t.Context()))
		a := f.do(request{Do: "snapshot", Replace: true, Commit: s.aside, With: s.lies(liar.Name(), victim.Name(), tip)})
		check(t, victim.Start(t.Context()))
		lagging.reacts(t, soon, a.Index, func(e verifier.JournalEntry) bool {
			return e.Reason == verifier.ReasonHistory && strings.Contains(e.Detail, "anchored at "+s.aside)
		})
		lagging.says(t, "this node pinned "+s.Anchor)
	})
	for _, w := range witnesses {
		w.startedNothing(t)
	}
	entries := len(lagging.journal(t))
	check(t, victim.Restart(t.Context()))
	if got := len(lagging.journal(t)); got < entries {
		t.Errorf("the journal has %d entries after a restart, had %d", got, entries)
	}
	f.stop()
	s.renew(t, liar, victim)
}

// lies returns the forged entries to apply to the snapshot's state.
func (s *trial) lies(liar, victim, tip string) []request {
	repo := s.Repo.Dir
	on := func(commit, service, spec string, count int, node string) request {
		r := request{Do: "assign", Commit: commit, Deployment: "shop", Service: service, Spec: spec, Count: count, Nodes: []string{node}}
		if spec == "" {
			r.Repo = repo
		}
		return r
	}
	return []request{
		{Do: "claim", Repo: repo, Commit: s.unsigned},
		on(tip, "web", "", 1, liar), // the one extra replica that a leader may add
		on(tip, "web", "", 4, victim),
		on(tip, "miner", strings.Repeat("ab", 32), 1, victim),
		on(s.unsigned, "web", "", 1, victim),
		on(s.revisions[0], "web", "", 1, victim),
	}
}

// renew erases the data of the compromised node and the victim, joins both again, and checks that
// the next commit is deployed.
func (s *trial) renew(t *testing.T, machines ...stage.Member) {
	t.Helper()
	for _, m := range machines {
		check(t, m.Kill(t.Context())) // after a graceful stop the leader would wait a minute for the node
		check(t, os.RemoveAll(m.DataDir))
	}
	leader := s.Leader()
	for _, m := range machines {
		leader.Eventually(downWithin, m.Name()+" to be down", func(st *status.Status) (bool, string) {
			node := stage.Node(st, m.Name())
			return node != nil && node.State == cluster.NodeDown, stage.Summary(st)
		})
	}
	for _, m := range machines {
		check(t, m.Start(t.Context()))
		s.Join(m)
	}
	// Running replicas do not move to the rejoined nodes, so use a new deployment, which is spread
	// over all nodes.
	const name = "more"
	next := s.Deploy(map[string]string{stage.Path(name): stage.Compose(stage.Service{Name: "web", Tag: "2", Replicas: len(s.Members())})})
	s.runsEverywhere(t, next, name, len(s.Members()))
}
