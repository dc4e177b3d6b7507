package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// applyTimeout bounds the wait for this node to apply an entry that the leader has reported as
// committed. A dishonest leader must not block the caller forever.
const applyTimeout = 10 * time.Second

// quotaRetryDelay is the additional delay before resending a command that exceeded a quota.
const quotaRetryDelay = time.Second

// propose sends a command to the leader in this node's name, and waits until this node has applied
// the command. While the cluster has no leader or this node is over its quota, propose retries
// until ctx is done. Commands must therefore be safe to apply twice.
//
// The error is cluster.ErrFormat if some member cannot read the command yet. The caller should then
// continue, and send the command again later.
func (m *member) propose(ctx context.Context, command cluster.Command) error {
	command = m.state.Downgrade(command)
	// Check the log format locally, because a leader of an older version would return a different
	// error than cluster.ErrFormat.
	if err := m.state.Permits(command); err != nil {
		return err
	}
	retry := m.newLeaderRetry()
	for {
		leader, _, err := m.consensus.WaitLeader(ctx)
		if err != nil {
			return err
		}
		if err = m.proposeTo(ctx, leader, command); !isTransient(err) {
			return err
		}
		m.logger.Debug("retrying a proposal", "kind", string(command.Kind()), "leader", leader, "error", err)
		if errors.Is(err, rpc.ErrQuota) && !wait.Sleep(ctx, quotaRetryDelay) || !retry.pause(ctx) {
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

func (m *member) proposeTo(ctx context.Context, leader string, command cluster.Command) error {
	if leader == m.info.Node {
		if m.term.Load() != nil {
			if err := m.permit(leader, command); err != nil {
				return err
			}
		}
		return m.proposeAsLeader(ctx, command)
	}
	result, err := m.peers.Propose(ctx, leader, cluster.Entry{Time: m.clock(), Actor: m.actor(), Command: command})
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := m.waitApplied(bounded, result.Index); err != nil && ctx.Err() == nil {
		return fmt.Errorf("node %s %w: %w", leader, rpc.ErrUnreachable, err)
	}
	return context.Cause(ctx)
}

// proposeAsLeader proposes a command without forwarding it. It fails unless this node is the
// leader.
func (m *member) proposeAsLeader(ctx context.Context, command cluster.Command) error {
	_, err := m.consensus.Propose(ctx, m.actor(), command)
	return err
}

func (m *member) actor() cluster.Actor {
	return cluster.Actor{Kind: cluster.ActorNode, Name: m.info.Node}
}

// isTransient reports whether a request that failed with err may succeed when it is retried.
func isTransient(err error) bool {
	return errors.Is(err, consensus.ErrNotLeader) || errors.Is(err, consensus.ErrUncertain) || errors.Is(err, consensus.ErrBusy) ||
		errors.Is(err, consensus.ErrDisk) || errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, rpc.ErrUnreachable) || errors.Is(err, rpc.ErrQuota)
}

// waitApplied waits until this node has applied the entry at index.
func (m *member) waitApplied(ctx context.Context, index uint64) error {
	for {
		changed := m.state.Changed()
		if m.state.Read().Index() >= index {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for raft log entry %d: %w", index, context.Cause(ctx))
		case <-changed:
		}
	}
}

// notLeader returns the error that redirects another node to the leader.
func (m *member) notLeader() error {
	leader, _ := m.consensus.Leader()
	if leader == m.info.Node {
		leader = "" // this node was elected but is not ready yet
	}
	return &rpc.NotLeaderError{Leader: leader}
}

// raftConfig returns the TLS configuration for a raft connection to the member at address.
func (m *member) raftConfig(address string) (*tls.Config, error) {
	for _, peer := range m.knownMembers() {
		if peer.Address == address {
			return m.identity.ClientConfig(peer.Name, identity.ProtocolRaft, m.memberName), nil
		}
	}
	return nil, fmt.Errorf("dial %s: no member has this address", address)
}

// peerConfig returns the address and TLS configuration for a gRPC connection to a member.
func (m *member) peerConfig(node string) (address string, config *tls.Config, err error) {
	for _, peer := range m.knownMembers() {
		if peer.Name == node {
			return peer.Address, m.identity.ClientConfig(node, identity.ProtocolGRPC, m.memberName), nil
		}
	}
	return "", nil, fmt.Errorf("node %s: %w", node, identity.ErrNotMember)
}
