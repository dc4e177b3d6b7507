package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/cmd/jacod/node/secrets"
)

// peerService serves requests from other members.
type peerService struct {
	member *member
}

// peerLogService serves the requests with which other members write to the log or get a read index.
type peerLogService struct {
	member *member
}

var (
	_ rpc.PeerLog      = peerLogService{}
	_ rpc.PeerLiveness = peerService{}
	_ rpc.PeerData     = peerService{}
	_ rpc.PeerRecovery = (*recovery)(nil)
)

// serveMembers serves the gRPC services on the control port. They include the read-only part of the
// operator's server.
func (m *member) serveMembers(ctx context.Context, operator *rpc.Server) error {
	n := peerService{m}
	grants := secrets.NewPeerService(m.secrets, backupstore.New(m.archiveConfig()))
	return rpc.ServeNetwork(ctx, m.control, rpc.Network{
		Identity: m.identity, Members: m.roster.nameOf,
		Log: peerLogService{m}, Liveness: n, Sync: reposync.PeerService{Service: m.repo}, Data: n, Secrets: grants, Grants: grants, Recovery: m.recovery,
		Join: admissionService{m.tokens, m}, Tokens: m.tokens, Control: operator, Addresses: m.addresses, Dial: m.machine.Dial,
	})
}

// Propose implements rpc.PeerLog. The leader replaces the entry's time with its own.
func (n peerLogService) Propose(ctx context.Context, node string, entry cluster.Entry) (cluster.Result, error) {
	m := n.member
	if m.term.Load() == nil {
		return cluster.Result{}, m.raftLog.NotLeader()
	}
	if err := m.logGate.permit(node, entry.Command); err != nil {
		return cluster.Result{}, err
	}
	result, err := m.consensus.Propose(ctx, cluster.Actor{Kind: cluster.ActorNode, Name: node}, entry.Command)
	return result, m.raftLog.ToRPCError(err)
}

// IssueToken implements rpc.PeerLog.
func (n peerLogService) IssueToken(ctx context.Context, node string, request rpc.IssueTokenRequest) (*rpc.IssuedToken, error) {
	if n.member.term.Load() == nil {
		return nil, n.member.raftLog.NotLeader()
	}
	if err := n.member.logGate.permitToken(node, &request); err != nil {
		return nil, err
	}
	issued, err := n.member.tokens.IssueAsLeader(ctx, node, request)
	return issued, n.member.raftLog.ToRPCError(err)
}

// Join implements rpc.PeerLog.
func (n peerLogService) Join(ctx context.Context, _ string, request *rpc.JoinRequest) (*rpc.Admission, error) {
	t := n.member.term.Load()
	if t == nil {
		return nil, n.member.raftLog.NotLeader()
	}
	admission, err := t.admit(ctx, request)
	return admission, n.member.raftLog.ToRPCError(err)
}

// Heartbeat implements rpc.PeerLiveness.
func (n peerService) Heartbeat(ctx context.Context, beat liveness.Heartbeat) (time.Time, error) {
	t := n.member.term.Load()
	if t == nil {
		return time.Time{}, n.member.raftLog.NotLeader()
	}
	if beat.AddressChange != nil {
		n.member.addresses.HandleChange(ctx, &t.addresses, beat.Node, *beat.AddressChange)
	} else {
		t.handleHeartbeat(beat)
	}
	return n.member.clock(), nil
}

// Soft implements rpc.PeerLiveness. The returned status includes the leader's applied index. That
// index covers all entries of earlier terms, because member.term is set only after those entries
// are applied.
func (n peerService) Soft(_ context.Context, query liveness.StatusQuery) (*liveness.LeaderStatus, error) {
	t := n.member.term.Load()
	if t == nil {
		return nil, n.member.raftLog.NotLeader()
	}
	return t.answer(query), nil
}

// Release implements rpc.PeerLiveness. It rejects a request whose index the leader has not applied.
// No node could confirm that index, so every node would time out. The leader would then stop
// waiting for any node before it lets replicas stop.
func (n peerService) Release(ctx context.Context, q liveness.ReleaseRequest) error {
	t := n.member.term.Load()
	if t == nil {
		return n.member.raftLog.NotLeader()
	}
	if applied := n.member.state.Read().Index(); q.Index > applied {
		return fmt.Errorf("%w: release at index %d, but the leader has applied only %d", cluster.ErrConflict, q.Index, applied)
	}
	return t.release(ctx, q)
}

// Probe implements rpc.PeerLiveness. Any response from the node, even an error, shows that it is
// alive.
func (n peerService) Probe(ctx context.Context, node string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := n.member.peers.Soft(ctx, node, indexOnly())
	return !errors.Is(err, rpc.ErrUnreachable) && !errors.Is(err, context.DeadlineExceeded), nil
}

// Logs implements rpc.PeerData.
func (n peerService) Logs(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	return n.member.nodeLogs(request).Read(ctx, request, each)
}

// ReadIndex implements rpc.PeerLog. The applied index is sufficient, because member.term is set
// only after all entries of earlier terms are applied.
func (n peerLogService) ReadIndex(ctx context.Context) (uint64, error) {
	m := n.member
	t := m.term.Load()
	if t == nil {
		return 0, m.raftLog.NotLeader()
	}
	index := m.state.Read().Index() // must be read before the leadership is verified
	if err := m.consensus.VerifyLeader(ctx); err != nil {
		return 0, m.raftLog.ToRPCError(err)
	}
	if m.term.Load() != t { // another node may have led in between
		return 0, m.raftLog.NotLeader()
	}
	return index, nil
}

// RevokeToken implements rpc.PeerLog.
func (n peerLogService) RevokeToken(ctx context.Context, node, operator, nameOrID string) (*rpc.RevokedToken, error) {
	revoked, err := n.member.tokens.RevokeAsLeader(ctx, node, operator, nameOrID)
	return revoked, n.member.raftLog.ToRPCError(err)
}
