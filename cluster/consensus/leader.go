package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// termRetryDelay is how long WhileLeader waits before it calls its function again in the same term,
// after an error that suggests that leadership is ending.
const termRetryDelay = 100 * time.Millisecond

// leadership tracks this node's terms as leader and signals leader changes.
// Consensus.watchLeadership feeds it every change in order, so even a very short term is seen.
type leadership struct {
	mu sync.Mutex // guards the fields below
	// ended is closed when this node's current term as leader ends. It is nil while this node is
	// not the leader.
	ended chan struct{}
	// suspended is set while the state machine is halted. Elections that this node wins during that
	// time are ignored.
	suspended bool
	// changed is broadcast whenever the leader changes.
	changed wait.Signal
}

// gain records that this node has become the leader.
func (l *leadership) gain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked()
	if !l.suspended {
		l.ended = make(chan struct{})
	}
	l.changed.Broadcast()
}

// suspend ends this node's current term as leader, and ignores new terms until resume is called.
func (l *leadership) suspend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended = true
	l.endLocked()
	l.changed.Broadcast()
}

// resume undoes suspend, starting with the next term in which this node is elected. This node
// cannot be the leader at that moment: a halt ends only when a snapshot arrives, and only followers
// receive snapshots.
func (l *leadership) resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended = false
}

// lose records that this node is no longer the leader.
func (l *leadership) lose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked()
	l.changed.Broadcast()
}

// leaderChanged signals that the known leader has changed.
func (l *leadership) leaderChanged() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed.Broadcast()
}

func (l *leadership) endLocked() {
	if l.ended != nil {
		close(l.ended)
		l.ended = nil
	}
}

// term returns two channels. The first is closed when this node's current term as leader ends, and
// is nil if this node is not the leader. The second is closed at the next leader change.
func (l *leadership) term() (ended, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended, l.changed.Changed()
}

// WhileLeader calls fn once for each term in which this node is the leader, and waits for it to
// return. The context of fn is canceled with the cause ErrTermEnded when the term ends. Before it
// calls fn, WhileLeader waits until every entry that earlier leaders committed is applied locally.
// It does not call fn while the state machine is halted (see Halted). WhileLeader may be called
// concurrently, and before Run.
//
// When fn returns, the first matching rule applies:
//   - If the term has ended, or fn returned nil or ErrNotRunning, WhileLeader waits for the next
//     term.
//   - ErrNotLeader, ErrUncertain, ErrBusy and ErrDisk suggest that leadership is ending. If the
//     term continues anyway, fn is called again.
//   - WhileLeader returns any other error of fn.
//
// WhileLeader returns nil when ctx is done, and ErrNotRunning once Run has returned.
func (c *Consensus) WhileLeader(ctx context.Context, fn func(context.Context) error) error {
	for {
		ended, changed := c.leading.term()
		if ended == nil {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return nil
			case <-c.done:
				return ErrNotRunning
			}
		}
		err := c.runTerm(ctx, ended, fn)
		var again <-chan time.Time
		switch {
		case ctx.Err() != nil:
			return nil
		case isClosed(ended) || err == nil:
		case errors.Is(err, ErrNotLeader), errors.Is(err, ErrUncertain), errors.Is(err, ErrBusy), errors.Is(err, ErrDisk):
			again = time.After(termRetryDelay)
		case errors.Is(err, ErrNotRunning):
		default:
			return err
		}
		select {
		case <-ended:
		case <-again:
		case <-ctx.Done():
			return nil
		case <-c.done:
			return ErrNotRunning
		}
	}
}

// runTerm waits for the state to catch up, then calls fn with a context that is canceled when the
// term ends.
func (c *Consensus) runTerm(ctx context.Context, ended <-chan struct{}, fn func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-ended:
			cancel(ErrTermEnded)
		case <-ctx.Done():
		}
	})
	defer watch.Wait()
	defer cancel(nil)
	if err := c.barrier(ctx); err != nil {
		return err
	}
	return fn(ctx)
}

// barrier waits until all entries committed so far are applied on this node.
func (c *Consensus) barrier(ctx context.Context) error {
	_, err := c.await(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(c.cfg.ApplyTimeout) })
	if err == nil {
		// The barrier also succeeds if the state machine is halted, because raft counts skipped
		// entries as applied.
		err = c.Halted()
	}
	if err != nil {
		return fmt.Errorf("catch up with the log: %w", err)
	}
	return nil
}

// Halted returns nil while this node applies the log. Once it has stopped, Halted returns an error
// that wraps ErrHalted and gives the reason and the remedy. A halted state is stale and incomplete,
// and callers must not act on it.
func (c *Consensus) Halted() error { return c.faults.haltError() }

// LeaderChanged returns a channel that is closed when the known leader changes.
func (c *Consensus) LeaderChanged() <-chan struct{} {
	_, changed := c.leading.term()
	return changed
}

// Leader returns the leader's name and address. Both are empty if no leader is known.
func (c *Consensus) Leader() (name, address string) {
	r, err := c.currentRaft()
	if err != nil {
		return "", ""
	}
	a, n := r.LeaderWithID()
	return string(n), string(a)
}

// WaitLeader waits until a leader is known, and returns its name and address. It returns the
// context's error if ctx is done first, and ErrNotRunning if Run returns first.
func (c *Consensus) WaitLeader(ctx context.Context) (name, address string, err error) {
	for {
		_, changed := c.leading.term()
		if name, address = c.Leader(); name != "" {
			return name, address, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", "", fmt.Errorf("wait for a leader: %w", context.Cause(ctx))
		case <-c.done:
			return "", "", ErrNotRunning
		}
	}
}

// LeadershipTransfer transfers leadership to the most up-to-date voter. A transfer takes
// milliseconds, whereas electing a replacement for a lost leader takes about a second.
func (c *Consensus) LeadershipTransfer(ctx context.Context) error {
	_, err := c.await(ctx, func(r *raft.Raft) raft.Future { return r.LeadershipTransfer() })
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", transferError(err))
	}
	return nil
}

// LeadershipTransferTo transfers leadership to the named voter, after raft has brought that voter
// up to date. Naming this node while it is the leader is not an error.
//
// It returns ErrUnknownServer, ErrNotVoter, ErrNotTransferred (retry, or choose another voter), or
// any error that Propose returns. A nil result means only that this node has stepped down. Call
// Leader to see whether the named voter has won the election.
func (c *Consensus) LeadershipTransferTo(ctx context.Context, name string) error {
	r, err := c.currentRaft()
	if err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", name, err)
	}
	switch s, found := find(c.Servers(), name); {
	case r.State() != raft.Leader:
		err = notLeader(r)
	case name == c.cfg.Node:
	case !found:
		err = ErrUnknownServer
	case !s.Voter:
		// A non-voter would start an election that it cannot win, and disrupt the voters.
		err = ErrNotVoter
	default:
		_, err = c.await(ctx, func(r *raft.Raft) raft.Future {
			return r.LeadershipTransferToServer(raft.ServerID(s.Name), raft.ServerAddress(s.Address))
		})
		err = transferError(err)
	}
	if err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", name, err)
	}
	return nil
}

// transferError wraps the errors of a failed transfer in ErrNotTransferred, because raft has no
// sentinel errors for them.
func transferError(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrNotLeader), errors.Is(err, ErrUncertain), errors.Is(err, ErrNotRunning):
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotTransferred, err)
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// SetPassive sets whether this server stays out of elections as a candidate.
func (c *Consensus) SetPassive(passive bool) { c.faults.passive.Store(passive) }
