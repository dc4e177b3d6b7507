package consensus

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// form bootstraps the first node and lets the others join as non-voters.
func (r *rig) form() *testNode {
	r.t.Helper()
	first := r.nodes[0]
	first.open()
	if err := first.Bootstrap(); err != nil {
		r.t.Fatal(err)
	}
	first.run()
	r.leader(first)
	for _, n := range r.others(first) {
		n.join = true
		n.open()
		n.run()
		if err := first.AddNonvoter(r.ctx, n.name, n.address); err != nil {
			r.t.Fatal(err)
		}
	}
	return first
}

func TestJoin(t *testing.T) {
	r := newRig(t, 3)
	first := r.form()
	first.mustPropose("one")
	joined := r.nodes[1]
	joined.state.waitFor(t, "one")
	if joined.Stats().Role != "follower" || joined.Stats().Voters != 1 || len(joined.Servers()) != 3 {
		t.Errorf("joined as %+v among %+v", joined.Stats(), joined.Servers())
	}

	// An existing log is used, with or without Join.
	for _, join := range []bool{true, false} {
		joined.join = join
		joined.restart()
		eventually(t, "it has contact with its leader", joined.Quorum)
		joined.state.waitFor(t, "one")
	}

	// A promoted node votes and can become the leader.
	for _, n := range r.others(first) {
		if err := first.Promote(r.ctx, n.name); err != nil {
			t.Fatal(err)
		}
	}
	first.isolate()
	second := r.leader(r.others(first)...)
	second.mustPropose("two")
	first.heal()
	first.state.waitFor(t, "one two")
}

// A joining node starts no election while it waits for the leader. It would otherwise form a
// cluster of its own.
func TestJoiningNodeStartsNoElection(t *testing.T) {
	n := newRig(t, 1).nodes[0]
	n.join = true
	n.open()
	timedOut := make(chan struct{}, 16)
	n.cfg.Logger = slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
		if strings.Contains(string(line), "no known peers, aborting election") {
			timedOut <- struct{}{}
		}
	}), nil))
	n.run()
	receive(t, timedOut)
	if stats := n.Stats(); stats.Role != "follower" || stats.Term != 0 || stats.LastIndex != 0 {
		t.Errorf("a node without a configuration: %+v", stats)
	}
	if n.Quorum() || n.Servers() != nil {
		t.Errorf("a joining node reports a quorum or the servers %+v", n.Servers())
	}

	// After a restart the node still has no state, and still needs Join.
	n.restart()
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.join = false
	n.open()
	if has, err := n.HasState(); has || err != nil {
		t.Errorf("has state = %v, %v", has, err)
	}
	if err := n.Run(t.Context()); !errors.Is(err, ErrNoState) {
		t.Errorf("Run without Join: %v, want %v", err, ErrNoState)
	}
}

// Join allows an empty directory, but not a damaged one.
func TestJoinRefusesDamage(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	n.mustPropose("one")
	if err := errors.Join(n.Snapshot(t.Context()), n.stop(), os.Remove(logPath(n))); err != nil {
		t.Fatal(err)
	}
	n.join = true
	n.open()
	if err := n.Run(t.Context()); !errors.Is(err, ErrDamaged) {
		t.Errorf("Run: %v, want %v", err, ErrDamaged)
	}
	if _, err := os.Stat(logPath(n)); err == nil {
		t.Error("a log was created")
	}
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}
