package node

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// softTimeout bounds the request for the leader's soft state. Status is still useful without it.
const softTimeout = time.Second

// fromLeader returns the leader's soft state, or nil if no leader responds.
func (m *member) fromLeader(leader string) *cluster.LeaderStatus {
	if t := m.term.Load(); t != nil {
		return t.status()
	}
	if leader == "" || leader == m.info.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), softTimeout)
	defer cancel()
	status, err := m.peers.Soft(ctx, leader)
	if err != nil {
		m.logger.Debug("the leader does not say what it knows", "leader", leader, "error", err)
		return nil
	}
	return status
}
