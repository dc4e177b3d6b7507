package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
)

// reconcileStep makes at most one membership change, and reports whether another may be due.
func (t *term) reconcileStep(ctx context.Context) (again bool, err error) {
	m := t.member
	servers, snapshot, view, now := m.consensus.Servers(), m.state.Read(), m.verifier.View(), m.clock()
	heard := t.soft()
	members := consensus.Members{
		Leader: m.info.Node, Index: snapshot.Index(), Nodes: snapshot.Nodes(), View: view,
		Heard: heard, Term: now.Sub(t.startedAt), Leaving: t.departures.Due(snapshot, view, heard, now),
	}
	if servers == nil || len(members.Nodes) == 0 {
		return false, nil
	}
	change, found := consensus.NextChange(consensus.MembershipInput{
		Servers: servers, Candidates: members.Candidates(), Leader: m.info.Node, LeaderIndex: m.consensus.LastIndex(),
	})
	if found {
		return true, t.applyChange(ctx, servers, change)
	}
	if err := m.secrets.EncryptToVoters(ctx, consensus.Voters(servers)); err != nil {
		return false, err
	}
	name, found := members.Dismissed(servers)
	if !found {
		return m.secrets.RotateKeys(ctx, &t.stale, consensus.Voters(servers))
	}
	err = m.raftLog.ProposeAsLeader(ctx, &cluster.RemoveNode{Name: name, Reason: "marked as removed in cluster.yaml at commit " + view.Commit.Short()})
	if err != nil {
		return false, fmt.Errorf("remove node %s: %w", name, err)
	}
	m.logger.Info("node removed", "node", name, "commit", view.Commit.String())
	return true, nil
}

// applyChange applies a change to the raft configuration. Before it promotes a node, it encrypts
// the voters' secrets to that node too. After a demotion, a later step re-encrypts the secrets
// without the demoted node.
func (t *term) applyChange(ctx context.Context, servers []consensus.Server, change consensus.Change) error {
	m := t.member
	if change.Kind == consensus.ChangePromote {
		if err := m.secrets.EncryptToVoters(ctx, append(consensus.Voters(servers), change.Node)); err != nil {
			return err
		}
	}
	if err := m.consensus.Make(ctx, change); err != nil {
		return fmt.Errorf("%s: %w", change, err)
	}
	m.logger.Info("membership changed", "change", change.String())
	if change.Kind == consensus.ChangeTransfer {
		return nil
	}
	return m.raftLog.ProposeAsLeader(ctx, &cluster.RecordEvents{Events: []cluster.Event{{
		Type: cluster.EventVoters, Node: change.Node, Message: change.String(),
	}}})
}

// removeFromRaft removes a node from the raft configuration after the node has lost its log. If the
// node returned with its old role, it could vote twice in one term.
func (t *term) removeFromRaft(ctx context.Context, name string) error {
	c := t.member.consensus
	for _, s := range c.Servers() {
		if s.Name != name {
			continue
		}
		if s.Voter {
			if err := c.Demote(ctx, name); err != nil {
				return fmt.Errorf("demote node %s to a non-voter: %w", name, err)
			}
		}
		if err := c.Remove(ctx, name); err != nil && !errors.Is(err, consensus.ErrUnknownServer) {
			return fmt.Errorf("remove node %s from the raft configuration: %w", name, err)
		}
	}
	return nil
}
