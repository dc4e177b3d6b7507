package consensus

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

// The only voter wins the election even if it restarts with a version that cannot read the log. It
// must not do leader work, because it has replayed only part of the state.
func TestHaltedLeaderHasNoTerm(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	n.mustPropose("one")
	n.mustPropose("future")
	n.mustPropose("two")
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.open()
	n.state.refuseAt("future")
	var terms atomic.Int32
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- n.WhileLeader(ctx, func(context.Context) error {
			terms.Add(1)
			return nil
		})
	}()
	n.run()
	eventually(t, "it leads, and is halted", func() bool { return n.IsLeader() && n.Halted() != nil })
	eventually(t, "everything committed was passed to it", func() bool {
		s := n.Stats()
		return s.AppliedIndex == s.LastIndex
	})
	if err := n.barrier(ctx); !errors.Is(err, ErrHalted) {
		t.Errorf("the barrier of a halted state: %v, want %v", err, ErrHalted)
	}
	cancel()
	if err := receive(t, ended); err != nil || terms.Load() != 0 {
		t.Errorf("%d terms of a halted leader, %v", terms.Load(), err)
	}
	if got := n.state.messages(); got != "one" {
		t.Errorf("applied %q", got)
	}
}

// A leader that reaches an entry that it cannot read ends its term immediately, yields to another
// voter, and is not re-elected.
func TestHaltedLeaderStepsDown(t *testing.T) {
	r, leader := startThreeNodes(t)
	begun, over := make(chan struct{}), make(chan struct{})
	go func() {
		_ = leader.WhileLeader(r.ctx, func(ctx context.Context) error {
			close(begun)
			<-ctx.Done()
			close(over)
			return ctx.Err()
		})
	}()
	receive(t, begun)
	leader.state.refuseAt("future")
	if _, err := leader.propose("future"); !errors.Is(err, ErrHalted) {
		t.Errorf("propose: %v, want %v", err, ErrHalted)
	}
	receive(t, over)
	eventually(t, "another one leads", func() bool {
		for _, n := range r.others(leader) {
			if n.IsLeader() {
				return true
			}
		}
		return false
	})
	next := r.leader()
	if next == leader {
		t.Fatal("the halted node leads")
	}
	next.mustPropose("more")
	if err := next.LeadershipTransferTo(t.Context(), leader.name); err == nil && leader.IsLeader() {
		t.Error("the halted node took the leadership over")
	}
}

// A compacted log is unusable without its snapshot.
func TestLogWithoutItsSnapshotIsDamaged(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	n.mustPropose("one")
	compact(t, n)
	n.mustPropose("two")
	if err := errors.Join(n.stop(), os.RemoveAll(filepath.Join(n.dir, "raft", snapshotDir))); err != nil {
		t.Fatal(err)
	}
	n.open()
	n.run()
	err := receive(t, n.ended)
	n.ended <- err // put it back for the rig's cleanup
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "no snapshot") {
		t.Errorf("Run: %v, want %v", err, ErrDamaged)
	}
}

// A new format is recorded in the directory before the entry that activates it is stored. If
// recording fails, the entry is not stored.
func TestFormatIsRecordedBeforeItsFirstEntry(t *testing.T) {
	data, err := cluster.Encode(cluster.Entry{Time: epoch, Command: &cluster.SetFormat{Format: cluster.FormatRelease2}})
	if err != nil {
		t.Fatal(err)
	}
	full := errors.New("full")
	var noted []uint32
	answer := full
	f := &formats{raise: func(format uint32) error {
		noted = append(noted, format)
		return answer
	}}
	g, below := newTestGuard(t)
	g.beforeStore = f.recordEntries
	before := &raft.Log{Index: 1, Type: raft.LogCommand, Data: logEntry(t, 1, "x").Data}
	raises := &raft.Log{Index: 2, Type: raft.LogCommand, Data: data}
	if err := g.StoreLogs([]*raft.Log{before, raises}); !errors.Is(err, full) {
		t.Errorf("store: %v, want %v", err, full)
	}
	if last, err := below.LastIndex(); last != 0 || err != nil {
		t.Errorf("the log ends at %d, %v", last, err)
	}
	answer = nil
	if err := g.StoreLogs([]*raft.Log{before, raises}); err != nil {
		t.Error(err)
	}
	if len(noted) != 2 || noted[1] != cluster.FormatRelease2 {
		t.Errorf("recorded formats %v", noted)
	}
}
