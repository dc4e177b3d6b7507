package consensus

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

// startThreeNodes starts a three-node cluster in which every node has applied "one", and returns it
// with its leader.
func startThreeNodes(t *testing.T) (*rig, *testNode) {
	t.Helper()
	r := newRig(t, 3)
	r.bootstrap()
	leader := r.leader()
	leader.mustPropose("one")
	for _, n := range r.nodes {
		n.state.waitFor(t, "one")
	}
	return r, leader
}

// large returns a message that is too large for a full disk.
func large() string { return "large-" + strings.Repeat("x", 2000) }

// A leader that cannot store an entry steps down immediately, is not re-elected while the fault
// lasts, and catches up afterwards. A node with a full disk can still vote.
func TestLeaderWithFullDiskStepsDown(t *testing.T) {
	r, full := startThreeNodes(t)
	full.disk.refuse(largeWrites)
	begun := time.Now()
	_, err := full.propose(large())
	if !errors.Is(err, ErrDisk) || !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free space") {
		t.Fatalf("propose: %v, want %v and advice", err, ErrDisk)
	}
	second := r.leader(r.others(full)...)
	second.mustPropose("two")
	t.Logf("another leader has committed a write after %v", time.Since(begun))
	full.state.waitFor(t, "one two") // small entries still fit
	if fault := full.Stats().Fault; !errors.Is(fault, syscall.ENOSPC) {
		t.Errorf("a small entry has cleared the fault: %v", fault)
	}
	err = second.LeadershipTransferTo(r.ctx, full.name)
	for errors.Is(err, ErrNotLeader) { // a busy machine may hold several elections
		second = r.leader(r.others(full)...)
		err = second.LeadershipTransferTo(r.ctx, full.name)
	}
	if !errors.Is(err, ErrNotTransferred) {
		t.Errorf("transfer to the full node: %v, want %v", err, ErrNotTransferred)
	}
	second.mustPropose("three")
	for _, n := range r.nodes { // raft grants no vote to a candidate whose log is shorter
		n.state.waitFor(t, "one two three")
	}
	second = r.leader(r.others(full)...)

	// With the second leader gone, the node with the full disk must vote for the third node.
	third := r.others(second)[0]
	if third == full {
		third = r.others(second)[1]
	}
	hasCaughtUp := func() bool { return third.Stats().LastIndex >= full.Stats().LastIndex }
	for second.isolate(); !hasCaughtUp(); second.isolate() { // each election adds an entry
		second.heal()
		eventually(t, "the third node has every entry", hasCaughtUp)
	}
	if got := r.leader(full, third); got != third {
		t.Errorf("%s leads, whose disk is full", got.name)
	}
	third.mustPropose("four")
	second.heal()

	full.disk.refuse(nil)
	eventually(t, "the fault is cleared", func() bool { return full.Stats().Fault == nil })
	third.mustPropose(large())
	for _, n := range r.nodes {
		n.state.waitFor(t, "one two three four "+large())
	}
}

// A node whose disk fails every write grants no votes, because it cannot store them. It cannot
// enter a new term either, and trying must not block its raft.
func TestNodeWithoutADisk(t *testing.T) {
	r, broken := startThreeNodes(t)
	broken.disk.refuse(everything)
	if _, err := broken.propose("lost"); !errors.Is(err, ErrDisk) {
		t.Fatalf("propose: %v, want %v", err, ErrDisk)
	}
	others := r.others(broken)
	second := r.leader(others...)
	second.mustPropose("two")

	// One node is isolated and one cannot vote, so there is no leader.
	second.isolate()
	third := others[0]
	if third == second {
		third = others[1]
	}
	eventually(t, "the third stands for election", func() bool { return third.Stats().Role == "candidate" })
	eventually(t, "the leader steps down", func() bool { return !second.IsLeader() })
	if r.quorum() {
		t.Error("there is a quorum")
	}
	if _, err := broken.propose("x"); !errors.Is(err, ErrNotLeader) {
		t.Errorf("raft is blocked: %v", err)
	}

	broken.disk.refuse(nil)
	r.leader(broken, third).mustPropose("three")
	second.heal()
	for _, n := range r.nodes {
		n.state.waitFor(t, "one two three")
	}
}

// quorum reports whether any node knows of a leader with a majority.
func (r *rig) quorum() bool {
	for _, n := range r.nodes {
		if n.Quorum() {
			return true
		}
	}
	return false
}

func TestFollowerWithFullDiskLags(t *testing.T) {
	r, leader := startThreeNodes(t)
	follower := r.others(leader)[0]
	follower.disk.refuse(everything)
	leader.mustPropose("two")
	leader.mustPropose("three")
	eventually(t, "the follower reports a fault", func() bool { return follower.Stats().Fault != nil })
	if got := follower.state.messages(); got != "one" {
		t.Errorf("the follower has applied %q", got)
	}
	if !leader.IsLeader() || !follower.Quorum() {
		t.Error("the leader has gone")
	}
	follower.disk.refuse(nil)
	follower.state.waitFor(t, "one two three")
	eventually(t, "the fault is cleared", func() bool { return follower.Stats().Fault == nil })
}

// If the leader's state machine cannot store an entry, the rest of the cluster elects a new leader
// and continues.
func TestLeaderWithStuckStateIsMuted(t *testing.T) {
	for _, name := range []string{"raft goes on", "raft stands still"} {
		t.Run(name, func(t *testing.T) {
			r, stuck := startThreeNodes(t)
			stuck.state.refuse(cluster.ErrStorage)
			hold, release := blockUntilReleased(t)
			if name == "raft stands still" {
				stuck.disk.refuse(func(w write) bool {
					if len(w.entries) > 0 && strings.Contains(string(w.entries[0].Data), "held") {
						<-hold
					}
					return false
				})
			}
			var proposals sync.WaitGroup
			begun := time.Now()
			for _, message := range []string{"two", "held"} {
				proposals.Go(func() { _, _ = stuck.propose(message) })
				eventually(t, "the state is stuck", func() bool { return stuck.Stats().Fault != nil })
			}
			second := r.leader(r.others(stuck)...)
			second.mustPropose("three")
			t.Logf("another leader has committed a write after %v", time.Since(begun))
			if got := second.state.messages(); !strings.HasPrefix(got, "one two ") {
				t.Errorf("the new leader has %q", got)
			}
			release()
			stuck.state.refuse(nil)
			proposals.Wait()
			for _, n := range r.nodes {
				n.state.waitFor(t, second.state.messages())
			}
		})
	}
}

// blockUntilReleased returns a channel that blocks its readers until release is called or the test
// ends.
func blockUntilReleased(t *testing.T) (hold <-chan struct{}, release func()) {
	t.Helper()
	closed := make(chan struct{})
	release = sync.OnceFunc(func() { close(closed) })
	t.Cleanup(release)
	return closed, release
}

// refuse makes Apply return err. A nil err restores normal behavior.
func (m *memory) refuse(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apply = func(uint64, string) error { return err }
}

// refuseAt makes Apply treat the given message as an unknown command, like an older version.
func (m *memory) refuseAt(unknown string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apply = func(_ uint64, message string) error {
		if message == unknown {
			return cluster.ErrUnknownCommand
		}
		return nil
	}
}

// A leader whose disk hangs is muted, so that another node takes over.
func TestLeaderWithHangingDiskIsMuted(t *testing.T) {
	r := newRig(t, 3)
	r.hangTimeout = 2 * diskRetryInterval
	r.bootstrap()
	hanging := r.leader()
	hold, release := blockUntilReleased(t)
	hanging.disk.refuse(func(w write) bool {
		if len(w.entries) > 0 {
			<-hold
		}
		return false
	})
	done := make(chan error, 1)
	go func() {
		_, err := hanging.propose("late")
		done <- err
	}()
	second := r.leader(r.others(hanging)...)
	second.mustPropose("two")
	release()
	if err := receive(t, done); err == nil {
		t.Error("an unreplicated entry was acknowledged")
	}
	for _, n := range r.nodes {
		n.state.waitFor(t, "two")
	}
}

// A conflicting end of the log is kept until its replacement can be stored. Otherwise raft would
// wait forever for entries that it believes it still has.
func TestTruncationWaitsForReplacement(t *testing.T) {
	r, first := startThreeNodes(t)
	first.isolate()
	for _, message := range []string{"lost", "lost", "lost"} {
		if _, err := first.propose(message); err == nil {
			t.Fatal("a proposal without a majority succeeded")
		}
		if !first.IsLeader() {
			break
		}
	}
	eventually(t, "the leader steps down", func() bool { return !first.IsLeader() })
	kept := first.Stats().LastIndex
	second := r.leader(r.others(first)...)
	second.mustPropose("two")
	// The truncation would succeed, but storing the new entry would fail.
	asked := make(chan struct{}, 64)
	first.disk.refuse(func(w write) bool {
		if w.key == keyProbe && w.size >= probeSize || len(w.entries) > 0 {
			select {
			case asked <- struct{}{}:
			default:
			}
			return true
		}
		return false
	})
	first.heal()
	receive(t, asked)
	receive(t, asked)
	if last, err := first.guard.LastIndex(); err != nil || last != kept {
		t.Errorf("the log ends at %d, %v; it ended at %d", last, err, kept)
	}
	first.disk.refuse(nil)
	for _, n := range r.nodes {
		n.state.waitFor(t, "one two")
	}
}

// Run fails if raft has activated a membership change that it then cannot store.
func TestUnstoredMembershipChangeEndsRun(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	full := func(w write) bool { return w.size >= probeSize }
	n.disk.refuse(full)
	if err := n.AddNonvoter(t.Context(), "node-9", "127.0.0.1:9"); !errors.Is(err, ErrDisk) {
		t.Errorf("change on a full disk: %v, want %v", err, ErrDisk)
	}
	if got := membershipString(n); got != " node-1*" {
		t.Errorf("membership is%s", got)
	}
	n.disk.refuse(nil)
	eventually(t, "the fault is cleared", func() bool { return n.Stats().Fault == nil })
	n.rig.leader()

	n.disk.refuse(func(w write) bool { return len(w.entries) > 0 && w.entries[0].Type == raft.LogConfiguration })
	if err := n.AddNonvoter(t.Context(), "node-9", "127.0.0.1:9"); !errors.Is(err, ErrDisk) {
		t.Errorf("change that is refused half-way: %v, want %v", err, ErrDisk)
	}
	err := receive(t, n.ended)
	n.ended <- err // put it back for the rig's cleanup
	if !errors.Is(err, ErrDisk) || !strings.Contains(err.Error(), "restart jacod") {
		t.Errorf("Run: %v, want %v and advice", err, ErrDisk)
	}
	n.open()
	n.run()
	n.rig.leader()
	if got := membershipString(n); got != " node-1*" {
		t.Errorf("membership is%s after the restart", got)
	}
}

// Quorum is true on the leader and its followers, and becomes false soon after they lose contact.
func TestQuorum(t *testing.T) {
	r, leader := startThreeNodes(t)
	for _, n := range r.nodes {
		eventually(t, n.name+" knows of a leader", n.Quorum)
	}
	follower := r.others(leader)[0]
	follower.isolate()
	eventually(t, "the isolated follower reports no quorum", func() bool { return !follower.Quorum() })
	if !leader.Quorum() {
		t.Error("the leader lost its majority")
	}

	// A blocked raft never notices that its leader is gone, but Quorum must.
	still := r.others(leader)[1]
	hold, release := blockUntilReleased(t)
	held := make(chan struct{}, 1)
	still.disk.refuse(func(w write) bool {
		if len(w.entries) > 0 {
			select {
			case held <- struct{}{}:
			default:
			}
			<-hold
		}
		return false
	})
	proposed := make(chan error, 1)
	go func() {
		_, err := leader.propose("two")
		proposed <- err
	}()
	receive(t, held)
	leader.isolate()
	eventually(t, "the leader has no majority", func() bool { return !leader.Quorum() })
	eventually(t, "the blocked follower reports no quorum", func() bool { return !still.Quorum() })
	release()
	receive(t, proposed)
}
