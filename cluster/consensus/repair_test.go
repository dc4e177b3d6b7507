package consensus

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// flipBit changes one bit in every stored copy of a message in a stopped node's log.
func (n *testNode) flipBit(message string) {
	n.rig.t.Helper()
	path := filepath.Join(n.cfg.Dir, logFile)
	data, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(data, []byte(message)) {
		n.rig.t.Fatalf("%s lacks %q: %v", path, message, err)
	}
	flipped := []byte(message)
	flipped[len(flipped)-1] ^= 1
	if err := os.WriteFile(path, bytes.ReplaceAll(data, []byte(message), flipped), 0o600); err != nil {
		n.rig.t.Fatal(err)
	}
}

// restartWithFlippedBit stops the node, damages its log and starts it again.
func (n *testNode) restartWithFlippedBit(message string) {
	n.rig.t.Helper()
	if err := n.stop(); err != nil {
		n.rig.t.Fatal(err)
	}
	n.flipBit(message)
	n.open()
	n.run()
}

func TestDamagedEntryIsFetchedAgain(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	leader := r.leader()
	damaged := r.others(leader)[0]
	for _, message := range []string{"first", "second", "third"} {
		leader.mustPropose(message)
	}
	damaged.state.waitFor(t, "first second third")
	damaged.restartWithFlippedBit("second")
	damaged.state.waitFor(t, "first second third")
	eventually(t, "the repair has ended", func() bool { return damaged.Fault() == nil })

	damaged.isolate() // the log must be whole without a leader's help
	damaged.restart()
	receive(t, damaged.started)
	if fault := damaged.Fault(); fault != nil {
		t.Errorf("after a restart: %v", fault)
	}
}

// TestRepairKeepsCommittedEntries damages one of the two copies of a committed entry. The damaged
// node and the node that never had the entry are a majority, but must not elect a leader.
func TestRepairKeepsCommittedEntries(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	r.leader().mustPropose("first")
	holder := r.leader()
	damaged, behind := r.others(holder)[0], r.others(holder)[1]
	behind.state.waitFor(t, "first")
	behind.isolate()
	holder.mustPropose("second")
	damaged.state.waitFor(t, "first second")
	holder.state.waitFor(t, "first second")
	holder.isolate()
	damaged.restartWithFlippedBit("second")
	damaged.restart() // the node must remember the loss
	receive(t, damaged.started)
	if fault := damaged.Fault(); !errors.Is(fault, errRepairing) {
		t.Fatalf("the fault is %v", fault)
	}
	gate := &gate{guard: damaged.guard, faults: damaged.faults, members: damaged.fsm.members}
	if err := gate.checkMayLead(); err == nil {
		t.Error("the damaged node may lead")
	}
	vote := &raft.RequestVoteRequest{Term: damaged.Term(), LastLogTerm: damaged.Term(), LastLogIndex: behind.LastIndex()}
	if err := gate.checkCandidate(raft.RPC{Command: vote}); err == nil {
		t.Error("the damaged node may vote for the node without the entry")
	}
	behind.heal()
	holder.heal()
	for _, n := range r.nodes {
		n.state.waitFor(t, "first second")
	}
}

func TestDamagedEntryOfOnlyVoter(t *testing.T) {
	r := newRig(t, 1)
	r.bootstrap()
	n := r.leader()
	n.mustPropose("first")
	n.restartWithFlippedBit("first")
	err := receive(t, n.ended)
	n.cancel = nil
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), logFile) || !strings.Contains(err.Error(), "jaco bootstrap restore") {
		t.Errorf("Run: %v", err)
	}
}

func TestDamagedEntryInSnapshotIsDropped(t *testing.T) {
	r := newRig(t, 1)
	r.bootstrap()
	n := r.leader()
	n.mustPropose("first")
	if err := n.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.mustPropose("second")
	n.restartWithFlippedBit("first")
	n.state.waitFor(t, "first second")
	if damage, err := (&stores{guard: n.guard, snapshots: raft.NewInmemSnapshotStore()}).findDamage(); err != nil || damage.needed != 0 {
		t.Errorf("the log is still damaged: %+v, %v", damage, err)
	}
}

func TestDiscard(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	leader := r.leader()
	n := r.others(leader)[0]
	leader.mustPropose("first")
	n.state.waitFor(t, "first")
	if err := n.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	leader.mustPropose("second")
	n.state.waitFor(t, "first second")
	if !n.Discard() || !errors.Is(n.Halted(), ErrDiverged) {
		t.Fatalf("no restart was requested; halted: %v", n.Halted())
	}
	n.isolate()
	n.restart()
	receive(t, n.started)
	if err := n.Replay(); err != nil || n.state.messages() != "" || !errors.Is(n.Fault(), errRepairing) {
		t.Fatalf("the state has %q, the fault is %v, and Replay returned %v", n.state.messages(), n.Fault(), err)
	}
	n.heal()
	n.state.waitFor(t, "first second")
	eventually(t, "the repair has ended", func() bool { return n.Fault() == nil })
	if n.Discard() || !strings.Contains(n.Halted().Error(), "again after a repair") {
		t.Errorf("a second repair followed at once; halted: %v", n.Halted())
	}
}
