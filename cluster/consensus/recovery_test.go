package consensus

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// membership returns servers with the given names. A trailing "*" marks a non-voter.
func membership(names ...string) []Server {
	var out []Server
	for _, name := range names {
		bare := strings.TrimSuffix(name, "*")
		out = append(out, Server{Name: bare, Address: bare + ":7000", Voter: bare == name})
	}
	return out
}

func TestPlanRecovery(t *testing.T) {
	end := cluster.LogEnd{Index: 100, Term: 7}
	three, five := membership("n1", "n2", "n3"), membership("n1", "n2", "n3", "n4", "n5", "n6*")
	answers := func(name string, index, term uint64) Survivor {
		return Survivor{Name: name, Log: cluster.LogEnd{Index: index, Term: term}}
	}
	for name, c := range map[string]struct {
		servers   []Server
		leader    string
		term      uint64 // defaults to 9
		survivors []Survivor
		want      string
	}{
		"two of three are lost": {servers: three, want: "epoch 1 from 12000000000: n3, without n1 n2, ahead"},
		"again":                 {servers: three, term: 12000000004, want: "epoch 2 from 22000000000: n3, without n1 n2, ahead"},
		"others live on": {
			servers: five, survivors: []Survivor{answers("n4", 100, 7), answers("n6", 100, 7)},
			want: "epoch 1 from 12000000000: n3 n4* n6*, without n1 n2 n5, ahead",
		},
		"one without a vote that is away stays": {servers: five, want: "epoch 1 from 12000000000: n3 n6*, without n1 n2 n4 n5, ahead"},
		"one without a vote has more": {
			servers: membership("n1", "n2", "n3", "n4*"), survivors: []Survivor{answers("n4", 101, 7)},
			want: "epoch 1 from 12000000000: n3 n4*, without n1 n2, ahead n4",
		},
		"one that got a vote later": {
			servers: membership("n1", "n2", "n3", "n4*"), survivors: []Survivor{{Name: "n4", Log: cluster.LogEnd{Index: 101, Term: 7}, Voter: true}},
			want: "node n4 has a longer log",
		},
		"a leader":   {servers: three, leader: "n1", want: "has a leader, n1"},
		"a majority": {servers: three, survivors: []Survivor{answers("n2", 100, 7)}, want: "n2 and n3 of the voters n1, n2, n3 are reachable: that is a majority"},
		"alone":      {servers: membership("n3", "n4*"), want: "that is a majority"},
		"no vote": {
			servers: membership("n1", "n2", "n3*", "n4"), survivors: []Survivor{answers("n4", 100, 7)},
			want: "node n3 is not a voter: run this on n4",
		},
		"voter lost":      {servers: membership("n1", "n3*"), want: "jaco bootstrap restore --target FILE"},
		"no voter at all": {servers: membership("n1", "n3*"), want: "no voter (n1) is reachable"},
		"a longer log":    {servers: five, survivors: []Survivor{answers("n4", 101, 7)}, want: "node n4 has a longer log (up to entry 101, this node up to 100): run this command on that node"},
		"a later term":    {servers: five, survivors: []Survivor{answers("n4", 90, 8)}, want: "node n4 has a longer log"},
		"recovered elsewhere": {
			servers: five, survivors: []Survivor{{Name: "n6", Log: end, Epoch: 1}},
			want: "node n6 belongs to a cluster that was already recovered",
		},
	} {
		in := RecoveryInput{Node: "n3", Term: max(c.term, 9), Log: end, Servers: c.servers, Leader: c.leader, Survivors: c.survivors}
		r, err := PlanRecovery(in)
		if err != nil {
			if !errors.Is(err, ErrNoRecovery) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v, want %q", name, err, c.want)
			}
			continue
		}
		var stay []string
		for _, s := range r.Servers {
			if !s.Voter {
				s.Name += "*"
			}
			stay = append(stay, s.Name)
		}
		got := fmt.Sprintf("epoch %d from %d: %s, without %s, ahead %s", r.Epoch, r.Term, strings.Join(stay, " "), strings.Join(r.Lost, " "), strings.Join(r.Ahead, " "))
		if strings.TrimSpace(got) != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// recoverOn plans a recovery on n, stops n, recovers the cluster there, and starts n again.
func (r *rig) recoverOn(n *testNode, alive ...*testNode) {
	r.t.Helper()
	eventually(r.t, "no leader is followed any more", func() bool { return !n.Quorum() })
	end, err := n.LogEnd()
	if err != nil {
		r.t.Fatal(err)
	}
	in := RecoveryInput{Node: n.name, Term: n.Term(), Log: end, Servers: n.Servers()}
	for _, other := range alive {
		in.Survivors = append(in.Survivors, Survivor{Name: other.name, Log: end})
	}
	plan, err := PlanRecovery(in)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := n.stop(); err != nil {
		r.t.Fatal(err)
	}
	n.open()
	for range 2 { // repeat it, as after a crash
		if err := n.Recover(plan); err != nil {
			r.t.Fatal(err)
		}
	}
	n.run()
}

// TestRecoveredClusterIgnoresOldMajority recovers a cluster after losing three of five voters. The
// three then return, and form a majority of their old membership. They must not disturb the
// recovered cluster.
func TestRecoveredClusterIgnoresOldMajority(t *testing.T) {
	r := newRig(t, 5)
	r.bootstrap()
	r.leader().mustPropose("one")
	survivor, other, lost := r.nodes[0], r.nodes[1], r.nodes[2:]
	for _, n := range r.nodes {
		n.state.waitFor(t, "one")
	}
	for _, n := range lost {
		n.stop()
	}
	r.recoverOn(survivor, other)
	if r.leader(survivor, other) != survivor {
		t.Fatal("the other survivor leads")
	}
	survivor.mustPropose("two")
	other.state.waitFor(t, "one two")
	if membershipString(survivor) != membershipString(other) || countVoters(survivor.Servers()) != 1 {
		t.Errorf("members are %s, and %s for the other survivor", membershipString(survivor), membershipString(other))
	}
	term := survivor.Term()

	for _, n := range lost {
		n.open()
		n.run()
	}
	old := r.leader(lost...)
	old.mustPropose("lie")
	for _, n := range lost {
		n.state.waitFor(t, "one lie")
		if EpochOf(n.Term()) != 0 {
			t.Errorf("%s is in term %d", n.name, n.Term())
		}
	}
	survivor.mustPropose("three")
	other.state.waitFor(t, "one two three")
	if survivor.Term() != term {
		t.Errorf("the survivor was disturbed: term %d, before %d", survivor.Term(), term)
	}
	survivor.restart()
	r.leader(survivor).mustPropose("four")
	other.state.waitFor(t, "one two three four")

	for _, n := range lost {
		n.CutOff("gone")
	}
	eventually(t, "the excluded nodes have no leader", func() bool {
		for _, n := range lost {
			if n.IsLeader() || n.Quorum() {
				return false
			}
		}
		return true
	})
	if err := lost[0].Halted(); !errors.Is(err, ErrCutOff) || !errors.Is(err, ErrHalted) {
		t.Errorf("Halted on a node that was cut off: %v", err)
	}
	if _, err := lost[0].propose("more"); !errors.Is(err, ErrHalted) {
		t.Errorf("Propose on a node that was cut off: %v", err)
	}
}

// TestRecoveryFromShorterLog checks that a node rebuilds its state if it has applied entries that
// the recovering node lacks.
func TestRecoveryFromShorterLog(t *testing.T) {
	r := newRig(t, 4)
	watcher := r.nodes[3]
	r.nodes = r.nodes[:3]
	r.bootstrap()
	r.nodes = append(r.nodes, watcher)
	watcher.join = true
	watcher.open()
	watcher.run()
	leader := r.leader(r.nodes[:3]...)
	if err := leader.AddNonvoter(r.ctx, watcher.name, watcher.address); err != nil {
		t.Fatal(err)
	}
	leader.mustPropose("one")
	for _, n := range r.nodes {
		n.state.waitFor(t, "one")
	}
	var survivor *testNode
	for _, n := range r.nodes[:3] {
		if n != leader {
			survivor = n
		}
	}
	survivor.isolate()
	leader.mustPropose("lost")
	watcher.state.waitFor(t, "one lost")
	for _, n := range r.nodes[:3] {
		if n != survivor {
			n.stop()
		}
	}
	r.recoverOn(survivor)
	survivor.heal()
	r.leader(survivor).mustPropose("two")
	if err := receive(t, watcher.ended); !errors.Is(err, ErrReplaced) {
		t.Fatalf("Run returned %v, want %v", err, ErrReplaced)
	}
	watcher.cancel = nil
	watcher.open()
	watcher.run()
	watcher.state.waitFor(t, "one two")
}
