package consensus

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

// compact takes a snapshot and removes all entries that it covers from the node's log.
func compact(t *testing.T, n *testNode) {
	t.Helper()
	config := n.raft.ReloadableConfig()
	config.TrailingLogs = 0
	if err := errors.Join(n.raft.ReloadConfig(config), n.Snapshot(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// A state of 50 MiB (5 MiB with -short) reaches a node that was isolated and a node that has lost
// its disk.
func TestLargeSnapshotIsInstalled(t *testing.T) {
	r := newRig(t, 3)
	leader := r.form()
	lagging, wiped := r.nodes[1], r.nodes[2]
	leader.mustPropose("one")
	for _, n := range r.nodes {
		n.state.waitFor(t, "one")
	}
	lagging.isolate()
	if err := errors.Join(wiped.stop(), os.RemoveAll(wiped.dir)); err != nil {
		t.Fatal(err)
	}
	leader.mustPropose("ballast")
	compact(t, leader)
	leader.mustPropose("two")

	begun := time.Now()
	lagging.heal()
	wiped.join = true
	wiped.open()
	wiped.run()
	for _, n := range []*testNode{lagging, wiped} {
		n.state.waitFor(t, "one ballast two")
		if n.state.loads == 0 || len(n.state.ballast) != ballastSize() || !bytes.Equal(n.state.ballast, leader.state.ballast) {
			t.Errorf("%s has %d bytes after %d loads", n.name, len(n.state.ballast), n.state.loads)
		}
	}
	t.Logf("2 × %d MiB after %v", ballastSize()>>20, time.Since(begun))
	if !leader.IsLeader() {
		t.Error("the leader has changed")
	}
}

// startLaggingFollower returns a leader and an isolated follower that can catch up only from a
// snapshot. It compacts both other nodes, because the leader may change on a slow machine.
func startLaggingFollower(t *testing.T) (leader, away *testNode) {
	t.Helper()
	r, leader := startThreeNodes(t)
	away = r.others(leader)[0]
	away.isolate()
	leader.mustPropose("two")
	for _, n := range r.others(away) {
		n.state.waitFor(t, "one two")
		compact(t, n)
	}
	return leader, away
}

// If a follower cannot load a snapshot, its Run returns the reason, and the other nodes continue.
func TestBadSnapshotEndsTheFollower(t *testing.T) {
	leader, away := startLaggingFollower(t)
	away.state.mu.Lock()
	away.state.load = func() error { return cluster.ErrCorrupt }
	away.state.mu.Unlock()
	away.heal()
	err := receive(t, away.ended)
	away.ended <- err // put it back for the rig's cleanup
	if !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("Run: %v, want %v", err, cluster.ErrCorrupt)
	}
	leader.mustPropose("three")
}

// Loading a snapshot is retried until the state machine's disk has free space. Afterwards the FSM
// behaves as before: an unknown command still halts it.
func TestSnapshotWaitsForRoom(t *testing.T) {
	leader, away := startLaggingFollower(t)
	attempts := 0
	away.state.mu.Lock()
	away.state.load = func() error {
		if attempts++; attempts < 3 {
			return cluster.ErrStorage
		}
		return nil
	}
	away.state.mu.Unlock()
	away.heal()
	eventually(t, "the follower reports a storage fault", func() bool { return errors.Is(away.Stats().Fault, cluster.ErrStorage) })
	away.state.waitFor(t, "one two")
	eventually(t, "the fault is cleared", func() bool { return away.Stats().Fault == nil })
	eventually(t, "the membership of the snapshot is known", func() bool {
		index, present := away.fsm.members.get()
		return index > 0 && len(present) == 3
	})

	away.state.refuse(cluster.ErrUnknownCommand)
	leader.mustPropose("three")
	eventually(t, "it is halted", func() bool { return errors.Is(away.Halted(), cluster.ErrUnknownCommand) })
}

// Run fails if a snapshot cannot be reopened for a retry.
func TestSnapshotThatIsGoneEndsRun(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	gone := errors.New("gone")
	n.state.mu.Lock()
	n.state.load = func() error { return cluster.ErrStorage }
	n.state.mu.Unlock()
	source := storedSnapshot{io.NopCloser(&bytes.Buffer{}), &raft.SnapshotMeta{}, func() (io.ReadCloser, error) { return nil, gone }}
	if err := n.fsm.Restore(source); !errors.Is(err, gone) || !errors.Is(err, cluster.ErrStorage) {
		t.Errorf("restore: %v", err)
	}
	err := receive(t, n.ended)
	n.ended <- err // put it back for the rig's cleanup
	if !errors.Is(err, gone) {
		t.Errorf("Run: %v, want %v", err, gone)
	}
}
