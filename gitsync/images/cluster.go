package images

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// ClusterState is a node's report of the approved and the running revisions.
type ClusterState struct {
	Status *status.Status
	Node   *rpc.Position
}

// ReadCluster returns the state of the client's cluster.
func ReadCluster(ctx context.Context, client *rpc.Client) (*ClusterState, error) {
	st, err := client.Status(ctx)
	if err != nil {
		return nil, err
	}
	node, err := client.Position(ctx)
	if err != nil {
		return nil, err
	}
	return &ClusterState{Status: st, Node: node}, nil
}

// askCluster sets u.cluster. If the cluster does not answer, the bot continues without it.
func (u *Updater) askCluster(ctx context.Context) {
	u.cluster, u.clusterErr, u.hasAsked = nil, nil, true
	if u.AskCluster == nil {
		return
	}
	state, err := u.AskCluster(ctx)
	if err != nil {
		u.loseCluster(err)
		return
	}
	u.cluster = state
}

// clusterAt returns the cluster's state if the cluster follows the branch with the given head, and nil otherwise. The
// head must have been fetched after the cluster was asked.
func (u *Updater) clusterAt(head signing.Hash) *ClusterState {
	if u.cluster == nil {
		return nil
	}
	node := u.cluster.Node
	if node.Branch == u.Branch && u.contains(head, node.Commit) {
		return u.cluster
	}
	u.loseCluster(fmt.Errorf("the cluster is at commit %s of the branch %s, which is not in the history of %s", node.Commit.Short(), node.Branch, u.Branch))
	return nil
}

// loseCluster records why the cluster's state is unknown.
func (u *Updater) loseCluster(err error) {
	u.cluster, u.clusterErr = nil, err
	u.warnf("continuing without the cluster's state: %v", err)
}

// contains reports whether a commit is known to be, or to descend from, another commit.
func (u *Updater) contains(commit, ancestor signing.Hash) bool {
	found, err := u.Repository.Contains(commit, ancestor.String())
	return err == nil && found
}

// unit returns the name that a target has in the cluster. The result is "" if the cluster does not have the
// target's environment, if the token does not cover the target, or if c is nil.
func (c *ClusterState) unit(t Target) string {
	if c == nil {
		return ""
	}
	name := signing.UnitName(c.Node.Environments, t.Folder, t.Environment)
	if _, isReadable := c.Node.Units[name]; c.Node.Partial && !isReadable {
		return ""
	}
	return name
}

// Deployment returns the status of a target, or nil if the cluster does not report it.
func (c *ClusterState) Deployment(t Target) *status.Deployment {
	name := c.unit(t)
	for i := 0; name != "" && i < len(c.Status.Deployments); i++ {
		if d := &c.Status.Deployments[i]; d.Name == name {
			return d
		}
	}
	return nil
}

// hasSeen reports whether the cluster has fetched a commit.
func (u *Updater) hasSeen(c *ClusterState, commit signing.Hash) bool {
	head, err := signing.ParseHash(c.Status.Sync.Head)
	return err == nil && u.contains(head, commit)
}

// approved returns the commit with a target's approved files, or nil if nothing is approved. The target must be in the cluster.
func (s *snapshot) approved(t Target) (*snapshot, error) {
	unit := s.cluster.Node.Units[s.cluster.unit(t)]
	if unit.Tree.IsZero() {
		return nil, nil
	}
	return s.at(unit.Revision)
}

func (u *Updater) warnf(format string, args ...any) {
	if u.Warn != nil {
		u.Warn(fmt.Sprintf(format, args...))
	}
}
