package node

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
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

// heartbeatSender sends this node's heartbeats to the leader.
type heartbeatSender struct {
	member    *member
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

// run sends heartbeats until ctx ends: periodically, and immediately when their content changes.
func (p *heartbeatSender) run(ctx context.Context) error {
	p.startedAt = p.member.clock()
	latest := time.NewTimer(maxHeartbeatInterval)
	defer latest.Stop()
	for {
		views := p.member.verifier.Changed()
		now := time.Now()
		p.member.beatAt.Store(&now)
		latest.Reset(maxHeartbeatInterval)
		p.send(ctx)
		p.probeDiskIfStuck(now)
		p.member.contact.WakeIfOverdue()
		p.member.recovery.trackContinuity()
		select {
		case <-ctx.Done():
			return nil
		case <-latest.C:
		case <-p.member.beatNow:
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
	hb, sent := m.heartbeat(p.sentRound), m.contact.SendTime()
	hb.Responses = m.feed.TakeResponses()
	if leader == m.info.Node {
		if t := m.term.Load(); t != nil {
			t.handleHeartbeat(hb)
			p.sentRound = hb.Mesh.PeersAt
			m.contact.Confirm(ctx, leader, sent)
			m.repairIfListed(t.findDiverged())
		}
		return
	}
	// A node that has just started does not know its engine's status. Until it does, the recorded
	// node state is more accurate than a heartbeat.
	if m.engineStatus.Load() != nil || m.clock().Sub(p.startedAt) > engineStatusTimeout {
		if _, err := m.peers.Heartbeat(ctx, leader, hb); err != nil {
			m.logger.Debug("cannot send a heartbeat to the leader", "leader", leader, "error", err)
			return
		}
		p.sentRound = hb.Mesh.PeersAt
		m.contact.Confirm(ctx, leader, sent)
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
	hb := m.heartbeat(noRound)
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
		p.askAt = time.Now().Add(p.askBackoff.Next()) // an older leader's large responses can saturate its uplink
		m.logger.Debug("cannot get the leader's applied index", "leader", leader, "error", err)
		return
	}
	p.askAt = time.Now().Add(leaderIndexInterval)
	p.askBackoff.Reset()
	m.verifier.FollowSince(soft.Index, now)
	m.catchUp.setTarget(soft.Index)
	m.repairIfListed(soft.Diverged)
}

// catchUp holds the raft index that this node's state must reach to count as caught up. A follower
// receives the index from the leader, and a leader uses the index at the start of its term. A new
// value replaces the previous value, because an earlier leader may have lied.
type catchUp struct {
	index chan uint64 // holds the latest value until awaitCurrent receives it
}

func newCatchUp() catchUp { return catchUp{make(chan uint64, 1)} }

// setTarget sets the index without blocking.
func (c catchUp) setTarget(index uint64) {
	for {
		select {
		case c.index <- index:
			return
		default:
		}
		select {
		case <-c.index: // discard the unread value
		default:
		}
	}
}

// awaitCurrent closes member.current once the state is safe to act on and has reached the catchUp
// index. Until then, no container is started or removed as a stray.
func (m *member) awaitCurrent(ctx context.Context) error {
	index, known := uint64(0), false
	for {
		state, views := m.state.Changed(), m.guard.views.Changed()
		snapshot := m.state.Read()
		if known && snapshot.Index() >= index && m.guard.problem(snapshot) == nil {
			m.guard.read()
			close(m.current)
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case index = <-m.catchUp.index:
			known = true
		case <-state:
		case <-views:
		}
	}
}

// heartbeat builds this node's heartbeat. The parameter knownRound is the round of mesh probe results
// that the receiver already has.
func (m *member) heartbeat(knownRound int64) liveness.Heartbeat {
	snapshot := m.state.Read()
	head := snapshot.AuditHead()
	hb := liveness.Heartbeat{Node: m.info.Node, Version: m.config.Version, Index: snapshot.Index(),
		SentAt: m.clock(), Stopping: m.stopping.Load(), Shutdown: m.shutdown.Load(),
		Format: cluster.FormatNewest, Features: []string{liveness.FeatureCertificates}, Upgrade: m.upgradeStatus(),
		Audit: liveness.AuditHead{Number: head.Number, Hash: head.Hash[:]}, Instance: m.instance}
	if view := m.verifier.View(); view != nil {
		hb.Commit, hb.Claim = view.Commit, view.Claim
		hb.SetRefusal(view.Refusal)
	}
	if problem := m.verifier.Problem(); problem != nil {
		hb.Refusal, hb.RefusalReason, hb.CatchingUp = problem.Error(), "", errors.Is(problem, verifier.ErrWaiting)
	}
	if fault := m.diskFault(); fault != nil {
		hb.Fault = fault.Error()
	}
	hb.Reason = "the Docker engine has not been checked yet"
	if status := m.engineStatus.Load(); status != nil {
		hb.Ready, hb.Reason, hb.EngineLost = status.Ready, status.Reason, status.EngineLost
		hb.CPU, hb.Memory = status.Info.CPU, status.Info.Memory
		hb.DiskFull, hb.DiskLow = status.DiskFull, status.DiskLow
		foreign := m.agent.ForeignWriter()
		hb.ForeignWriter, hb.ForeignWriterOf = foreign.Warning, foreign.Deployment
		hb.Unreported = m.agent.Unreported()
	}
	if m.reserve.Check() && !hb.DiskFull {
		hb.DiskFull, hb.Reason = true, cluster.JoinReasons(hb.Reason,
			"almost no space left on device, so the node takes no new replicas: "+diskstore.DiskAdvice(m.config.DataDir, syscall.ENOSPC))
	}
	if problem := m.feed.Problem(); problem != "" {
		if hb.Reason != "" {
			problem += "; " + hb.Reason
		}
		hb.Ready, hb.Reason = false, problem
	}
	if text := m.preflightFindings(); text != "" {
		hb.Reason = strings.TrimPrefix(hb.Reason+"; "+text, "; ")
	}
	if text := m.metricsProblem.Load(); text != nil && *text != "" {
		hb.Reason = strings.TrimPrefix(hb.Reason+"; "+*text, "; ")
	}
	if m.term.Load() == nil {
		hb.IgnoredTags = m.repo.IgnoredTags().OfWaitingChanges()
		hb.SOPSWarnings = m.repo.SOPSWarnings()
	}
	hb.Images = m.prefetch.Load()
	hb.Mesh, hb.Traffic = m.feed.Mesh().ForHeartbeat(knownRound), m.feed.Traffic()
	var err error
	if hb.CPUPressure, hb.MemoryPressure, err = m.pressure.Read(m.machine.Proc, time.Now()); err != nil {
		m.logger.Debug("cannot read the machine's CPU and memory pressure", "error", err)
	}
	hb.History.Missing, hb.History.Damaged = m.backfill.Gaps()
	hb.DiskUsed = resources.DiskUsed(m.config.DataDir)
	hb.Resources = m.resources.Read(m.machine.Proc, m.config.DataDir, time.Now())
	return hb
}

// diskFault returns why this node cannot store the raft log or the commits that it accepts, or nil.
func (m *member) diskFault() error { return cmp.Or(m.consensus.Fault(), m.verifier.Fault()) }

// onRaftHeartbeat is called for each raft heartbeat, and triggers a node heartbeat if one is due.
func (m *member) onRaftHeartbeat() {
	if last := m.beatAt.Load(); last != nil && time.Since(*last) >= heartbeatInterval-heartbeatSlack {
		m.triggerHeartbeat()
	}
}

// triggerHeartbeat triggers an immediate heartbeat.
func (m *member) triggerHeartbeat() {
	wait.Wake(m.beatNow)
}

// announceStop announces a planned stop, so that the cluster does not treat this node as lost.
func (m *member) announceStop(ctx context.Context) {
	m.shutdown.Store(m.machine.ShuttingDown(ctx))
	m.stopping.Store(true)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader, _ := m.consensus.Leader()
	t := m.term.Load()
	switch {
	case leader == "" || len(m.knownMembers()) < 2:
	case leader != m.info.Node:
		if _, err := m.peers.Heartbeat(ctx, leader, m.heartbeat(noRound)); err != nil {
			m.logger.Debug("cannot announce the shutdown to the cluster", "error", err)
		}
	case t != nil:
		t.handleHeartbeat(m.heartbeat(noRound))
		if _, _, err := t.assessNodes(ctx); err != nil && !errors.Is(err, context.Canceled) {
			m.logger.Debug("cannot announce the shutdown to the cluster", "error", err)
		}
	}
}
