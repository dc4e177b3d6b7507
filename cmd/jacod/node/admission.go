package node

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/desired"
)

// admissionService admits new nodes, and renews their certificates.
type admissionService struct {
	rpc.CheckpointServer
	member *member
}

var _ rpc.JoinServer = admissionService{}

// Hello implements rpc.JoinServer.
func (d admissionService) Hello(ctx context.Context, id string) (*rpc.HelloResult, error) {
	m := d.member
	token := m.tokens.Lookup(ctx, id)
	if err := rpc.CheckOffer(token, id, m.clock()); err != nil {
		return nil, err
	}
	meta := m.state.Read().Meta()
	if meta == nil {
		return nil, errors.New("the node has not loaded the cluster state yet: try again, or use another node as --server")
	}
	leader, _ := m.consensus.Leader()
	up := slices.DeleteFunc(slices.Clone(m.state.Read().Nodes()), func(n cluster.Node) bool {
		return !n.State.Alive() || n.Cause == cluster.NodeStopping || n.Cause == cluster.NodeShutdown
	})
	return &rpc.HelloResult{
		ClusterID: meta.ID, ClusterName: meta.Name, Authority: meta.CurrentCA(), Checkpoint: token.Checkpoint,
		Branch: meta.Repo.Branch, Pool: edgestate.ReservedRangeOf(m.state.Read()), Now: m.clock(),
		TokenHash: token.Hash, Members: memberKeys(up), Leader: leader,
	}, nil
}

// Join implements rpc.JoinServer. It retries while the leader changes.
func (d admissionService) Join(ctx context.Context, request *rpc.JoinRequest) (*rpc.Admission, error) {
	retry := d.member.raftLog.NewRetry()
	for {
		admission, err := d.joinThroughLeader(ctx, request)
		if !raftlog.IsLeaderChange(err) || !retry.Pause(ctx) {
			return admission, err
		}
	}
}

func (d admissionService) joinThroughLeader(ctx context.Context, request *rpc.JoinRequest) (*rpc.Admission, error) {
	m := d.member
	if t := m.term.Load(); t != nil {
		return t.admit(ctx, request)
	}
	leader, _, err := m.consensus.WaitLeader(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot add a node while the cluster has no leader: %w", err)
	}
	if leader == m.info.Node {
		return nil, m.raftLog.NotLeader()
	}
	return m.peers.Join(ctx, leader, request)
}

// Renew implements rpc.JoinServer. Any voter can renew a certificate.
func (d admissionService) Renew(_ context.Context, node string, public ed25519.PublicKey) ([]byte, error) {
	m := d.member
	return m.identity.Certify(m.state.Read(), node, public, m.clock(), rand.Reader)
}

// admit adds a node with a valid join token to the cluster. It issues the node's certificate before
// the raft log lists the node as a member. That order is safe, because a certificate grants no
// access unless its key belongs to a member.
func (t *term) admit(ctx context.Context, request *rpc.JoinRequest) (*rpc.Admission, error) {
	m := t.member
	snapshot := m.state.Read()
	stored := m.tokens.Lookup(ctx, request.TokenID)
	if err := rpc.CheckToken(stored, request.TokenID, request.Secret, cluster.TokenJoin, m.clock()); err != nil {
		return nil, err
	}
	if view := m.verifier.View(); view != nil && view.Cluster.Nodes[request.Name].Availability == desired.NodeRemoved {
		return nil, fmt.Errorf("%w: node %s is marked as removed in cluster.yaml: delete that setting in a signed commit, then join again",
			cluster.ErrInvalid, request.Name)
	}
	unlock, err := t.leadership.lockAdmission(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := t.checkJoinFormat(request); err != nil {
		return nil, err
	}
	authority, err := m.identity.CA(snapshot)
	if err != nil {
		return nil, err
	}
	key, err := identity.PublicKeyHash(request.PublicKey)
	if err != nil {
		return nil, err
	}
	old, replaced := snapshot.Node(request.Name)
	if replaced && old.CertificateKey != key && old.State == cluster.NodeDown {
		if err := t.removeFromRaft(ctx, request.Name); err != nil {
			return nil, err
		}
	}
	certificate, err := authority.Issue(request.Name, request.PublicKey, m.clock(), rand.Reader)
	if err != nil {
		return nil, err
	}
	err = m.raftLog.ProposeAsLeader(ctx, &cluster.AdmitNode{Token: request.TokenID, Node: cluster.Node{
		Name: request.Name, Address: request.Address, CertificateKey: key, SealKey: request.SealKey,
		State: cluster.NodeNotReady, Reason: "joining", Version: request.Version,
	}})
	if err != nil {
		return nil, err
	}
	m.logger.Info("node admitted", "node", request.Name, "address", request.Address, "token", request.TokenID)
	wait.Wake(t.wake)
	return &rpc.Admission{Certificate: certificate, Members: memberKeys(m.state.Read().Nodes())}, nil
}

// lockAdmission serializes admitting a node and raising the log format, because each decision
// depends on the other. A caller that has given up does not wait for its turn.
func (l *leadership) lockAdmission(ctx context.Context) (unlock func(), err error) {
	select {
	case l.admitting <- struct{}{}:
		return func() { <-l.admitting }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
