package consensus

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// newTestGuard returns a guard over an in-memory faultyDisk. The guard behaves as if raft were
// running.
func newTestGuard(t *testing.T) (*guard, *faultyDisk) {
	t.Helper()
	memory := raft.NewInmemStore()
	below := &faultyDisk{disk: struct {
		raft.LogStore
		raft.StableStore
	}{memory, memory}}
	faults := newFaults("dir", testConfig(t, "dir", "node-1", "a:1").Logger)
	faults.raftRunning.Store(true)
	return newGuard(below, faults, acceptAllEntries), below
}

func entries(first, last uint64) []*raft.Log {
	var out []*raft.Log
	for i := first; i <= last; i++ {
		out = append(out, &raft.Log{Index: i, Term: 1, Data: []byte("data")})
	}
	return out
}

// A partly written vote must not look like a granted vote. Raft repeats a stored vote without
// checking the candidate.
func TestVoteIsWrittenAtomically(t *testing.T) {
	g, below := newTestGuard(t)
	vote := func(term uint64, name string) error {
		if err := g.SetUint64([]byte(keyLastVoteTerm), term); err != nil {
			return err
		}
		return g.Set([]byte(keyLastVoteName), []byte(name))
	}
	written := func() (uint64, string) {
		term, _ := g.GetUint64([]byte(keyLastVoteTerm))
		name, _ := g.Get([]byte(keyLastVoteName))
		return term, string(name)
	}
	if err := vote(3, "b"); err != nil {
		t.Fatal(err)
	}
	if term, name := written(); term != 3 || name != "b" {
		t.Fatalf("wrote %s in term %d", name, term)
	}
	for _, refused := range []string{keyLastVoteName, keyLastVoteTerm} {
		below.refuse(func(w write) bool { return w.key == refused })
		if err := vote(5, "c"); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("without %s: %v", refused, err)
		}
		if term, name := written(); term == 5 {
			t.Errorf("without %s: a vote for %s in term %d", refused, name, term)
		}
	}
	below.refuse(nil)
	if err := vote(5, "c"); err != nil {
		t.Fatal(err)
	}
	if term, name := written(); term != 5 || name != "c" {
		t.Errorf("wrote %s in term %d", name, term)
	}
}

// At startup raft rewrites the term that it has read, which must succeed on a full disk.
func TestKnownTermNeedsNoDisk(t *testing.T) {
	g, below := newTestGuard(t)
	g.faults.raftRunning.Store(false)
	if err := g.SetUint64([]byte(keyCurrentTerm), 4); err != nil {
		t.Fatal(err)
	}
	below.refuse(everything)
	if err := g.SetUint64([]byte(keyCurrentTerm), 4); err != nil {
		t.Errorf("the same term: %v", err)
	}
	if err := g.SetUint64([]byte(keyCurrentTerm), 5); err == nil {
		t.Error("another term was written")
	}
	if g.term.Load() != 4 || newGuard(below, g.faults, acceptAllEntries).term.Load() != 4 {
		t.Errorf("term %d", g.term.Load())
	}
}

// startWatch runs guard.watch in the test's synctest bubble until end is called.
func startWatch(t *testing.T, g *guard) (end func()) {
	t.Helper()
	ended := make(chan struct{})
	go func() {
		g.watch()
		close(ended)
	}()
	return func() {
		close(g.faults.closing)
		<-ended
	}
}

// A fault lasts until a write as large as the failed one succeeds. guard.watch detects that by
// probing.
func TestFaultLastsUntilThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, below := newTestGuard(t)
		end := startWatch(t, g)
		entry := entries(1, 1)
		entry[0].Data = make([]byte, 1<<20)
		below.refuse(func(w write) bool { return w.size > 100_000 })
		if err := g.StoreLogs(entry); err == nil {
			t.Fatal("the write succeeded, want a disk error")
		}
		if err := g.StoreLogs(entries(1, 9)); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			g.faults.wait()
			synctest.Wait()
			if g.faults.current() == nil {
				t.Error("the fault was cleared too early")
			}
			if err := g.checkWritable(); err != nil {
				t.Errorf("checkWritable: %v", err)
			}
		}
		below.refuse(nil)
		g.faults.wait()
		synctest.Wait()
		if err := g.faults.current(); err != nil {
			t.Errorf("the fault was not cleared: %v", err)
		}
		if left, err := g.Get([]byte(keyProbe)); err != nil || len(left) > 8 {
			t.Errorf("%d bytes of the probe are left, %v", len(left), err)
		}
		end()
	})
}

// checkWritable times out on a disk that hangs.
func TestDiskThatHangsIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, below := newTestGuard(t)
		end := startWatch(t, g)
		hold := make(chan struct{})
		below.refuse(func(write) bool { <-hold; return false })
		for range 3 {
			begun := time.Now()
			if err := g.checkWritable(); !errors.Is(err, errHangs) || time.Since(begun) != testWriteTimeout {
				t.Errorf("%v after %v, want %v after %v", err, time.Since(begun), errHangs, testWriteTimeout)
			}
		}
		close(hold)
		synctest.Wait()
		if err := g.checkWritable(); err != nil {
			t.Error(err)
		}
		end()
		<-time.After(2 * recentWriteWindow)
		if err := g.checkWritable(); !errors.Is(err, ErrNotRunning) {
			t.Errorf("after the end: %v, want %v", err, ErrNotRunning)
		}
	})
}

// If the log is truncated but storing the replacement fails, although the probe succeeded, raft's
// view of the log is wrong. That is a fatal fault.
func TestHalfReplacedEndIsFatal(t *testing.T) {
	g, below := newTestGuard(t)
	if err := g.StoreLogs(entries(1, 9)); err != nil {
		t.Fatal(err)
	}
	last := func() uint64 {
		index, err := g.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		return index
	}
	below.refuse(func(w write) bool { return len(w.entries) > 0 })
	if err := g.DeleteRange(5, 9); err != nil || last() != 9 {
		t.Fatalf("the truncation was not deferred: %v, %d", err, last())
	}
	if err := g.StoreLogs(entries(5, 6)); err == nil {
		t.Fatal("the write succeeded, want a disk error")
	}
	err := receive(t, g.faults.ended)
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "from entry 5 on") {
		t.Errorf("fatal fault is %v", err)
	}

	// Old entries are deleted immediately, even if the range covers the whole log.
	below.refuse(nil)
	if err := g.DeleteRange(1, 2); err != nil {
		t.Fatal(err)
	}
	if first, err := g.FirstIndex(); err != nil || first != 3 {
		t.Errorf("the log begins at %d, %v", first, err)
	}
	if err := g.DeleteRange(3, last()); err != nil || last() != 0 {
		t.Errorf("the log ends at %d, %v", last(), err)
	}
	if err := g.StoreLogs(entries(10, 12)); err != nil || last() != 12 {
		t.Errorf("the log ends at %d, %v", last(), err)
	}
}

// The gate rejects requests while raft is blocked, so that connections do not pile up.
func TestGateRefusesWhatRaftDoesNotTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{rpcs: make(chan raft.RPC), closed: make(chan struct{})}
		if err := g.deliver(raft.RPC{}); !errors.Is(err, errStuck) {
			t.Errorf("deliver: %v, want %v", err, errStuck)
		}
		answers := make(chan raft.RPCResponse, 1)
		snapshot := strings.NewReader("the rest of a snapshot")
		refuse(raft.RPC{Reader: snapshot, RespChan: answers}, errStuck)
		if answer := <-answers; !errors.Is(answer.Error, errStuck) || snapshot.Len() > 0 {
			t.Errorf("answer %v, %d bytes are left", answer.Error, snapshot.Len())
		}
		close(g.closed)
		if err := g.deliver(raft.RPC{}); !errors.Is(err, raft.ErrTransportShutdown) {
			t.Errorf("deliver: %v, want %v", err, raft.ErrTransportShutdown)
		}
	})
}

// acceptAllEntries is a guard.beforeStore function that accepts all entries.
func acceptAllEntries([]*raft.Log) error { return nil }
