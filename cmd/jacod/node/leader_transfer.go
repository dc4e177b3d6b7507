package node

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/gitsync"
)

// leaderTransferCooldown is the minimum time between two leadership transfers by this node. If it
// is elected again within that time, the other nodes are presumably no better.
const leaderTransferCooldown = 5 * time.Minute

// transferIfUnfit transfers the leadership if this node is unfit to lead.
func (t *term) transferIfUnfit(ctx context.Context) {
	m := t.member
	why, to := t.transferReason()
	last := t.leadership.lastTransfer
	if why == "" || !last.IsZero() && time.Since(last) < leaderTransferCooldown {
		return
	}
	err := consensus.ErrNotVoter
	if to != "" {
		err = m.consensus.LeadershipTransferTo(ctx, to)
	}
	if errors.Is(err, consensus.ErrNotVoter) {
		err = m.consensus.LeadershipTransfer(ctx)
	}
	// The transfer ends this node's term, which cancels ctx. A success can therefore return an error.
	if err != nil && ctx.Err() == nil && !errors.Is(err, consensus.ErrNotLeader) {
		m.logger.Debug("cannot transfer the leadership", "error", err)
		return
	}
	t.leadership.lastTransfer = time.Now()
	m.logger.Warn("transferred the leadership", "reason", why)
}

// transferReason returns why another node should lead, or "". The second result names the node that
// should take over, or is "" if any voter will do. The reasons are:
//   - This node's clock is wrong. The leader's clock schedules jobs and dates claims, so the other
//     nodes would refuse the claims.
//   - This node cannot reach a node that others can reach. That node receives no updates, and
//     eventually fences its volumes with failover.
//   - The other nodes have accepted a commit that this node refused.
//   - This node's disk cannot hold the trust store or the repository mirror, even if the raft log still fits.
func (t *term) transferReason() (why, to string) {
	t.mu.Lock()
	clock := t.liveness.OwnClock()
	apart, by := t.liveness.PartitionedNode(t.member.clock())
	t.mu.Unlock()
	switch {
	case clock != "":
		return clock, ""
	case apart != "":
		return "this node cannot reach node " + apart + ", but node " + by + " can", by
	}
	if fault := t.member.verifier.Fault(); fault != nil {
		return "this node cannot accept commits because of a disk error: " + fault.Error(), ""
	}
	if view := t.member.verifier.View(); view != nil && view.Refusal != nil && t.agreement(view).Outvoted(time.Since(t.elected)) {
		return "other nodes accepted a commit that this node refused: " + view.RefusalText(), ""
	}
	syncer := t.member.repo.Syncer()
	if syncer == nil || t.member.state.Read().Meta().Repo.Owner != "" {
		return "", ""
	}
	if err := syncer.Status().LastError; gitsync.OwnDisk(err) {
		return "this node cannot fetch the repository because of a disk error: " + err.Error(), ""
	}
	return "", ""
}
