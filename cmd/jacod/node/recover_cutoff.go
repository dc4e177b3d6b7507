package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// A cut-off is a notice to a node that the cluster was recovered without it. The recovered cluster
// already rejects these lost nodes. But several lost nodes can form a majority of the old
// membership, and would continue as a second cluster. The node that recovered the cluster therefore
// sends each of them a cut-off.

const (
	// cutOffInterval is the time between attempts to send a cut-off to a lost node. A connection
	// from a lost node triggers an earlier attempt.
	cutOffInterval = 30 * time.Second
	// cutOffRetryDelay is the minimum time between two attempts to send a cut-off.
	cutOffRetryDelay = time.Second
	// refusedCutOffWarningDuration is how long status shows a cut-off that this node refused.
	refusedCutOffWarningDuration = 10 * time.Minute
)

// handleUnknownKey is called when a peer connects with an unknown key. If the key belongs to a node
// that was lost in a recovery, handleUnknownKey triggers an attempt to send the cut-off notices.
func (r *recovery) handleUnknownKey(key [32]byte) {
	order := r.saved().Recovery
	if order != nil && slices.ContainsFunc(order.Lost, func(lost rpc.MemberKey) bool { return lost.HasKey(key) }) {
		wait.Wake(r.lostNodeSeen)
	}
}

// awaitCutOffAttempt waits until the next cut-off attempt is due. It returns false if ctx ends.
func (r *recovery) awaitCutOffAttempt(ctx context.Context) bool {
	if !wait.Sleep(ctx, cutOffRetryDelay) {
		return false
	}
	timer := time.NewTimer(cutOffInterval)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-r.lostNodeSeen:
	case <-timer.C:
	}
	return true
}

// sendCutOffs sends a cut-off to each node that this node's recovery left behind, and retries until
// that node acknowledges it.
func (r *recovery) sendCutOffs(ctx context.Context) error {
	order := r.saved().Recovery
	if order == nil {
		return nil
	}
	peers := rpc.NewPeers(r.lostConfig, r.logger.With("component", "lost"))
	peers.Dial = r.dial
	notified := map[[32]byte]bool{}
	for r.awaitCutOffAttempt(ctx) {
		for _, lost := range order.Lost {
			if notified[lost.Key] || r.hasRejoined(lost) {
				continue
			}
			err := peers.CutOff(ctx, lost.Name, order.Epoch, order.Time)
			peers.Keep(nil) // stop gRPC from reconnecting
			if notified[lost.Key] = err == nil; err == nil {
				r.logger.Info("a node that the recovery cut off has returned and acknowledged the cut-off", "node", lost.Name)
			} else {
				r.logger.Debug("cannot notify a node that the recovery cut off; retrying", "node", lost.Name, "error", err)
			}
		}
	}
	return nil
}

// hasRejoined reports whether a lost machine has joined again with a new key.
func (r *recovery) hasRejoined(lost rpc.MemberKey) bool {
	return slices.ContainsFunc(r.knownMembers(), func(member rpc.MemberKey) bool {
		return member.Key != lost.Key && (member.Name == lost.Name || member.Address == lost.Address)
	})
}

// lostConfig returns the address and TLS configuration for connecting to a lost node.
func (r *recovery) lostConfig(node string) (address string, config *tls.Config, err error) {
	for _, lost := range r.saved().Recovery.Lost {
		if lost.Name == node {
			only := func(key [32]byte) (string, bool) { return lost.Name, lost.HasKey(key) }
			return lost.Address, r.identity.ClientConfig(node, identity.ProtocolGRPC, only), nil
		}
	}
	return "", nil, fmt.Errorf("node %s: %w", node, identity.ErrNotMember)
}

// LogEnd implements rpc.PeerRecovery.
func (r *recovery) LogEnd(context.Context) (rpc.LogState, error) {
	c := r.consensus
	end, err := c.LogEnd()
	return rpc.LogState{
		End:    end,
		Epoch:  consensus.EpochOf(c.Term()),
		Voter:  slices.Contains(consensus.Voters(c.Servers()), r.node),
		Steady: r.continuity.steady(time.Now()),
	}, err
}

// CutOff implements rpc.PeerRecovery. It handles the notice that the cluster was recovered without
// this node. Only a voter can recover a cluster, so a notice from a worker is rejected. A recovery
// also requires a cluster without a leader, so the notice is rejected if this node or another voter
// is steady (see continuity).
func (r *recovery) CutOff(ctx context.Context, node string, epoch uint64, at time.Time) error {
	saved := r.saved()
	if saved.CutOff != nil {
		return nil
	}
	if !r.raftLog.IsVoter(node) {
		return fmt.Errorf("%w: node %s is not a voter and cannot have recovered the cluster", rpc.ErrForbidden, node)
	}
	if have := consensus.EpochOf(r.consensus.Term()); epoch <= have {
		return fmt.Errorf("%w: node %s is already in recovery epoch %d", cluster.ErrConflict, r.node, have)
	}
	// Ignore the sender's deadline. A short deadline would otherwise make the requests to the other
	// voters fail, and the cut-off would be accepted.
	if slices.Contains(saved.IgnoreCutOff, node) || r.continuity.steady(time.Now()) || r.hasSteadyVoter(context.WithoutCancel(ctx), node) {
		r.refusedCutOff.Store(&refusedPeer{by: node, at: r.clock()})
		return fmt.Errorf("%w: node %s refuses the cut-off: its cluster is running", cluster.ErrConflict, r.node)
	}
	cut := &datadir.CutOff{By: node, Epoch: epoch, Time: at}
	if err := r.updateSaved(func(saved *datadir.Membership) { saved.CutOff = cut }); err != nil {
		return err
	}
	r.consensus.CutOff(cutOffText(cut, r.dataDir))
	return nil
}

// refusedPeer records the last node whose request this node refused, for status.
type refusedPeer struct {
	by string
	at time.Time
}

// refusedCutOffText returns the status warning for a recently refused cut-off, or "".
func (r *recovery) refusedCutOffText() string {
	refused := r.refusedCutOff.Load()
	if refused == nil || r.clock().Sub(refused.at) > refusedCutOffWarningDuration {
		return ""
	}
	return fmt.Sprintf("node %[1]s claims to have recovered the cluster without node %[2]s, which ignores the claim. "+
		"If you ran `jaco bootstrap recover` or `restore` on %[1]s, two clusters are running: stop jacod here and join again. "+
		"If not, %[1]s is compromised: remove it (docs/operate/disaster-recovery.md#a-false-cut-off)", refused.by, r.node)
}

// resume clears this node's cut-off and reopens its stores.
func (r *recovery) resume(operator string) (*rpc.RecoverResult, error) {
	cut := r.saved().CutOff
	if cut == nil {
		return nil, fmt.Errorf("%w: node %s is not cut off", consensus.ErrNoRecovery, r.node)
	}
	err := r.updateSaved(func(saved *datadir.Membership) {
		saved.CutOff, saved.IgnoreCutOff = nil, append(slices.Clip(saved.IgnoreCutOff), cut.By)
	})
	if err != nil {
		return nil, err
	}
	r.logger.Warn("an operator cancelled this node's cut-off", "by", cut.By, "operator", operator)
	wait.Wake(r.reopen)
	return &rpc.RecoverResult{Lines: []string{
		fmt.Sprintf("Node %s is active in its cluster again, and ignores further cut-offs from node %s.", r.node, cut.By),
		fmt.Sprintf("Run the same command on every node that was cut off, then remove node %s (docs/operate/disaster-recovery.md#a-false-cut-off).", cut.By),
	}}, nil
}

// cutOffText explains a cut-off, and what to do about it.
func cutOffText(cut *datadir.CutOff, dataDir string) string {
	return fmt.Sprintf("the cluster was recovered on node %[1]s at %[2]s without this node, which makes no more changes; its containers keep running. "+
		"To add the machine again, with its volumes: systemctl stop jacod jacod-edge && mv %[3]s %[3]s.old && systemctl start jacod-edge jacod, "+
		"then jaco bootstrap join with a new token from %[1]s. If no operator recovered the cluster: jaco bootstrap recover --resume",
		cut.By, cut.Time.UTC().Format(time.DateTime), dataDir)
}

// cutOffStatus returns cutOffText, or "" if this node is not cut off.
func (r *recovery) cutOffStatus() string {
	if cut := r.saved().CutOff; cut != nil && errors.Is(r.consensus.Halted(), consensus.ErrCutOff) {
		return cutOffText(cut, r.dataDir)
	}
	return ""
}
