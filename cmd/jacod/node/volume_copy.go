package node

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/agent/transfer"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// copies pulls volumes from other nodes over the existing peer connections.
type copies struct{ peers *rpc.Peers }

var _ protection.Copies = copies{}

// CopyDirectory implements protection.Copies.
func (copies) CopyDirectory(ctx context.Context, from, to string) error {
	return transfer.Copy(ctx, from, to)
}

// NewCopier implements protection.Copies.
func (c copies) NewCopier(node, volume, into string) protection.Copier {
	return &follower{peers: c.peers, node: node, volume: volume, into: into}
}

type follower struct {
	peers              *rpc.Peers
	node, volume, into string
	memory             transfer.Memory
}

// Pass implements protection.Copier.
func (f *follower) Pass(ctx context.Context, generation uint64, last bool, progress func(done, all int64)) (int64, error) {
	open := func(ctx context.Context) (transfer.Requests, error) { return f.peers.Copy(ctx, f.node) }
	pass, err := transfer.Pull(ctx, f.into, transfer.Of{Volume: f.volume, Generation: generation, Last: last}, open, &f.memory, progress)
	return pass.Size, err
}

// Copy implements rpc.PeerData. This node's own view decides which nodes may copy a volume.
func (n peerService) Copy(ctx context.Context, node string, of rpc.CopyOf, stream rpc.CopyAnswers) error {
	err := n.member.agent.ServeVolume(ctx, node, of.Volume, of.Generation, of.Last, func(directory string) error {
		return transfer.Serve(ctx, directory, of.Last, stream)
	})
	if errors.Is(err, protection.ErrMoveNotAccepted) {
		return fmt.Errorf("%w: %w", rpc.ErrForbidden, explainLag(n.member.info.Node, n.member.diskFault(), err))
	}
	return err
}

// explainLag replaces a node's refusal of a request if the node has stopped applying the log. The node then
// lacks the newest commits, so the refusal would blame a correct request. Both errors may be nil.
func explainLag(node string, fault, refusal error) error {
	switch {
	case refusal == nil || fault == nil || errors.Is(refusal, claimcheck.ErrTagTooEarly):
		return refusal
	case errors.Is(fault, syscall.ENOSPC) || errors.Is(fault, syscall.EDQUOT):
		return fmt.Errorf("node %s is behind the cluster because its disk is full: %w", node, fault)
	}
	return fmt.Errorf("node %s is behind the cluster: %w", node, fault)
}
