package consensus

import (
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestPersistCancelsWhatItCannotWrite(t *testing.T) {
	full := errors.New("full")
	s := snapshot{failingState{full}}
	to := &sink{}
	if err := s.Persist(to); !errors.Is(err, full) || !to.canceled {
		t.Errorf("persist: %v, canceled %v", err, to.canceled)
	}
}

// Run fails if a snapshot from the leader cannot be loaded, because the node then has no usable
// state.
func TestSnapshotThatDoesNotLoadEndsRun(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	n.mustPropose("one")
	n.state.mu.Lock()
	n.state.load = func() error { return cluster.ErrCorrupt }
	n.state.mu.Unlock()
	if err := n.fsm.Restore(io.NopCloser(strings.NewReader(""))); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("restore: %v", err)
	}
	err := receive(t, n.ended)
	n.ended <- err // put it back for the rig's cleanup
	if !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("Run: %v, want %v", err, cluster.ErrCorrupt)
	}
}

func TestProposeRefusesWhatItCannotEncode(t *testing.T) {
	n := startSingleNode(t)
	n.rig.leader()
	before := n.Stats().LastIndex
	if _, err := n.Propose(t.Context(), cluster.Actor{Name: "\xff"}, event("x")); err == nil {
		t.Error("Propose accepted an actor name with invalid UTF-8")
	}
	if after := n.Stats().LastIndex; after != before {
		t.Errorf("the log went from %d to %d", before, after)
	}
}

// No raft goroutine keeps running after Run has returned.
func TestRunLeavesNoGoroutine(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	r.leader().mustPropose("one")
	for _, n := range r.nodes {
		n.state.waitFor(t, "one")
	}
	for _, n := range r.nodes {
		if err := n.stop(); err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	deadline := time.After(testTimeout)
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for {
		buffer := make([]byte, 1<<20)
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		if !strings.Contains(stacks, "hashicorp/raft") && !strings.Contains(stacks, "consensus.(*") {
			return
		}
		select {
		case <-again.C: // raft does not wait for its connection handlers
		case <-deadline:
			t.Fatalf("goroutines are left:\n%s", stacks)
		}
	}
}

// failingState is a State whose Save and Load fail with err.
type failingState struct{ err error }

func (f failingState) Apply(index uint64, _ []byte) cluster.Result {
	return cluster.Result{Index: index}
}

func (f failingState) Downgrade(c cluster.Command) cluster.Command { return c }
func (f failingState) Format() uint32                              { return cluster.FormatNewest }
func (f failingState) Permits(cluster.Command) error               { return nil }

func (f failingState) Date(_ cluster.Command, now time.Time) time.Time { return now }
func (f failingState) Save(io.Writer) error                            { return f.err }
func (f failingState) Load(io.Reader) error                            { return f.err }
