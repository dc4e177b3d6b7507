package gitsync

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/signing"
)

// initialBackoff is the delay after the first failed round. It doubles with each failure, up to the
// poll interval.
const initialBackoff = time.Second

// Soft is the Syncer's in-memory status. It is not recorded in the log.
type Soft struct {
	// Head is the most recently fetched head, or zero.
	Head signing.Hash
	// FetchedAt is the time of the last successful fetch, or zero.
	FetchedAt time.Time
	// Fetching is set while a round is in progress.
	Fetching bool
	// LastError is the error of the last round, or nil if it completed. A refused head is not an
	// error.
	LastError error
	// NearLimits lists the kinds of tags that had almost reached Limits.Tags at the last fetch.
	NearLimits limit.Warnings
	// IgnoredTags lists the tags that do not count, the most important first. OmittedTags is the number
	// of further tags.
	IgnoredTags []IgnoredTag
	OmittedTags int
	// HeadWarnings is the result of Judge.HeadWarnings.
	HeadWarnings []string
}

// repository is the part of Mirror that a Syncer uses.
type repository interface {
	signing.Source
	Fetch(ctx context.Context) (signing.Hash, error)
	fetchedTags() []fetchedTag
	// source returns a Source that fetches missing objects until ctx ends.
	source(ctx context.Context) signing.Source
	// requestRebuild is called when objects of the head are missing. It reports whether the next
	// Fetch can help.
	requestRebuild(head signing.Hash) bool
	release()
}

var _ repository = (*Mirror)(nil)

func (m *Mirror) source(ctx context.Context) signing.Source { return m.History(ctx) }

// Syncer follows a repository. In each round it fetches the branch and verifies the head. It then
// proposes the approved commits to the raft log. Only one node of a cluster runs a Syncer at a
// time.
type Syncer struct {
	config  Config
	judge   Judge
	log     Log
	mirror  repository
	watcher *refWatcher // nil for a remote repository
	wake    chan struct{}
	changed wait.Signal // broadcast by Syncer.update

	mu             sync.Mutex // guards the fields below
	soft           Soft
	roundsStarted  uint64 // number of rounds started
	roundsFinished uint64 // number of rounds finished
	stopped        bool   // Run has returned
	rejudge        bool   // the next round must discard the cached result
}

// New validates the configuration and returns a Syncer. Nothing is fetched until Run is called.
func New(config Config, judge Judge, log Log) (*Syncer, error) {
	config = config.withDefaults()
	mirror, err := OpenMirror(config)
	if err != nil {
		return nil, err
	}
	s := newSyncer(config, mirror, judge, log)
	if config.Repository.Local() && !config.PollOnly {
		s.watcher = newRefWatcher(config.Repository, s.Poke, config.Logger)
	}
	return s, nil
}

func newSyncer(config Config, mirror repository, judge Judge, log Log) *Syncer {
	return &Syncer{
		config: config, judge: judge, log: log, mirror: mirror,
		wake: make(chan struct{}, 1),
	}
}

// Poke triggers a round without blocking. Any number of calls during a round trigger one more
// round.
func (s *Syncer) Poke() {
	wait.Wake(s.wake)
}

// Rejudge triggers a round that verifies the head even if it has not changed. Call it when the
// Judge's other inputs have changed.
func (s *Syncer) Rejudge() {
	s.update(func() { s.rejudge = true })
	s.Poke()
}

// Source returns the repository's objects. It fetches missing objects until ctx ends.
func (s *Syncer) Source(ctx context.Context) signing.Source { return s.mirror.source(ctx) }

// Run follows the repository until ctx is done, and then returns nil. It can be called again after
// it has returned, but not concurrently.
func (s *Syncer) Run(ctx context.Context) error {
	s.update(func() { s.stopped = false })
	defer s.update(func() { s.stopped = true })
	var watching sync.WaitGroup
	defer watching.Wait()
	if s.watcher != nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		watching.Go(func() { s.watcher.run(ctx) })
	}
	defer s.mirror.release()
	state := newRunState(s.config.Limits.Tags)
	failures := 0
	for {
		if s.watcher != nil {
			s.watcher.updateWatches()
		}
		retry := s.round(ctx, state)
		if ctx.Err() != nil {
			return nil
		}
		if retry {
			failures++
		} else {
			failures = 0
		}
		timer := time.NewTimer(nextRoundDelay(failures, s.interval()))
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-s.wake:
		}
		timer.Stop()
	}
}

// interval returns the poll interval.
func (s *Syncer) interval() time.Duration {
	interval := s.config.Interval()
	if interval <= 0 {
		return defaultInterval
	}
	return max(interval, minInterval)
}

// nextRoundDelay returns the delay before the next round, with jitter, given the number of
// consecutive failures.
func nextRoundDelay(failures int, interval time.Duration) time.Duration {
	delay := interval
	if failures > 0 {
		delay = wait.Backoff{Min: initialBackoff, Max: interval}.Delay(failures - 1)
	}
	return time.Duration(float64(delay) * (0.9 + 0.2*rand.Float64()))
}

// Refresh triggers a round of fetching and verification, waits for the round to finish, and returns
// the branch head. Concurrent callers share a round. A round that is already in progress does not
// count, because it may have fetched before the caller's push.
//
// Refresh returns the round's error, or ErrNotRunning if Run has returned. A refused head is not an
// error.
func (s *Syncer) Refresh(ctx context.Context) (signing.Hash, error) {
	s.mu.Lock()
	round := s.roundsStarted + 1
	s.mu.Unlock()
	s.Poke()
	for {
		s.mu.Lock()
		soft, changed, done, stopped := s.soft, s.changed.Changed(), s.roundsFinished >= round, s.stopped
		s.mu.Unlock()
		switch {
		case done:
			return soft.Head, soft.LastError
		case stopped:
			return signing.Hash{}, ErrNotRunning
		}
		select {
		case <-ctx.Done():
			return signing.Hash{}, ctx.Err()
		case <-changed:
		}
	}
}

// Contains is like Mirror.Contains, and fetches older commits if necessary. It returns false if the
// search reaches a limit, because callers wait for commits that the server does not have yet.
func (s *Syncer) Contains(ctx context.Context, head signing.Hash, prefix string) (bool, error) {
	found, err := contains(s.Source(ctx), head, prefix, s.config.Limits.Commits)
	if errors.Is(err, ErrTooLarge) {
		return false, nil
	}
	return found, err
}

// Status returns the current status.
func (s *Syncer) Status() Soft {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.soft
}

// Changed returns a channel that is closed at the next change of Status. To avoid missing a change,
// call Changed before Status.
func (s *Syncer) Changed() <-chan struct{} { return s.changed.Changed() }

// update runs the callback with s.mu held, and then notifies waiters.
func (s *Syncer) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

// round fetches once, verifies the head, and processes request tags. It reports whether it
// failed and should be retried with backoff.
func (s *Syncer) round(ctx context.Context, state *runState) (retry bool) {
	s.update(func() {
		s.roundsStarted++
		s.soft.Fetching = true
		if s.rejudge {
			state.result, s.rejudge = announcement{}, false
		}
	})
	head, err := s.mirror.Fetch(ctx)
	if err == nil {
		s.update(func() { s.soft.Head, s.soft.FetchedAt = head, time.Now() })
		err = s.syncHead(ctx, state, head)
		if err == nil { // verify first, because a tag may request a job that the new head adds
			err = s.requestRuns(ctx, state)
		}
	} else {
		err = s.fetchFailed(ctx, state, err)
	}
	if err != nil && ctx.Err() == nil {
		s.config.Logger.Warn("sync round failed", "error", err)
	}
	s.update(func() { s.roundsFinished = s.roundsStarted; s.soft.Fetching, s.soft.LastError = false, err })
	return err != nil && !isPermanent(err)
}

// isPermanent reports whether err needs an operator's action, so that a quick retry is pointless.
func isPermanent(err error) bool {
	for _, kind := range []error{ErrEmpty, ErrNoBranch, ErrTooLarge, ErrObjectTooLarge, ErrFormat} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}
