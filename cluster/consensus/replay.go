package consensus

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// After a restart, raft loads the newest snapshot, and applies later entries only when a leader confirms that
// they are committed. To get by without a leader, a node stores which entry it has applied last.

// keyApplied is the key of that entry's position in raft's stable store.
const keyApplied = "jaco.applied"

// recordDelay is the shortest time between two writes of keyApplied.
const recordDelay = 500 * time.Millisecond

// recordApplied keeps keyApplied up to date until raft shuts down. A failure only shortens a later Replay.
func (c *Consensus) recordApplied(s *stores) {
	stored := s.position(keyApplied)
	for {
		select {
		case <-c.fsm.advanced:
		case <-c.faults.closing:
			return
		}
		if at := c.fsm.position(); stored.isBefore(at) && s.setPosition(keyApplied, at) == nil {
			stored = at
		}
		select {
		case <-time.After(recordDelay):
		case <-c.faults.closing:
			return
		}
	}
}

// Replay applies the entries that this node had applied before it restarted, from its own log. Raft later passes
// them to the state again, which skips them.
func (c *Consensus) Replay() error {
	_, finish, err := c.beginOperation()
	if err != nil {
		return err
	}
	defer finish()
	c.mu.Lock()
	s := c.stores
	c.mu.Unlock()
	end := s.position(keyApplied)
	if end.index <= c.fsm.position().index {
		return nil
	}
	// Two logs with the same term at an index are identical up to that index.
	var entry raft.Log
	if err := s.bolt.GetLog(end.index, &entry); err != nil || entry.Term != end.term {
		return fmt.Errorf("the raft log no longer has entry %d, which this node had applied", end.index)
	}
	for done := false; !done && err == nil; {
		done, err = c.fsm.replayNext(checkedLog{s.bolt}, end.index)
	}
	return err
}

// replayNext applies the next entry of the log, and reports whether the state includes the entry last.
func (f *fsm) replayNext(log raft.LogStore, last uint64) (done bool, err error) {
	f.applying.Lock()
	defer f.applying.Unlock()
	next := f.position().index + 1
	if err := f.faults.haltError(); err != nil || next > last {
		return true, err
	}
	var entry raft.Log
	if err := log.GetLog(next, &entry); err != nil {
		return false, fmt.Errorf("read entry %d of the raft log: %w", next, err)
	}
	if entry.Type == raft.LogCommand {
		if result := f.state.Apply(next, entry.Data); cluster.Stops(result.Err) {
			return false, fmt.Errorf("apply entry %d of the raft log: %w", next, result.Err)
		}
	}
	f.applied.Store(&logPosition{entry.Term, next})
	return false, nil
}

// position returns the newest entry that the state includes.
func (f *fsm) position() logPosition {
	if at := f.applied.Load(); at != nil {
		return *at
	}
	return logPosition{}
}

// noteApplied records that the state includes an entry. The caller holds f.applying.
func (f *fsm) noteApplied(entry *raft.Log) {
	if entry.Index > f.position().index {
		f.applied.Store(&logPosition{entry.Term, entry.Index})
		wait.Wake(f.advanced)
	}
}
