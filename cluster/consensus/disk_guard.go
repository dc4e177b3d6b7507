package consensus

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// guard wraps raft's log store and stable store. It works around three ways in which raft
// mishandles disk errors:
//
//   - Raft panics if it cannot write its term or read an entry. The guard retries writing the term
//     until it succeeds. If a raft goroutine cannot continue, the guard ends that goroutine with
//     runtime.Goexit, so that raft can still shut down. With several voters, the transport wrapper
//     (gate) usually prevents this situation.
//   - Raft truncates a conflicting end of the log before it stores the replacement. If storing
//     fails, raft acts as if it still had the old entries. The guard defers the truncation until
//     the replacement arrives, and first checks that the replacement fits on the disk.
//   - Raft writes the term of a vote before the candidate's name. If the second write failed, the
//     old name would be paired with the new term, and raft would grant that candidate its vote
//     without checks. The guard writes the name first.
//
// After a failed write, the disk counts as faulty until a write of at least the same size succeeds.
// A full disk often accepts the few bytes of a vote, but not the next entry.
type guard struct {
	store  disk
	faults *faults
	// beforeStore is called before entries are stored. If it returns an error, they are not stored.
	beforeStore func([]*raft.Log) error
	// beforeTruncate is called before the end of the log is removed, with the index of the first
	// entry to remove. If it returns an error, the log is not truncated.
	beforeTruncate func(first uint64) error
	term           atomic.Uint64 // the current term, as stored on disk
	// writeFailed notifies the watch goroutine of a failed write. testWrites carries requests for a
	// test write from checkWritable to that goroutine.
	writeFailed chan struct{}
	testWrites  chan chan<- error

	// pendingTruncate is the range of a deferred truncation. pendingVoteTerm is the term of a vote
	// whose candidate name has not been written yet. Only raft's main goroutine uses them.
	pendingTruncate struct{ first, last uint64 }
	pendingVoteTerm *uint64

	storing atomic.Pointer[time.Time] // start of the StoreLogs call in progress, or nil
	testing atomic.Pointer[time.Time] // start of the test write in progress, or nil

	mu         sync.Mutex // guards the fields below
	lastWrite  time.Time  // time of the last successful write
	failedSize int        // size in bytes of the largest failed write, or 0 if the disk is healthy
}

var (
	_ raft.LogStore    = (*guard)(nil)
	_ raft.StableStore = (*guard)(nil)
)

// The keys under which raft stores its term and its last vote.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteName = "LastVoteCand"
)

const (
	// keyProbe is the key for the guard's test writes.
	keyProbe = "jaco.probe"
	// A faulty disk counts as healthy again once a test write as large as the failed write
	// succeeds. probeSize and probeLimit are the minimum and maximum size of that test write.
	probeSize  = 64 << 10
	probeLimit = 16 << 20
	// voteSize is the nominal size of a term or a vote.
	voteSize = 64
	// entrySize is the estimated overhead of an entry, in addition to its data.
	entrySize = 128
	// recentWriteWindow is how long after a successful write the disk is assumed to be writable.
	recentWriteWindow = 100 * time.Millisecond
	// testWriteTimeout is how long checkWritable waits for its test write.
	testWriteTimeout = time.Second
)

// errHangs means that a test write timed out. The node then stays out of elections.
var errHangs = errors.New("the disk does not respond")

func newGuard(store disk, faults *faults, before func([]*raft.Log) error) *guard {
	g := &guard{
		store: store, faults: faults, beforeStore: before, beforeTruncate: func(uint64) error { return nil },
		writeFailed: make(chan struct{}, 1), testWrites: make(chan chan<- error),
	}
	if term, err := store.GetUint64([]byte(keyCurrentTerm)); err == nil {
		g.term.Store(term)
	}
	return g
}

// FirstIndex implements raft.LogStore.
func (g *guard) FirstIndex() (uint64, error) { return g.store.FirstIndex() }

// LastIndex implements raft.LogStore.
func (g *guard) LastIndex() (uint64, error) { return g.store.LastIndex() }

// GetLog implements raft.LogStore.
func (g *guard) GetLog(index uint64, entry *raft.Log) error {
	err := g.store.GetLog(index, entry)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || !g.faults.raftRunning.Load() {
		return err
	}
	if !g.faults.shuttingDown() {
		g.faults.fatal(fmt.Errorf("read entry %d of the log in %s: %w: %w: restart jacod, which repairs the log if it can", index, g.faults.dir, ErrDamaged, err))
	}
	runtime.Goexit()
	return err
}

// StoreLog implements raft.LogStore.
func (g *guard) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It first performs any deferred truncation. Raft handles an
// error safely: a leader steps down, and a follower does not acknowledge the entries.
func (g *guard) StoreLogs(entries []*raft.Log) error {
	err := g.storeLogs(entries)
	if n := len(entries); err == nil && n > 0 {
		g.faults.lost.received(logPosition{entries[n-1].Term, entries[n-1].Index})
	}
	return err
}

func (g *guard) storeLogs(entries []*raft.Log) error {
	begun := time.Now()
	g.storing.Store(&begun)
	defer g.storing.Store(nil)
	size := 0
	for _, entry := range entries {
		size += len(entry.Data) + len(entry.Extensions) + entrySize
	}
	if err := g.beforeStore(entries); err != nil {
		return g.recordWrite(size, err)
	}
	cut := g.pendingTruncate
	g.pendingTruncate.first, g.pendingTruncate.last = 0, 0
	if cut.first == 0 {
		return g.recordWrite(size, g.store.StoreLogs(entries))
	}
	if err := g.probe(size); err != nil {
		return err
	}
	if err := g.recordWrite(size, g.store.DeleteRange(cut.first, cut.last)); err != nil {
		return err
	}
	err := g.recordWrite(size, g.store.StoreLogs(entries))
	if err != nil && !g.faults.shuttingDown() {
		g.faults.fatal(withAdvice(g.faults.dir, fmt.Errorf(
			"the log was truncated from entry %d on, but the replacement entries could not be stored; "+
				"the removed entries were never committed, so it is safe to restart jacod: %w", cut.first, err)))
	}
	return err
}

// DeleteRange implements raft.LogStore. It deletes old entries immediately, but defers a truncation
// of the end of the log until StoreLogs receives the replacement.
func (g *guard) DeleteRange(first, last uint64) error {
	lowest, err := g.store.FirstIndex()
	if err != nil {
		return g.recordWrite(probeSize, err)
	}
	highest, err := g.store.LastIndex()
	if err != nil {
		return g.recordWrite(probeSize, err)
	}
	if first > lowest && last >= highest {
		if err := g.beforeTruncate(first); err != nil {
			return err
		}
		g.pendingTruncate.first, g.pendingTruncate.last = first, last
		return nil
	}
	return g.recordWrite(probeSize, g.store.DeleteRange(first, last))
}

// Set implements raft.StableStore. When it stores the candidate's name for a vote, it then also
// stores the vote's term, which SetUint64 deferred. Raft does not grant the vote if Set fails.
func (g *guard) Set(key, value []byte) error {
	err := g.recordWrite(voteSize, g.store.Set(key, value))
	term := g.pendingVoteTerm
	if string(key) != keyLastVoteName || term == nil {
		return err
	}
	g.pendingVoteTerm = nil
	if err != nil {
		return err
	}
	return g.recordWrite(voteSize, g.store.SetUint64([]byte(keyLastVoteTerm), *term))
}

// Get implements raft.StableStore.
func (g *guard) Get(key []byte) ([]byte, error) { return g.store.Get(key) }

// GetUint64 implements raft.StableStore.
func (g *guard) GetUint64(key []byte) (uint64, error) { return g.store.GetUint64(key) }

// SetUint64 implements raft.StableStore.
func (g *guard) SetUint64(key []byte, value uint64) error {
	switch string(key) {
	case keyLastVoteTerm:
		g.pendingVoteTerm = &value
		return nil
	case keyCurrentTerm:
		return g.setTerm(key, value)
	}
	return g.recordWrite(voteSize, g.store.SetUint64(key, value))
}

func (g *guard) setTerm(key []byte, term uint64) error {
	// At startup raft rewrites the term that it has just read. Skip that write, so that raft can
	// start on a full disk.
	if old, err := g.store.GetUint64(key); err == nil && old == term {
		return nil
	}
	for {
		err := g.recordWrite(voteSize, g.store.SetUint64(key, term))
		if err == nil {
			g.term.Store(term)
			return nil
		}
		if !g.faults.raftRunning.Load() {
			return err
		}
		if !g.faults.wait() {
			runtime.Goexit()
		}
	}
}

// recordWrite records the outcome of a write of the given size, sets or clears the disk fault
// accordingly, and returns err.
func (g *guard) recordWrite(size int, err error) error {
	if err != nil && g.faults.shuttingDown() {
		return err
	}
	g.mu.Lock()
	if err == nil {
		g.lastWrite = time.Now()
		if size >= g.failedSize {
			g.failedSize = 0
		}
	} else {
		g.failedSize = min(max(g.failedSize, size, probeSize), probeLimit)
	}
	well := g.failedSize == 0
	g.mu.Unlock()
	switch {
	case err != nil:
		g.faults.record(faultLog, err)
		wait.Wake(g.writeFailed)
	case well:
		g.faults.clear(faultLog)
	}
	return err
}

// checkWritable checks that the disk accepts a small write, such as a vote. It returns errHangs if
// that takes longer than testWriteTimeout.
func (g *guard) checkWritable() error {
	g.mu.Lock()
	fresh := time.Since(g.lastWrite) < recentWriteWindow
	g.mu.Unlock()
	if fresh {
		return nil
	}
	timer := time.NewTimer(testWriteTimeout)
	defer timer.Stop()
	answer := make(chan error, 1)
	select {
	case g.testWrites <- answer:
	case <-timer.C:
		return errHangs
	case <-g.faults.closing:
		return ErrNotRunning
	}
	select {
	case err := <-answer:
		return err
	case <-timer.C:
		return errHangs
	case <-g.faults.closing:
		return ErrNotRunning
	}
}

// probe checks that the disk accepts a write of size bytes. It then frees that space inside the log
// file, where the next entry can reuse it.
func (g *guard) probe(size int) error {
	size = min(max(size, probeSize), probeLimit)
	if err := g.recordWrite(size, g.store.Set([]byte(keyProbe), make([]byte, size))); err != nil {
		return err
	}
	return g.recordWrite(voteSize, g.store.Set([]byte(keyProbe), []byte{1}))
}

// hasHungFor reports whether a StoreLogs call or a test write has been in progress for at least d.
func (g *guard) hasHungFor(d time.Duration) bool {
	hung := func(begun *time.Time) bool { return begun != nil && time.Since(*begun) >= d }
	return hung(g.storing.Load()) || hung(g.testing.Load())
}

// watch performs the test writes that checkWritable requests, and probes a faulty disk
// periodically. It runs until raft shuts down. Without the probes, an idle follower might never
// write again, and so never notice that its disk has recovered.
func (g *guard) watch() {
	var again <-chan time.Time
	for {
		select {
		case answer := <-g.testWrites:
			g.testing.Store(new(time.Now()))
			err := g.store.Set([]byte(keyProbe), []byte{1})
			g.testing.Store(nil)
			answer <- g.recordWrite(voteSize, err)
		case <-g.writeFailed:
			if again == nil {
				again = time.After(diskRetryInterval)
			}
		case <-again:
			again = nil
			g.mu.Lock()
			size := g.failedSize
			g.mu.Unlock()
			if size > 0 {
				_ = g.probe(size) // a failure signals g.writeFailed, which schedules the next probe
			}
		case <-g.faults.closing:
			return
		}
	}
}

// injectedDisk calls Config.Disk before each write that needs space.
type injectedDisk struct {
	disk
	before func() error
}

func (d injectedDisk) StoreLogs(entries []*raft.Log) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.StoreLogs(entries)
}

func (d injectedDisk) Set(key, value []byte) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.Set(key, value)
}

func (d injectedDisk) SetUint64(key []byte, value uint64) error {
	if err := d.before(); err != nil {
		return err
	}
	return d.disk.SetUint64(key, value)
}
