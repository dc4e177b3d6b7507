package node

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cluster/liveness"
)

// leaderStatusTimeout bounds the request for the leader's soft state. Status is still useful
// without it.
const leaderStatusTimeout = time.Second

// leaderStatus returns the leader's soft state, or nil if no leader responds.
func (m *member) leaderStatus(leader string) *liveness.LeaderStatus {
	if t := m.term.Load(); t != nil {
		return t.status()
	}
	if leader == "" || leader == m.info.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderStatusTimeout)
	defer cancel()
	status, err := m.peers.Soft(ctx, leader)
	if err != nil {
		m.logger.Debug("cannot get the leader's status", "leader", leader, "error", err)
		return nil
	}
	return status
}

// catchUpTimeout bounds catchUpWithLeader, so that a node that lags far behind still responds.
const catchUpTimeout = 5 * time.Second

// catchUpWithLeader waits until this node has applied the entries that the leader has applied now.
// It returns at once if no leader responds.
func (m *member) catchUpWithLeader(ctx context.Context) {
	leader, _ := m.consensus.Leader()
	status := m.leaderStatus(leader)
	if status == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := m.waitApplied(ctx, status.Index); err != nil {
		m.logger.Debug("this node lags behind the leader", "error", err)
	}
}
