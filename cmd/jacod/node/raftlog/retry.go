package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// RetryDelay is the delay before the first retry when the leader did not respond or has
	// just lost its leadership. It doubles up to maxLeaderBackoff, so that the nodes do not keep an
	// overloaded leader overloaded.
	RetryDelay       = 100 * time.Millisecond
	maxLeaderBackoff = 2 * time.Second
)

// Retry paces the attempts of one request to the leader. A change of leader ends a pause and
// resets the backoff, so the backoff does not delay a failover.
type Retry struct {
	backoff wait.Backoff
	watch   func() <-chan struct{}
	changed <-chan struct{} // closed if the leader has changed since the last attempt began
}

// NewRetry returns the Retry for one request. It must be called before the first attempt.
func (c *Client) NewRetry() *Retry {
	return &Retry{
		backoff: wait.Backoff{Min: RetryDelay, Max: maxLeaderBackoff, Random: c.Random},
		watch:   c.Consensus.LeaderChanged, changed: c.Consensus.LeaderChanged(),
	}
}

// Pause waits until the next attempt is due. It reports whether ctx is still active.
func (r *Retry) Pause(ctx context.Context) bool {
	timer := time.NewTimer(r.backoff.Next())
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-r.changed:
		r.backoff.Reset()
		r.changed = r.watch()
	}
	return ctx.Err() == nil
}

// IsTransient reports whether a request that failed with err may succeed when it is retried.
func IsTransient(err error) bool {
	return IsLeaderChange(err) || errors.Is(err, consensus.ErrUncertain) || errors.Is(err, consensus.ErrBusy) ||
		errors.Is(err, consensus.ErrDisk) || errors.Is(err, rpc.ErrQuota)
}

// IsLeaderChange reports whether a request failed because its recipient no longer leads, or is unreachable.
func IsLeaderChange(err error) bool {
	return errors.Is(err, consensus.ErrNotLeader) || errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, rpc.ErrUnreachable)
}

// NotLeader returns the error that redirects another node to the leader.
func (c *Client) NotLeader() error {
	leader, _ := c.Consensus.Leader()
	if leader == c.Node {
		leader = "" // this node was elected but is not ready yet
	}
	return &rpc.NotLeaderError{Leader: leader}
}

// ToRPCError converts a transient consensus error to an rpc error that makes the calling node
// retry. Other errors are returned unchanged.
func (c *Client) ToRPCError(err error) error {
	switch {
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, consensus.ErrDisk), errors.Is(err, consensus.ErrNotRunning):
		return c.NotLeader()
	case errors.Is(err, consensus.ErrUncertain), errors.Is(err, consensus.ErrBusy):
		return fmt.Errorf("%w: %w", rpc.ErrUnreachable, err)
	}
	return err
}
