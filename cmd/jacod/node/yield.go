package node

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/gitsync"
)

// keepAfterYield is how long a leader that made way, and leads again, does not make way: the
// others are no better.
const keepAfterYield = 5 * time.Minute

// makeWay hands the leadership over when this node is unfit for it.
func (t *term) makeWay(ctx context.Context) {
	m := t.member
	why, to := t.unfit()
	if why == "" || !m.yielded.IsZero() && time.Since(m.yielded) < keepAfterYield {
		return
	}
	err := consensus.ErrNotVoter
	if to != "" {
		err = m.consensus.LeadershipTransferTo(ctx, to)
	}
	if errors.Is(err, consensus.ErrNotVoter) {
		err = m.consensus.LeadershipTransfer(ctx)
	}
	if err != nil {
		m.logger.Debug("the leadership was not handed over", "error", err)
		return
	}
	m.yielded = time.Now()
	m.logger.Warn("handed the leadership over", "reason", why)
}

// unfit says why another node should lead, and which one where that matters; "" when none should.
// A leader's clock dates claims, which the others refuse when it is wrong, and says when jobs
// begin. A node that only the leader does not reach gets no news, and in the end stops what may
// begin elsewhere. The log may still find room on a disk where the mirror of the repository
// finds none.
func (t *term) unfit() (why, to string) {
	t.mu.Lock()
	clock := t.liveness.OwnClock()
	apart, by := t.liveness.Apart(t.member.clock())
	t.mu.Unlock()
	switch {
	case clock != "":
		return clock, ""
	case apart != "":
		return "node " + by + " reaches node " + apart + ", and this node does not", by
	}
	if view := t.member.verifier.View(); view != nil && view.Refusal != nil && t.agreement(view).Outvoted(time.Since(t.elected)) {
		return "other nodes follow a claim that this node refused: " + view.RefusalText(), ""
	}
	syncer := t.member.syncer.Load()
	if syncer == nil || t.member.state.Read().Meta().Repo.Owner != "" {
		return "", ""
	}
	if err := syncer.Status().LastError; gitsync.OwnDisk(err) {
		return "this node's disk keeps it from following the repository: " + err.Error(), ""
	}
	return "", ""
}
