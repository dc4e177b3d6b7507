package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Raft obeys every request with a current term, whatever its source. Only leaders and candidates
// send requests, so a node accepts raft connections from voters only. Otherwise a worker could act
// as the leader, and make itself a voter.

const (
	// witnessTimeout bounds the requests that ask other members for their leader.
	witnessTimeout = time.Second
	// maxWorkerWitnesses is how many workers are asked when no voter knows a leader.
	maxWorkerWitnesses = 8
	// refusedRaftWarningDuration is how long status shows a refused raft connection. A leader
	// retries sooner.
	refusedRaftWarningDuration = time.Minute
)

// authorizeRaft implements consensus.Stream.Authorize.
func (m *member) authorizeRaft(ctx context.Context, conn net.Conn) (final bool, err error) {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return false, fmt.Errorf("raft connection of type %T: want a TLS connection", conn)
	}
	sender, voters := identity.PeerNode(secured.ConnectionState()), consensus.Voters(m.consensus.Servers())
	switch {
	case slices.Contains(voters, sender):
		return true, nil
	case m.saved.Load().Joining: // the log that names the voters is still on its way
		return false, nil
	case m.isConfirmedLeader(ctx, sender, voters):
		return true, nil
	}
	m.refusedRaft.Store(&refusedPeer{by: sender, at: m.clock()})
	return false, fmt.Errorf("%w: node %s sends raft requests, but is not a voter", rpc.ErrForbidden, sender)
}

// refusedRaftText explains why this node has no leader if it keeps refusing one, or returns "".
func (m *member) refusedRaftText() string {
	refused := m.refusedRaft.Load()
	if refused == nil || m.clock().Sub(refused.at) > refusedRaftWarningDuration || m.consensus.Quorum() {
		return ""
	}
	return fmt.Sprintf("node %[1]s acts as the leader, but is not a voter in this node's log and no other member confirms it. "+
		"If %[1]s became a voter while this node was offline, stop jacod here, move %[2]s away and join again. If not, %[1]s is compromised: remove it",
		refused.by, m.config.DataDir)
}

// isConfirmedLeader reports whether other members follow the sender, which may have been promoted
// while this node was offline. One known voter's confirmation is enough, because that voter is
// already trusted to lead. Workers are asked only if neither this node nor any known voter reports
// a leader, because all known voters may have been replaced.
func (m *member) isConfirmedLeader(ctx context.Context, sender string, voters []string) bool {
	var knownVoters, workers []string
	for _, peer := range m.knownMembers() {
		switch {
		case peer.Name == m.info.Node || peer.Name == sender:
		case slices.Contains(voters, peer.Name):
			knownVoters = append(knownVoters, peer.Name)
		case len(workers) < maxWorkerWitnesses:
			workers = append(workers, peer.Name)
		}
	}
	confirmed, answered := m.askWhoLeads(ctx, knownVoters, sender)
	if !answered && !m.consensus.Quorum() {
		confirmed, _ = m.askWhoLeads(ctx, workers, sender)
	}
	return confirmed
}

// askWhoLeads reports whether any of the witnesses follows the leader, and whether any
// knows a leader at all. A removed voter that still runs knows none.
func (m *member) askWhoLeads(ctx context.Context, witnesses []string, leader string) (confirmed, answered bool) {
	var anyAnswer atomic.Bool
	confirmed = anyNode(ctx, witnesses, witnessTimeout, func(ctx context.Context, node string) bool {
		_, err := m.peers.Soft(ctx, node)
		follower, follows := errors.AsType[*rpc.NotLeaderError](err)
		if follows && follower.Leader != "" || err == nil {
			anyAnswer.Store(true)
		}
		return follows && follower.Leader == leader
	})
	return confirmed, anyAnswer.Load()
}

// anyNode calls ask for all nodes concurrently, and reports whether any call returned true.
func anyNode(ctx context.Context, nodes []string, timeout time.Duration, ask func(ctx context.Context, node string) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var found atomic.Bool
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			if ask(ctx, node) {
				found.Store(true)
				cancel()
			}
		})
	}
	calls.Wait()
	return found.Load()
}
