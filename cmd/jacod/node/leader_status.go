package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
)

// leaderStatusTimeout bounds the request for the leader's soft state. Status is still useful
// without it.
const leaderStatusTimeout = time.Second

// indexOnly returns the query for the leader's name and applied index.
func indexOnly() liveness.StatusQuery { return liveness.StatusQuery{Brief: true} }

// leaderStatus returns the leader's whole soft state, or nil if no leader responds. It is large; see
// liveness.StatusQuery.
func (m *member) leaderStatus(leader string) *liveness.LeaderStatus {
	return m.queryLeader(leader, liveness.StatusQuery{})
}

// queryLeader returns parts of the leader's soft state, or nil if no leader responds. The caller
// must not modify the result.
func (m *member) queryLeader(leader string, query liveness.StatusQuery) *liveness.LeaderStatus {
	if t := m.term.Load(); t != nil {
		return t.answer(query)
	}
	if leader == "" || leader == m.info.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderStatusTimeout)
	defer cancel()
	status, err := m.peers.Soft(ctx, leader, query)
	if err != nil {
		m.logger.Debug("cannot get the leader's status", "leader", leader, "error", err)
		return nil
	}
	return status
}

// answer returns the parts of the leader's soft state that the query selects.
func (t *term) answer(query liveness.StatusQuery) *liveness.LeaderStatus {
	m := t.member
	if !query.Brief {
		status := t.status()
		status.Traffic = t.traffic.summaries()
		status.EncryptedFiles = m.secrets.Differences.Find(m.state.Read(), m.verifier.View(), m.secrets.DeriveUnitKey)
		return status
	}
	brief := &liveness.LeaderStatus{Leader: m.info.Node, Index: m.state.Read().Index(), Diverged: t.lastDiverged()}
	if query.Alerts {
		brief.Nodes = t.alerts.get("", func() (map[string]liveness.LastHeartbeat, int) {
			all := t.soft()
			return liveness.AlertHeartbeats(all), len(all)
		})
		t.addSyncStatus(brief)
		brief.Traffic = slices.DeleteFunc(t.traffic.summaries(), func(s traffic.Summary) bool { return !s.HasAlert() })
	}
	if version := query.UpgradeVersion; version != "" {
		brief.UpgradeTurn = t.upgradeTurn.get(version, func() (*liveness.UpgradeTurn, int) {
			situation := m.situationWith(t.status())
			node, reason := upgrade.Turn(situation, version)
			return &liveness.UpgradeTurn{Version: version, Node: node, Reason: reason}, len(situation.Nodes)
		})
	}
	return brief
}

// addSyncStatus fills in the state of the repository sync, if this node runs it.
func (t *term) addSyncStatus(status *liveness.LeaderStatus) {
	if syncer := t.member.repo.Syncer(); syncer != nil {
		soft := syncer.Status()
		status.Head, status.FetchedAt, status.Fetching = soft.Head, soft.FetchedAt, soft.Fetching
		status.NearLimits = soft.NearLimits
	}
}

// summaryLifetimePerNode is how long a summary is reused for each node that it covers.
const summaryLifetimePerNode = time.Millisecond

// summary caches a value that is derived from all nodes and that all nodes ask for. Its lifetime
// grows with the cluster, so the share of time that is spent on computing it stays constant.
type summary[T any] struct {
	mu      sync.Mutex // guards the fields below
	key     string
	value   T
	expires time.Time
}

// get returns the value for a key. The function compute returns a new value and the number of nodes.
func (s *summary[T]) get(key string, compute func() (value T, nodes int)) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key != s.key || !time.Now().Before(s.expires) {
		value, nodes := compute()
		s.key, s.value, s.expires = key, value, time.Now().Add(time.Duration(nodes)*summaryLifetimePerNode)
	}
	return s.value
}

// catchUpTimeout bounds catchUpWithLeader, so that a node that lags far behind still responds.
const catchUpTimeout = 5 * time.Second

// catchUpWithLeader waits until this node has applied the entries that the leader has applied now.
// It returns at once if no leader responds.
func (m *member) catchUpWithLeader(ctx context.Context) {
	leader, _ := m.consensus.Leader()
	status := m.queryLeader(leader, indexOnly())
	if status == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := m.raftLog.WaitApplied(ctx, status.Index); err != nil {
		m.logger.Debug("this node lags behind the leader", "error", err)
	}
}

// findDiverged compares the nodes' audit chains, and stores the result for the leader's status.
func (t *term) findDiverged() liveness.Divergence {
	m := t.member
	diverged := liveness.Diverged(m.info.Node, m.state.Read(), m.raftLog.Voters(), t.soft())
	t.diverged.Store(&diverged)
	return diverged
}

// lastDiverged returns the last result of findDiverged.
func (t *term) lastDiverged() liveness.Divergence {
	if diverged := t.diverged.Load(); diverged != nil {
		return *diverged
	}
	return nil
}

// repairIfListed makes this node fetch the cluster state again if it is among the diverged nodes.
func (m *member) repairIfListed(diverged liveness.Divergence) {
	if diverged.Concerns(m.info.Node, m.state.Read()) && m.consensus.Halted() == nil && m.consensus.Discard() {
		wait.Wake(m.reopen)
	}
}
