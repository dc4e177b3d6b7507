package consensus

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft sends heartbeats to each follower by a timer of its own. On an idle leader
// every one of them wakes the process twice, which costs more than the heartbeat
// does. So the leader asks raft to send all of them at the same moment (beat), and
// raft's own timers take over only when that fails to happen.

// lookForFollowers is how often a leader that is alone looks whether it still is. A
// follower that came meanwhile hears of it by raft's own timers.
const lookForFollowers = 5 * time.Second

// beatEvery is how often a leader sends heartbeats: twice in a lease, which is no longer than
// a follower waits for one. Each wakes the leader three times with two followers, which is
// most of what it does when idle. Raft looks at the lease a whole one after the last answer.
// That is when the answers to the second heartbeat come, and wakes nobody by itself.
func (c Config) beatEvery() time.Duration { return c.Lease / 2 }

// beat has raft send its heartbeats together while this node leads, until stop is
// closed.
func (c *Consensus) beat(r *raft.Raft, stop <-chan struct{}) {
	for {
		ended, changed := c.leading.term()
		if ended == nil {
			select {
			case <-changed:
				continue
			case <-stop:
				return
			}
		}
		c.beatTerm(r, ended, stop)
	}
}

// beatTerm does so for one term.
func (c *Consensus) beatTerm(r *raft.Raft, ended, stop <-chan struct{}) {
	ticker := time.NewTicker(c.cfg.beatEvery())
	defer ticker.Stop()
	wasAlone := false
	for {
		select {
		case <-ticker.C:
		case <-ended:
			return
		case <-stop:
			return
		}
		alone := c.fsm.members.count() < 2
		switch {
		case alone && !wasAlone:
			ticker.Reset(lookForFollowers)
		case !alone && wasAlone:
			ticker.Reset(c.cfg.beatEvery())
		}
		wasAlone = alone
		if !alone {
			// Raft asks all followers at once whether they still follow. The answer is not
			// waited for: it does not come when raft is shut down.
			r.VerifyLeader()
			c.cfg.Pulse()
		}
	}
}

// leadingTimeout is what raft takes, on a leader, for the time that a follower waits
// before it stands for election. That does not concern a leader, but raft's own timers
// for heartbeats fire after a tenth to a fifth of it, by chance: no sooner than beat, and no
// later than about a lease.
func (c Config) leadingTimeout() time.Duration { return max(c.Heartbeat, 101*c.beatEvery()/10) }

// neverStands is how long a server that was cut off waits for a leader.
const neverStands = 100 * 365 * 24 * time.Hour

// pace sets raft's timers for this node's part.
func (c *Consensus) pace(leads bool) {
	r, err := c.node()
	if err != nil {
		return // it has just been stopped
	}
	c.pacing.Lock()
	defer c.pacing.Unlock()
	timers := r.ReloadableConfig()
	timers.HeartbeatTimeout, timers.ElectionTimeout = c.cfg.Heartbeat, c.cfg.Election
	if errors.Is(c.Halted(), ErrCutOff) {
		// Raft would go on for ever to ask for votes that nobody gives.
		timers.HeartbeatTimeout, timers.ElectionTimeout = neverStands, neverStands
	} else if leads {
		timers.HeartbeatTimeout = c.cfg.leadingTimeout()
		timers.ElectionTimeout = max(c.cfg.Election, timers.HeartbeatTimeout)
	}
	if err := r.ReloadConfig(timers); err != nil {
		c.cfg.Logger.Warn("raft does not take its timers", "error", err)
	}
}
