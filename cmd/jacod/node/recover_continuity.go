package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// outageGap is the shortest time without a leader that counts as an outage. Elections are shorter.
	outageGap = 15 * time.Second
	// cutOffWindow is how long after an outage a node still accepts that the cluster was recovered
	// without it. The recovering node retries at least every cutOffInterval.
	cutOffWindow = 2 * time.Minute
)

// continuity tracks whether this node's cluster is steady. A steady cluster has a leader, and has
// not just returned from an outage. A node in a steady cluster rejects cut-off notices, which claim
// that the cluster was recovered without the node, because a real recovery follows an outage. The
// zero value describes a node that has just restarted.
type continuity struct {
	mu        sync.Mutex // guards the fields below
	lastLed   time.Time  // when this node last had a leader
	returned  time.Time  // when its last outage ended
	confirmed bool       // the last outage affected only this node, not the cluster
}

// begin marks the cluster as steady. It is called when this node creates or joins the cluster, and
// when another voter confirms that the cluster had no outage.
func (c *continuity) begin(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastLed, c.confirmed = now, true
}

// noteLeader records that this node has a leader, and reports whether that ends an outage.
func (c *continuity) noteLeader(now time.Time) (returned bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if returned = now.Sub(c.lastLed) > outageGap; returned {
		c.returned, c.confirmed = now, false
	}
	c.lastLed = now
	return returned
}

func (c *continuity) steady(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Sub(c.lastLed) <= outageGap && (c.confirmed || now.Sub(c.returned) >= cutOffWindow)
}

// trackContinuity is called with every heartbeat of this node. After an outage it wakes
// confirmContinuity, which asks the voters whether they had an outage too. Their answers keep a
// rolling restart from counting as an outage of the cluster.
func (r *recovery) trackContinuity() {
	if r.consensus.Quorum() && r.continuity.noteLeader(time.Now()) {
		wait.Wake(r.leaderBack)
	}
}

// confirmContinuity queries the other voters after each outage of this node. If any voter is steady
// (see continuity), this node marks its cluster as steady too. confirmContinuity runs until ctx is
// done.
func (r *recovery) confirmContinuity(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.leaderBack:
		}
		if r.hasSteadyVoter(ctx, "") {
			r.continuity.begin(time.Now())
		}
	}
}

// hasSteadyVoter reports whether any other voter in this node's recovery epoch is steady (see
// continuity). The voter named by the parameter except is not asked.
func (r *recovery) hasSteadyVoter(ctx context.Context, except string) bool {
	epoch := consensus.EpochOf(r.consensus.Term())
	voters := slices.DeleteFunc(r.raftLog.Voters(), func(name string) bool { return name == r.node || name == except })
	return anyNode(ctx, voters, surveyTimeout, func(ctx context.Context, voter string) bool {
		state, err := r.peers.LogEnd(ctx, voter)
		return err == nil && state.Steady && state.Epoch == epoch
	})
}
