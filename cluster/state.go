package cluster

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// State is the replicated state. One goroutine applies entries, and any number of goroutines may
// read concurrently.
type State struct {
	objects ObjectStore
	history *segmentAccess
	lookups commitLookups

	applying sync.Mutex // held by Apply and by Load while they write

	mu      sync.Mutex // guards the fields below
	tx      *tables    // read-only
	changed chan struct{}
}

// Result is the outcome of applying one entry.
type Result struct {
	// Index is the entry's raft index.
	Index uint64
	// Err is why the command was refused, or why applying must stop (Stops).
	Err error
	// Changed is true if the entry changed anything besides the audit log.
	Changed bool
	// Retired is true if the entry moved evidence into a segment, which is costly to replay.
	Retired bool
}

// position records how far the log has been applied.
type position struct {
	Index uint64
	Time  time.Time // applied time of the entry at Index
	Audit AuditHead
}

func positions() table[position] {
	return table[position]{
		in:  func(t *tables) *rows { return &t.positions },
		key: func(*position) string { return single },
	}
}

// readPosition returns the current position, which is zero if no entry has been applied.
func readPosition(tx *tables) position {
	if p := positions().get(tx, single); p != nil {
		return *p
	}
	return position{}
}

// NewState returns an empty state that uses the two stores. They need not be empty: existing
// content is reused if the log or a snapshot refers to it, and is harmless otherwise.
func NewState(store ObjectStore, segments SegmentStore) *State {
	return &State{objects: store, history: &segmentAccess{store: segments}, tx: new(tables), changed: make(chan struct{})}
}

// Apply applies the entry at index. Entries must arrive in log order, and an entry that was already
// applied is skipped. A refused command sets Result.Err and changes only the audit log. If
// Stops(Result.Err) is true, the state is unchanged and the caller must not apply further entries.
func (s *State) Apply(index uint64, data []byte) Result {
	s.applying.Lock()
	defer s.applying.Unlock()
	result := Result{Index: index}
	before := s.current()
	last := readPosition(before)
	if index <= last.Index {
		return result
	}
	entry, err := Decode(data)
	if Stops(err) {
		result.Err = err
		return result
	}
	t := &applier{objects: s.objects, segments: s.history.store, index: index, proposed: entry.Time, now: entry.Time}
	if t.now.Before(last.Time) {
		t.now = last.Time
	}
	t.tables = before.begin()
	if err == nil {
		err = t.apply(entry)
	}
	if Stops(err) {
		result.Err = err
		return result
	}
	if err != nil {
		t.tables, t.changed = before.begin(), false
	}
	if auditErr := t.record(entry, data, err); auditErr != nil {
		result.Err = auditErr
		return result
	}
	s.commit(t.tables)
	_, retires := entry.Command.(*RetireEvidence)
	result.Err, result.Changed, result.Retired = err, t.changed, retires && t.changed
	return result
}

// Read returns a snapshot of the current state.
func (s *State) Read() *Snapshot {
	return &Snapshot{tables: s.current(), objects: s.objects, history: s.history, state: s}
}

// Changed returns a channel that is closed when the next entry is applied or refused, or a snapshot
// is loaded. Call it before Read, so that no change is missed between the two calls.
func (s *State) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// WaitIndex blocks until index has been applied. If ctx ends first, the error wraps the context's
// cause.
func (s *State) WaitIndex(ctx context.Context, index uint64) error {
	for {
		changed := s.Changed()
		reached := s.Read().Index()
		if reached >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for raft index %d (reached %d): %w", index, reached, context.Cause(ctx))
		}
	}
}

// current returns the latest committed txn.
func (s *State) current() *tables {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tx
}

// commit makes a writable txn read-only and current, and wakes the goroutines that are waiting on
// Changed.
func (s *State) commit(t *tables) {
	t.stamp = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tx = t
	close(s.changed)
	s.changed = make(chan struct{})
}

func compareHash(a, b signing.Hash) int { return bytes.Compare(a[:], b[:]) }
