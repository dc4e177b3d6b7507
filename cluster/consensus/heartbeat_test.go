package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestLeaderSendsHeartbeats checks that followers receive heartbeats from an idle leader even if
// raft's own timers never fire.
func TestLeaderSendsHeartbeats(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	// A busy machine can depose the leader, but a leader without heartbeats never lasts.
	for range 5 {
		if r.keepsContact(t, r.leader()) {
			return
		}
	}
	t.Error("no leader has kept contact with its followers")
}

// keepsContact turns off a leader's own timers. It reports whether the followers then had contact five times
// while the node was the leader.
func (r *rig) keepsContact(t *testing.T, leader *testNode) bool {
	deposed := func() bool { return leader.raft.State() != raft.Leader }
	eventually(t, "the leader's timers are set", func() bool {
		return deposed() || leader.raft.ReloadableConfig().HeartbeatTimeout > leader.cfg.Heartbeat
	})
	timers := leader.raft.ReloadableConfig()
	timers.HeartbeatTimeout, timers.ElectionTimeout = 100*testTimeout, 100*testTimeout
	if err := leader.raft.ReloadConfig(timers); err != nil {
		t.Fatal(err)
	}
	for _, follower := range r.others(leader) {
		var heard time.Time
		for range 5 { // a timer that was already running may account for one
			eventually(t, follower.name+" has contact with its leader", func() bool { return deposed() || follower.LastContact().After(heard) })
			heard = follower.LastContact()
		}
	}
	return !deposed()
}

// TestPulse checks that Config.Pulse is called for heartbeats on the leader and on followers.
func TestPulse(t *testing.T) {
	r := newRig(t, 3)
	r.bootstrap()
	r.leader()
	for _, n := range r.nodes {
		before := n.pulses.Load()
		eventually(t, n.name+" calls Pulse", func() bool { return n.pulses.Load() > before+2 })
	}
}

// TestOwnTimersFitTheLease checks that raft's own heartbeat timers fire later than sendHeartbeats,
// but before the followers time out. They may overrun the lease by at most 2%.
func TestOwnTimersFitTheLease(t *testing.T) {
	c := DefaultConfig()
	if own := c.leadingTimeout(); own/10 <= c.heartbeatInterval() || own/5 > c.Lease*102/100 || own/5 >= c.Heartbeat*19/20 {
		t.Errorf("heartbeats every %v, raft's own after %v to %v, the lease is %v", c.heartbeatInterval(), own/10, own/5, c.Lease)
	}
}

// TestLeaseIsMultipleOfHeartbeatInterval checks that the lease is a multiple of the heartbeat
// interval, so that raft's lease check coincides with heartbeat responses and causes no extra
// wake-up.
func TestLeaseIsMultipleOfHeartbeatInterval(t *testing.T) {
	c := DefaultConfig()
	if beats := c.Lease / c.heartbeatInterval(); beats < 2 || c.Lease-beats*c.heartbeatInterval() > time.Microsecond || c.Heartbeat-c.heartbeatInterval() < 300*time.Millisecond {
		t.Errorf("heartbeats every %v, the lease is %v, a follower waits for %v", c.heartbeatInterval(), c.Lease, c.Heartbeat)
	}
}
