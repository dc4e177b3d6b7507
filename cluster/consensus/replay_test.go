package consensus

import "testing"

// TestReplayOmitsUncommittedEntries restarts a leader whose log ends with an entry that no other node has.
func TestReplayOmitsUncommittedEntries(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	n := r.leader()
	n.mustPropose("first")
	last := n.mustPropose("second").Index
	eventually(t, "the position is stored", func() bool { return n.stores.position(keyApplied).index == last })
	n.isolate()
	if _, err := n.propose("lost"); err == nil {
		t.Fatal("an isolated node committed an entry")
	}
	n.restart()
	receive(t, n.started)
	if err := n.Replay(); err != nil || n.state.messages() != "first second" {
		t.Fatalf("the state has %q; error: %v", n.state.messages(), err)
	}
	r.leader(r.others(n)...).mustPropose("third")
	n.heal()
	n.state.waitFor(t, "first second third")
}
