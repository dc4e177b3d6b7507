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

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

const (
	// witnessTimeout bounds the requests that ask other members for their leader.
	witnessTimeout = time.Second
	// maxWorkerWitnesses is how many workers this node asks who the leader is, if no voter reports
	// a leader.
	maxWorkerWitnesses = 8
	// refusedRaftWarningDuration is how long status shows a refused raft connection. A leader
	// reconnects more often than this, so the warning lasts as long as the problem.
	refusedRaftWarningDuration = time.Minute
)

// raftGate accepts raft connections from voters only. Raft obeys every request with a current term, whatever its
// source, and only leaders and candidates send requests. Otherwise a worker could act as the leader, and make itself a
// voter.
type raftGate struct {
	node      string
	dataDir   string
	roster    *roster
	peers     *rpc.Peers
	voters    func() []string
	hasQuorum func() bool
	clock     func() time.Time

	refused atomic.Pointer[refusedPeer]
}

// authorize implements consensus.Stream.Authorize.
func (g *raftGate) authorize(ctx context.Context, conn net.Conn) (final bool, err error) {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return false, fmt.Errorf("raft connection of type %T: want a TLS connection", conn)
	}
	sender, voters := identity.PeerNode(secured.ConnectionState()), g.voters()
	switch {
	case slices.Contains(voters, sender):
		return true, nil
	case g.roster.saved.Load().Joining: // the log that names the voters is still on its way
		return false, nil
	case g.isConfirmedLeader(ctx, sender, voters):
		return true, nil
	}
	g.refused.Store(&refusedPeer{by: sender, at: g.clock()})
	return false, fmt.Errorf("%w: node %s sends raft requests, but is not a voter", rpc.ErrForbidden, sender)
}

// refusalText returns the status message for a node that has no leader because it rejects the
// leader's raft connections. In any other situation it returns "".
func (g *raftGate) refusalText() string {
	refused := g.refused.Load()
	if refused == nil || g.clock().Sub(refused.at) > refusedRaftWarningDuration || g.hasQuorum() {
		return ""
	}
	return fmt.Sprintf("node %[1]s acts as the leader, but is not a voter in this node's log and no other member confirms it. "+
		"If %[1]s became a voter while this node was offline, stop jacod here, move %[2]s away and join again. If not, %[1]s is compromised: remove it",
		refused.by, g.dataDir)
}

// isConfirmedLeader reports whether other members confirm that the sender is their leader. The
// sender may have become a voter while this node was offline.
//
// The confirmation of one known voter is enough, because that voter is already trusted to lead. All
// known voters may have been replaced, so workers serve as a fallback. They are asked only if
// neither this node nor any known voter reports a leader.
func (g *raftGate) isConfirmedLeader(ctx context.Context, sender string, voters []string) bool {
	var knownVoters, workers []string
	for _, peer := range g.roster.members() {
		switch {
		case peer.Name == g.node || peer.Name == sender:
		case slices.Contains(voters, peer.Name):
			knownVoters = append(knownVoters, peer.Name)
		case len(workers) < maxWorkerWitnesses:
			workers = append(workers, peer.Name)
		}
	}
	confirmed, answered := g.askWhoLeads(ctx, knownVoters, sender)
	if !answered && !g.hasQuorum() {
		confirmed, _ = g.askWhoLeads(ctx, workers, sender)
	}
	return confirmed
}

// askWhoLeads asks the witnesses which node is their leader. The result confirmed is true if any
// witness names the given leader. The result answered is true if any witness has a leader at all. A
// removed voter that still runs has no leader.
func (g *raftGate) askWhoLeads(ctx context.Context, witnesses []string, leader string) (confirmed, answered bool) {
	var anyAnswer atomic.Bool
	confirmed = anyNode(ctx, witnesses, witnessTimeout, func(ctx context.Context, node string) bool {
		_, err := g.peers.Soft(ctx, node, indexOnly())
		follower, follows := errors.AsType[*rpc.NotLeaderError](err)
		if follows && follower.Leader != "" || err == nil {
			anyAnswer.Store(true)
		}
		return follows && follower.Leader == leader
	})
	return confirmed, anyAnswer.Load()
}

// anyNode runs the callback for all nodes concurrently, and reports whether any call returned true.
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
