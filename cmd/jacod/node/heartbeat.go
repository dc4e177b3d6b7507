package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/backfill"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/fence"
	"github.com/jaco-sh/jaco/cmd/jacod/node/resources"
)

const (
	// heartbeatInterval is the interval of node heartbeats. A node heartbeat is normally triggered
	// by a raft heartbeat, which wakes the process anyway. Without raft heartbeats, a timer
	// triggers the node heartbeat after maxHeartbeatInterval.
	heartbeatInterval    = time.Second
	maxHeartbeatInterval = 5 * heartbeatInterval / 4
	// heartbeatSlack is how much earlier than heartbeatInterval a raft heartbeat may trigger a node
	// heartbeat.
	heartbeatSlack = heartbeatInterval / 10
	// heartbeatTimeout bounds the sending of one heartbeat. After that time, a newer heartbeat is
	// more useful.
	heartbeatTimeout = 2 * time.Second
	// engineStatusTimeout is how long a starting node delays its heartbeats to wait for the
	// engine's status.
	engineStatusTimeout = 2 * time.Second
	// leaderIndexInterval is how often a follower asks for the leader's applied index, so that it
	// can detect backdated entries.
	leaderIndexInterval = 30 * time.Second
)

// heartbeatSender sends this node's heartbeats to the leader. It holds the reports that the node's other parts make for
// the next heartbeat; see build.
type heartbeatSender struct {
	member   *member
	instance uint32 // see liveness.Heartbeat.Instance
	contact  *fence.Contact
	reserve  *resources.ReserveKeeper
	backfill *backfill.Keeper
	findings *atomic.Pointer[string] // points to Node.findings

	engineStatus   atomic.Pointer[agent.NodeStatus]        // the agent's latest report on the engine
	prefetch       atomic.Pointer[liveness.PrefetchStatus] // the agent's latest report on image prefetching
	metricsProblem atomic.Pointer[string]                  // why the metrics listener cannot start, or nil or ""
	pressure       agent.PressureGauge
	oomKills       agent.OOMKills
	resources      resources.Gauge
	stopping       atomic.Bool
	shutdown       atomic.Bool // jacod is stopping because the machine is shutting down

	beatNow chan struct{}             // triggers an immediate heartbeat
	beatAt  atomic.Pointer[time.Time] // time of the last heartbeat

	// Only run uses the remaining fields.
	startedAt time.Time // when run started
	// leader and term identify the last leader that was asked for its index. The next request to that
	// leader is due at askAt.
	leader     string
	term       uint64
	askAt      time.Time
	askBackoff wait.Backoff
	// sentRound is the last round of mesh probe results that was sent. sentLeader and sentTerm
	// identify the leader that received the round, and its raft term.
	sentRound  int64
	sentLeader string
	sentTerm   uint64
	// probeAt is when the disk is tested if the current fetch of the repository lasts that long, or zero.
	probeAt time.Time
}

// noRound means that no round of mesh probes has been sent.
const noRound = -1

// run sends heartbeats until ctx ends: periodically, after a change of the view, and on trigger.
func (p *heartbeatSender) run(ctx context.Context) error {
	p.startedAt = p.member.clock()
	latest := time.NewTimer(maxHeartbeatInterval)
	defer latest.Stop()
	for {
		views := p.member.verifier.Changed()
		now := time.Now()
		p.beatAt.Store(&now)
		latest.Reset(maxHeartbeatInterval)
		p.send(ctx)
		p.probeDiskIfStuck(now)
		p.contact.WakeIfOverdue()
		p.member.recovery.trackContinuity()
		select {
		case <-ctx.Done():
			return nil
		case <-latest.C:
		case <-p.beatNow:
		case <-views:
		}
	}
}

// slowFetch is how long a fetch of the repository may take before the disk is tested.
const slowFetch = 5 * time.Second

// probeDiskIfStuck tests the disk during a slow fetch. A fetch that hangs on the disk proposes nothing, so no write
// to the raft log would reveal the fault.
func (p *heartbeatSender) probeDiskIfStuck(now time.Time) {
	switch syncer := p.member.repo.Syncer(); {
	case syncer == nil || !syncer.Status().Fetching:
		p.probeAt = time.Time{}
	case p.probeAt.IsZero():
		p.probeAt = now.Add(slowFetch)
	case now.After(p.probeAt):
		p.probeAt = now.Add(slowFetch)
		p.member.consensus.ProbeDisk()
	}
}

// send sends one heartbeat. A failure is not an error, because the leader acts on missing
// heartbeats.
func (p *heartbeatSender) send(ctx context.Context) {
	m := p.member
	leader, _ := m.consensus.Leader()
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	if m.consensus.Halted() == nil && m.consensus.Fault() != nil && p.sendToAnyLeader(ctx, leader) || leader == "" {
		return
	}
	if term := m.consensus.Term(); leader != p.sentLeader || term != p.sentTerm {
		p.sentRound, p.sentLeader, p.sentTerm = noRound, leader, term
	}
	hb, sent := p.build(p.sentRound), p.contact.SendTime()
	hb.Responses = m.feed.TakeResponses()
	if leader == m.info.Node {
		if t := m.term.Load(); t != nil {
			t.handleHeartbeat(hb)
			p.sentRound = hb.Mesh.PeersAt
			p.contact.Confirm(ctx, leader, sent)
			m.repairIfListed(t.findDiverged())
		}
		return
	}
	// A node that has just started does not know its engine's status. Until it does, the recorded
	// node state is more accurate than a heartbeat.
	if p.engineStatus.Load() != nil || m.clock().Sub(p.startedAt) > engineStatusTimeout {
		if _, err := m.peers.Heartbeat(ctx, leader, hb); err != nil {
			m.logger.Debug("cannot send a heartbeat to the leader", "leader", leader, "error", err)
			return
		}
		p.sentRound = hb.Mesh.PeersAt
		p.contact.Confirm(ctx, leader, sent)
	}
	p.fetchLeaderIndex(ctx, leader)
}

// sendToAnyLeader sends a heartbeat to all other voters, and reports whether one other than the known leader
// has accepted it. A node whose disk fails cannot enter a new raft term, so it may not know the leader. Its
// silence would look like a network fault.
func (p *heartbeatSender) sendToAnyLeader(ctx context.Context, known string) bool {
	m := p.member
	ctx, cancel := context.WithTimeout(ctx, heartbeatInterval/2)
	defer cancel()
	hb := p.build(noRound)
	var accepted atomic.Bool
	var calls sync.WaitGroup
	for _, voter := range m.raftLog.Voters() {
		if voter != m.info.Node && voter != known {
			calls.Go(func() {
				if _, err := m.peers.Heartbeat(ctx, voter, hb); err == nil {
					accepted.Store(true)
				}
			})
		}
	}
	calls.Wait()
	return accepted.Load()
}

// fetchLeaderIndex asks the leader for its applied index. It asks after each change of leader or
// term, and otherwise every leaderIndexInterval. The index has two uses: the verifier treats
// entries after it as new, and this node's state counts as caught up once it has reached the index.
func (p *heartbeatSender) fetchLeaderIndex(ctx context.Context, leader string) {
	m, term, now := p.member, p.member.consensus.Term(), p.member.clock()
	if leader != p.leader || term != p.term {
		p.leader, p.term = leader, term
		p.askBackoff = wait.Backoff{Min: heartbeatInterval, Max: leaderIndexInterval / 2, Random: m.machine.Random}
	} else if time.Now().Before(p.askAt) {
		return
	}
	soft, err := m.peers.Soft(ctx, leader, indexOnly())
	if err != nil {
		p.askAt = time.Now().Add(p.askBackoff.Next()) // the leader may be overloaded
		m.logger.Debug("cannot get the leader's applied index", "leader", leader, "error", err)
		return
	}
	p.askAt = time.Now().Add(leaderIndexInterval)
	p.askBackoff.Reset()
	m.verifier.FollowSince(soft.Index, now)
	m.catchUp.setTarget(soft.Index)
	m.repairIfListed(soft.Diverged)
}

// onRaftHeartbeat is called for each raft heartbeat, and triggers a node heartbeat if one is due.
func (p *heartbeatSender) onRaftHeartbeat() {
	if last := p.beatAt.Load(); last != nil && time.Since(*last) >= heartbeatInterval-heartbeatSlack {
		p.trigger()
	}
}

// trigger causes an immediate heartbeat.
func (p *heartbeatSender) trigger() {
	wait.Wake(p.beatNow)
}

// announceStop announces a planned stop, so that the cluster does not treat this node as lost.
func (p *heartbeatSender) announceStop(ctx context.Context) {
	m := p.member
	p.shutdown.Store(m.machine.ShuttingDown(ctx))
	p.stopping.Store(true)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader, _ := m.consensus.Leader()
	t := m.term.Load()
	switch {
	case leader == "" || len(m.roster.members()) < 2:
	case leader != m.info.Node:
		if _, err := m.peers.Heartbeat(ctx, leader, p.build(noRound)); err != nil {
			m.logger.Debug("cannot announce the shutdown to the cluster", "error", err)
		}
	case t != nil:
		t.handleHeartbeat(p.build(noRound))
		if _, _, err := t.assessNodes(ctx); err != nil && !errors.Is(err, context.Canceled) {
			m.logger.Debug("cannot announce the shutdown to the cluster", "error", err)
		}
	}
}
