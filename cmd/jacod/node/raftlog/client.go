// Package raftlog lets any node write to the raft log and wait for its entries. It sends each request
// to the leader, which may be this node, and retries while the leadership changes.
package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Deps holds the dependencies of a Client.
type Deps struct {
	Node      string // this node's name
	State     *cluster.State
	Consensus *consensus.Consensus
	Peers     *rpc.Peers
	// Leading reports whether this node is the leader and has applied all entries of earlier terms.
	Leading func() bool
	// Permit and OwnReadIndex are the leader's check of a node's command, and the leader's read index.
	// The client calls them in place of a request while this node is the leader.
	Permit       func(node string, command cluster.Command) error
	OwnReadIndex func(context.Context) (uint64, error)
	Clock        func() time.Time
	Random       func() float64 // in [0, 1), for the jitter of retries
	Logger       *slog.Logger
}

// Client is one node's access to the raft log. It is safe for concurrent use.
type Client struct{ Deps }

// Voters returns the names of the voters in this node's raft configuration.
func (c *Client) Voters() []string { return consensus.Voters(c.Consensus.Servers()) }

// IsVoter reports whether Voters includes the node.
func (c *Client) IsVoter(node string) bool { return slices.Contains(c.Voters(), node) }

// AwaitState waits until the state satisfies the predicate. It returns false if ctx ends first.
func (c *Client) AwaitState(ctx context.Context, satisfied func(*cluster.Snapshot) bool) bool {
	for {
		changed := c.State.Changed()
		if satisfied(c.State.Read()) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

// WaitApplied waits until this node has applied the entry at index.
func (c *Client) WaitApplied(ctx context.Context, index uint64) error {
	if !c.AwaitState(ctx, func(s *cluster.Snapshot) bool { return s.Index() >= index }) {
		return fmt.Errorf("wait for raft log entry %d: %w", index, context.Cause(ctx))
	}
	return nil
}

// WaitInitialized waits until the last log entry of init has been applied. That entry follows the
// first election, and stores the secrets that the repository sync needs.
func (c *Client) WaitInitialized(ctx context.Context) error {
	if !c.AwaitState(ctx, func(s *cluster.Snapshot) bool {
		_, sealed := s.Sealed(cluster.SealedCAKey)
		return sealed && s.Meta() != nil
	}) {
		return ctx.Err()
	}
	return nil
}

// WaitSupportedFormat waits until this node's state has reached cluster.FormatOldest. The state is below that
// format while the node replays its log, and until a leader has raised the log of an older release.
func (c *Client) WaitSupportedFormat(ctx context.Context) error {
	if !c.AwaitState(ctx, func(s *cluster.Snapshot) bool { return s.Format() >= cluster.FormatOldest }) {
		return fmt.Errorf("wait for log format %d: %w", cluster.FormatOldest, ctx.Err())
	}
	return nil
}

// ReadIndex gets a read index from the leader. It retries until ctx ends.
func (c *Client) ReadIndex(ctx context.Context) (uint64, error) {
	retry := c.NewRetry()
	for {
		leader, _, err := c.Consensus.WaitLeader(ctx)
		if err != nil {
			return 0, err
		}
		index, err := c.ReadIndexFrom(ctx, leader)
		if !IsTransient(err) {
			return index, err
		}
		if !retry.Pause(ctx) {
			return 0, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// ReadIndexFrom asks the named leader, which may be this node, once for a read index.
func (c *Client) ReadIndexFrom(ctx context.Context, leader string) (uint64, error) {
	if leader == c.Node {
		return c.OwnReadIndex(ctx)
	}
	return c.Peers.ReadIndex(ctx, leader)
}

// AskLeader passes the leader's name to the callback, and retries while the leadership changes.
func (c *Client) AskLeader(ctx context.Context, action string, request func(leader string) error) error {
	retry := c.NewRetry()
	for {
		leader, _, err := c.Consensus.WaitLeader(ctx)
		if err != nil {
			return fmt.Errorf("cannot %s: the cluster has no leader; see `jaco status`", action)
		}
		if err := request(leader); !IsTransient(err) || !retry.Pause(ctx) {
			return err
		}
	}
}

// ErrNoVoter is returned if no voter provides the requested secret or service.
var ErrNoVoter = errors.New("no voter could serve the request")

// AskVoters runs the callback for each other voter, starting with the leader, until a call
// succeeds. If all calls fail, it returns ErrNoVoter with each voter's error.
func (c *Client) AskVoters(ctx context.Context, ask func(ctx context.Context, voter string) error) error {
	leader, _ := c.Consensus.Leader()
	voters := c.Voters()
	slices.SortStableFunc(voters, func(a, b string) int {
		switch leader {
		case a:
			return -1
		case b:
			return 1
		}
		return 0
	})
	reasons := ""
	for _, voter := range voters {
		if voter == c.Node {
			continue
		}
		err := ask(ctx, voter)
		if err == nil || ctx.Err() != nil {
			return err
		}
		reasons += "; " + err.Error() // a single line, because it is shown as a reason in status
	}
	return fmt.Errorf("%w%s", ErrNoVoter, reasons)
}
