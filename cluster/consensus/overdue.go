package consensus

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A follower in raft looks at its leader's silence at random moments, up to two time-outs
// apart, and votes for nobody until it has: a lost leader is replaced after about two
// time-outs, and at times after three. So each voter has raft look as soon as the time-out is
// over. They do so in turns, so that no two ask for the same votes. Whether the silence was
// long enough is still raft's to say.

// turnsInTimeout is how many turns last as long as Config.Heartbeat. One turn is time for an
// election.
const turnsInTimeout = 7

// watchLeader runs until stop is closed. Whatever a leader sends sets overdue to
// Config.Heartbeat again, so that a follower whose leader is well never wakes for this.
func (c *Consensus) watchLeader(r *raft.Raft, overdue *time.Timer, stop <-chan struct{}) {
	defer overdue.Stop()
	for {
		select {
		case <-overdue.C:
		case <-stop:
			return
		}
		_, leader := r.LeaderWithID()
		turn := turnOf(raft.ServerID(c.cfg.Node), leader, r.GetConfiguration().Configuration().Servers)
		if leader == "" || turn < 0 {
			continue
		}
		patience := c.cfg.Heartbeat + time.Duration(turn)*c.cfg.Heartbeat/turnsInTimeout
		if left := patience - time.Since(r.LastContact()); left > 0 {
			overdue.Reset(left)
		} else {
			c.lookAtLeader(r)
		}
	}
}

// turnOf is a node's place among the voters that follow leader; -1 when it is none of them.
func turnOf(node, leader raft.ServerID, servers []raft.Server) int {
	var followers []raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			followers = append(followers, s.ID)
		}
	}
	return slices.Index(followers, node)
}

// lookAtLeader has raft look at once, which it does whenever its time-out gets shorter.
func (c *Consensus) lookAtLeader(r *raft.Raft) {
	c.pacing.Lock()
	defer c.pacing.Unlock()
	timers := r.ReloadableConfig()
	longer := timers
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	if err := errors.Join(r.ReloadConfig(longer), r.ReloadConfig(timers)); err != nil {
		c.cfg.Logger.Warn("raft does not take its timers", "error", err)
	}
}
