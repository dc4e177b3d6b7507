package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
)

// diskRetryInterval is the interval between retries of a failed disk write.
const diskRetryInterval = 500 * time.Millisecond

// faultKind identifies the store that is failing.
type faultKind string

const (
	faultLog   faultKind = "log"   // writes to raft.db fail
	faultState faultKind = "state" // writes to the state machine's stores fail
)

// faults collects errors that occur on raft's goroutines, where they cannot be returned. Temporary
// faults are reported by Stats. Fatal faults make Run return.
type faults struct {
	dir     string
	logger  *slog.Logger
	ended   chan error    // receives the first fatal error
	closing chan struct{} // closed when Run begins to shut down raft
	// raftRunning is set once raft has started its goroutines. Until then, errors are returned
	// directly to Run, which also recovers from raft's panics.
	raftRunning atomic.Bool
	lost        lostEntries
	passive     atomic.Bool // see Consensus.SetPassive

	mu         sync.Mutex // guards the fields below
	halted     error      // why the state machine is halted, or nil
	present    map[faultKind]error
	since      time.Time // start of the current period of disk faults
	lastLogErr error     // the latest faultLog error, even if it has been cleared
}

func newFaults(dir string, logger *slog.Logger) *faults {
	return &faults{
		dir: dir, logger: logger,
		ended: make(chan error, 1), closing: make(chan struct{}),
		present: map[faultKind]error{},
	}
}

// fatal makes Run return err.
func (f *faults) fatal(err error) {
	select {
	case f.ended <- err:
	default: // only the first error is kept
	}
}

// record stores a temporary fault, and logs it if it is new.
func (f *faults) record(kind faultKind, err error) {
	f.mu.Lock()
	_, known := f.present[kind]
	if len(f.present) == 0 {
		f.since = time.Now()
	}
	f.present[kind] = err
	if kind == faultLog {
		f.lastLogErr = err
	}
	f.mu.Unlock()
	if !known {
		f.logger.Error("disk write failed; retrying until it succeeds", "what", string(kind), "error", withAdvice(f.dir, err))
	}
}

// clear removes a fault that has been resolved.
func (f *faults) clear(kind faultKind) {
	f.mu.Lock()
	_, known := f.present[kind]
	delete(f.present, kind)
	f.mu.Unlock()
	if known {
		f.logger.Info("disk writes succeed again", "what", string(kind))
	}
}

// halt marks the state machine as halted. If it is already halted, the first reason is kept. The
// exception is ErrCutOff, which is permanent and replaces any other reason.
func (f *faults) halt(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted == nil || errors.Is(err, ErrCutOff) {
		f.halted = err
	}
}

// resume ends a halt after the state was replaced by a snapshot. It does not undo ErrCutOff.
func (f *faults) resume() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !errors.Is(f.halted, ErrCutOff) {
		f.halted = nil
	}
}

// haltError returns an error that wraps ErrHalted if the state machine is halted, and nil
// otherwise.
func (f *faults) haltError() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.halted == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrHalted, f.halted)
}

// current returns the reason for a halt, the current disk fault with advice, or errRepairing. It
// returns nil if the node has none of these.
func (f *faults) current() error {
	if err := f.haltError(); err != nil {
		return withAdvice(f.dir, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, kind := range []faultKind{faultLog, faultState} {
		if err := f.present[kind]; err != nil {
			return withAdvice(f.dir, err)
		}
	}
	return f.lost.check(logPosition{})
}

// failingFor reports whether there has been a disk fault continuously for at least d.
func (f *faults) failingFor(d time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.present) > 0 && time.Since(f.since) >= d
}

// lastLogError returns the latest write error of the log, even if the fault has been cleared since.
// If no write has failed, it returns its argument.
func (f *faults) lastLogError(otherwise error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastLogErr == nil {
		return otherwise
	}
	return withAdvice(f.dir, f.lastLogErr)
}

// wait sleeps for diskRetryInterval and returns true. It returns false as soon as raft shuts down.
func (f *faults) wait() bool {
	timer := time.NewTimer(diskRetryInterval)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-f.closing:
		return false
	}
}

// shuttingDown reports whether Run has begun to shut down raft.
func (f *faults) shuttingDown() bool {
	select {
	case <-f.closing:
		return true
	default:
		return false
	}
}

// withAdvice appends a remedy for the operator to a storage error. It returns the error unchanged
// if no remedy is known.
func withAdvice(dir string, err error) error {
	advice := diskstore.DiskAdvice(dir, err)
	if advice == "" && errors.Is(err, ErrDamaged) {
		advice = diskstore.DiskAdvice(dir, cluster.ErrCorrupt)
	}
	if advice == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, advice)
}
