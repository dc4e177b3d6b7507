package node

import (
	"context"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler/receipt"
)

// receiptLeaderTimeout limits how long a request for a receipt waits for the leader.
const receiptLeaderTimeout = 15 * time.Second

// Receipt implements rpc.Member. It first catches up with the leader, because a node that is cut
// off from the cluster would report a stale state as healthy.
func (a controlService) Receipt(ctx context.Context, name string) (string, error) {
	text, err := a.member.signReceipt(ctx, name)
	if err != nil {
		return "", fmt.Errorf("no receipt for %s: %w", name, err)
	}
	return text, nil
}

// Receipt returns a receipt, like an operator's request on the socket.
func (d *Node) Receipt(ctx context.Context, name string) (string, error) {
	m := d.member.Load()
	if m == nil {
		return "", rpc.ErrNotInitialized
	}
	return m.api.Receipt(ctx, name)
}

func (m *member) signReceipt(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, receiptLeaderTimeout)
	defer cancel()
	index, err := m.raftLog.ReadIndex(ctx)
	if err == nil {
		err = m.raftLog.WaitApplied(ctx, index)
	}
	if err != nil {
		return "", fmt.Errorf("node %s cannot get the current state from the leader: %w", m.info.Node, err)
	}
	deployment, err := m.verifier.ResolveDeployment(name)
	if err != nil {
		return "", err
	}
	in := m.api.wholeInput()
	in.Snapshot = in.Snapshot.Fetching(ctx)
	draft, err := receipt.Draft(in, deployment)
	if err != nil {
		return "", err
	}
	if err := m.verifier.DescribeContent(deployment, draft); err != nil {
		return "", err
	}
	return m.identity.SignReceipt(draft)
}
