package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// This file speeds up the detection of a lost leader.
//
// A raft follower checks for a silent leader at random intervals of up to two heartbeat timeouts,
// and refuses to vote until its own check has failed. Replacing a leader therefore takes about two
// timeouts, and sometimes three. To shorten that, each voter makes raft check as soon as the
// timeout has expired. Voters take turns, so that they do not split the vote. Raft still decides
// whether the leader has been silent for long enough.
//
// Raft's random check must not run before a voter's turn either. If it coincided with another voter's
// turn, both voters would win the pre-vote and vote for themselves, and the cluster would have no
// leader for another election timeout. A voter therefore extends raft's timeout until its turn.

// turnsInTimeout staggers the voters' checks for a lost leader: each voter checks
// Config.Heartbeat/turnsInTimeout later than the previous voter. That delay is long enough for an
// election.
const turnsInTimeout = 7

// watchLeaderTimeout makes raft check for a lost leader once the leader has been silent for too
// long and it is this voter's turn. It runs until stop is closed. Every append or heartbeat from
// the leader resets the timer to Config.Heartbeat, so this goroutine never wakes while the leader
// is healthy.
func (c *Consensus) watchLeaderTimeout(r *raft.Raft, overdue *time.Timer, stop <-chan struct{}) {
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
		restore := c.extendTimeouts(r, patience)
		select {
		case <-time.After(patience - time.Since(r.LastContact())):
			restore()
		case <-stop:
			return
		}
	}
}

// turnOf returns a node's position in the list of voters, not counting the leader. It returns -1 if
// the node is the leader or is not a voter.
func turnOf(node, leader raft.ServerID, servers []raft.Server) int {
	var followers []raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			followers = append(followers, s.ID)
		}
	}
	return slices.Index(followers, node)
}

// extendTimeouts raises raft's heartbeat timeout to patience, and by at least 1 ns. The returned
// function restores the timeout. That makes raft check immediately whether the leader has timed
// out, because raft runs the check whenever its heartbeat timeout is shortened.
func (c *Consensus) extendTimeouts(r *raft.Raft, patience time.Duration) (restore func()) {
	c.timeoutsMu.Lock()
	defer c.timeoutsMu.Unlock()
	before := r.ReloadableConfig()
	extended := max(patience, before.HeartbeatTimeout+1)
	c.reloadTimeouts(r, extended, max(extended, before.ElectionTimeout))
	return func() {
		c.timeoutsMu.Lock()
		defer c.timeoutsMu.Unlock()
		// If this node's role has changed meanwhile, setTimeouts has replaced the timeouts.
		if r.ReloadableConfig().HeartbeatTimeout == extended {
			c.reloadTimeouts(r, before.HeartbeatTimeout, before.ElectionTimeout)
		}
	}
}

// reloadTimeouts changes raft's timeouts. The caller must hold c.timeoutsMu.
func (c *Consensus) reloadTimeouts(r *raft.Raft, heartbeat, election time.Duration) {
	settings := r.ReloadableConfig()
	settings.HeartbeatTimeout = heartbeat
	settings.ElectionTimeout = election
	if err := r.ReloadConfig(settings); err != nil {
		c.cfg.Logger.Warn("cannot change raft's timeouts", "error", err)
	}
}
