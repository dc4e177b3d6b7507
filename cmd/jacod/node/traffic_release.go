package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// releaseCheckInterval is the minimum time between two checks of whether a replica may be stopped.
// It coalesces the nodes' confirmations.
const releaseCheckInterval = 5 * time.Millisecond

// release waits until all nodes have stopped sending traffic to a replica, so that the replica can
// be stopped. Nodes that are Down are ignored. A node that has not reached the request's raft index
// is skipped after liveness.ReleaseTimeout. For a node that has reached the index but still uses
// the replica, release waits until ctx is done or the term ends.
func (t *term) release(ctx context.Context, q liveness.ReleaseRequest) error {
	for {
		changed := t.member.state.Changed()
		nodes := t.member.state.Read().Nodes()
		t.mu.Lock()
		reported, now := t.drainsChanged.Changed(), t.member.clock()
		answer := t.drains.Check(q, nodes, now)
		t.mu.Unlock()
		t.recordUnconfirmed(ctx, answer.Missed)
		if len(answer.Waits) == 0 {
			return nil
		}
		var late <-chan time.Time
		if !answer.Until.IsZero() {
			late = time.After(answer.Until.Sub(now))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for nodes %v: %w", answer.Waits, ctx.Err())
		case <-t.done:
			return t.member.raftLog.NotLeader()
		case <-changed:
		case <-reported:
		case <-late:
		}
		wait.Sleep(ctx, releaseCheckInterval)
	}
}

// recordUnconfirmed records an audit event for each node that the leader has stopped waiting for.
// It ignores the cancellation of ctx, because each node is reported only once.
func (t *term) recordUnconfirmed(ctx context.Context, nodes []string) {
	if len(nodes) == 0 {
		return
	}
	events := make([]cluster.Event, len(nodes))
	for i, node := range nodes {
		events[i] = cluster.Event{Type: cluster.EventStopUnconfirmed, Node: node, Message: fmt.Sprintf(
			"node %s did not confirm within %s that it removed stopping replicas from its DNS and routes; "+
				"replicas are stopped without waiting for this node until it catches up", node, liveness.ReleaseTimeout)}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), liveness.ReleaseTimeout)
	defer cancel()
	if err := t.member.raftLog.ProposeAsLeader(ctx, &cluster.RecordEvents{Events: events}); err != nil {
		t.member.logger.Warn("cannot write the audit event for nodes that did not confirm a traffic change; replicas are stopped without waiting for them",
			"nodes", nodes, "error", err)
	}
}

// releaser asks the leader, on the agent's behalf, to wait until no node sends traffic to a
// replica.
type releaser struct {
	member *member
}

var _ agent.Traffic = releaser{}

// Release implements agent.Traffic.
func (r releaser) Release(ctx context.Context, q liveness.ReleaseRequest) error {
	m := r.member
	retry := m.raftLog.NewRetry()
	for {
		err := errNoLeader
		leader, _ := m.consensus.Leader()
		if t := m.term.Load(); t != nil {
			err = t.release(ctx, q)
		} else if leader != "" && leader != m.info.Node {
			err = m.peers.Release(ctx, leader, q)
		}
		if err == nil || !retry.Pause(ctx) {
			return err
		}
	}
}

// errNoLeader is returned while the cluster has no leader.
var errNoLeader = errors.New("the cluster has no leader")
