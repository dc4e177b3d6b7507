package node

import (
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// beatEvery is how often a node lets itself be heard: with raft's heartbeats, for which
	// it wakes anyway, and by itself after beatLatest.
	beatEvery  = time.Second
	beatLatest = 5 * beatEvery / 4
	// beatSlack is how much sooner than beatEvery a heartbeat of raft's will do.
	beatSlack = beatEvery / 10
	// beatTimeout bounds one heartbeat: a later one says more.
	beatTimeout = 2 * time.Second
	// engineGrace is how long the engine may take to answer a node that came up.
	engineGrace = 2 * time.Second
	// contactEvery is how often the end of the leader's log is asked for anew, so
	// that a back-dated entry is known for one.
	contactEvery = 30 * time.Second
)

// heartbeats sends this node's heartbeats to whoever leads.
type heartbeats struct {
	member *member
	since  time.Time // when it began
	// leader and asked are of the last contact.
	leader string
	term   uint64
	asked  time.Time
	// told is of which round of probes the leader of that term was told.
	told     int64
	toldWhom string
	toldTerm uint64
}

// noRound is a round of probes that there never is.
const noRound = -1

// run beats until ctx ends, and at once whenever what it says has changed.
func (p *heartbeats) run(ctx context.Context) error {
	p.since = p.member.clock()
	latest := time.NewTimer(beatLatest)
	defer latest.Stop()
	for {
		views := p.member.verifier.Changed()
		now := time.Now()
		p.member.beatAt.Store(&now)
		latest.Reset(beatLatest)
		p.beat(ctx)
		p.member.contact.overdue()
		p.member.trackContinuity()
		select {
		case <-ctx.Done():
			return nil
		case <-latest.C:
		case <-p.member.beatNow:
		case <-views:
		}
	}
}

// beat sends one heartbeat. One that does not arrive is no error: silence is
// what it then says.
func (p *heartbeats) beat(ctx context.Context) {
	m := p.member
	leader, _ := m.consensus.Leader()
	if leader == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	if term := m.consensus.Term(); leader != p.toldWhom || term != p.toldTerm {
		p.told, p.toldWhom, p.toldTerm = noRound, leader, term
	}
	hb, sent := m.heartbeat(p.told), m.contact.sends()
	if leader == m.info.Node {
		if t := m.term.Load(); t != nil {
			t.beat(hb)
			p.told = hb.Mesh.PeersAt
			m.contact.confirm(ctx, leader, sent)
		}
		return
	}
	// A node that has just come up knows nothing of its engine: what is recorded
	// of it is truer than that.
	if m.engineStatus.Load() != nil || m.clock().Sub(p.since) > engineGrace {
		if _, err := m.peers.Heartbeat(ctx, leader, hb); err != nil {
			m.logger.Debug("heartbeat did not arrive", "leader", leader, "error", err)
			return
		}
		p.told = hb.Mesh.PeersAt
		m.contact.confirm(ctx, leader, sent)
	}
	p.contact(ctx, leader)
}

// contact learns where the leader's log ends: what comes above is new, and once
// this node has come so far its state is current.
func (p *heartbeats) contact(ctx context.Context, leader string) {
	m, term, now := p.member, p.member.consensus.Term(), p.member.clock()
	if leader == p.leader && term == p.term && now.Sub(p.asked) < contactEvery {
		return
	}
	soft, err := m.peers.Soft(ctx, leader)
	if err != nil {
		m.logger.Debug("the leader does not say where its log ends", "leader", leader, "error", err)
		return
	}
	p.leader, p.term, p.asked = leader, term, now
	m.verifier.FollowSince(soft.Index, now)
	m.catchUp.to(soft.Index)
}

// catchUp is how far the state must come before it is current: the end of the log
// as this node heard of it last, from a leader or at the start of its own term. A
// later word counts: an earlier leader may have lied.
type catchUp struct {
	index chan uint64 // holds the last word until awaitCurrent takes it
}

func newCatchUp() catchUp { return catchUp{make(chan uint64, 1)} }

// to sets the index. It does not wait.
func (c catchUp) to(index uint64) {
	for {
		select {
		case c.index <- index:
			return
		default:
		}
		select {
		case <-c.index: // nobody has looked at the earlier one
		default:
		}
	}
}

// awaitCurrent waits until the state is sound and holds what the cluster had
// committed when this node first heard of its leader: before, nothing is started
// and nothing is a stray.
func (m *member) awaitCurrent(ctx context.Context) error {
	index, known := uint64(0), false
	for {
		state, views := m.state.Changed(), m.sound.views.Changed()
		snapshot := m.state.Read()
		if known && snapshot.Index() >= index && m.sound.problem(snapshot) == nil {
			m.sound.read()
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

// heartbeat is what this node says of itself, to somebody who knows of that round
// of probes already.
func (m *member) heartbeat(told int64) cluster.Heartbeat {
	hb := cluster.Heartbeat{Node: m.info.Node, Version: m.config.Version, Index: m.state.Read().Index(), SentAt: m.clock(), Stopping: m.stopping.Load(),
		Format: cluster.FormatNewest, Features: []string{cluster.FeatureCertificates}, Upgrade: m.upgradeStatus()}
	if view := m.verifier.View(); view != nil {
		hb.Commit, hb.Claim, hb.Refusal = view.Commit, view.Claim, view.RefusalText()
	}
	if problem := m.verifier.Problem(); problem != nil {
		hb.Refusal = problem.Error()
	}
	if fault := m.consensus.Fault(); fault != nil {
		hb.Fault = fault.Error()
	}
	hb.Reason = "the engine was not asked yet"
	if status := m.engineStatus.Load(); status != nil {
		hb.Ready, hb.Reason = status.Ready, status.Reason
		hb.CPU, hb.Memory = status.Info.CPU, status.Info.Memory
	}
	if problem := m.feed.problem(); problem != "" {
		if hb.Reason != "" {
			problem += "; " + hb.Reason
		}
		hb.Ready, hb.Reason = false, problem
	}
	if text := m.ofMachine(); text != "" {
		hb.Reason = strings.TrimPrefix(hb.Reason+"; "+text, "; ")
	}
	hb.Images = m.coming.Load()
	hb.Mesh, hb.Traffic = m.feed.mesh().Told(told), m.feed.traffic()
	var err error
	if hb.CPUPressure, hb.MemoryPressure, err = m.pressure.Read(m.machine.Proc, time.Now()); err != nil {
		m.logger.Debug("cannot read the machine's pressure", "error", err)
	}
	hb.DiskUsed = diskUsed(m.config.DataDir)
	return hb
}

// diskUsed is how much of the disk below a directory is taken, in whole percent of what users
// may have; nil where the kernel does not tell.
func diskUsed(directory string) *float64 {
	var stat unix.Statfs_t
	if err := unix.Statfs(directory, &stat); err != nil || stat.Blocks == 0 {
		return nil
	}
	taken := stat.Blocks - stat.Bfree
	percent := math.Ceil(100 * float64(taken) / float64(taken+stat.Bavail))
	return &percent
}

// pulse comes with each heartbeat of raft's, and has one of this node's sent when it is due.
func (m *member) pulse() {
	if last := m.beatAt.Load(); last != nil && time.Since(*last) >= beatEvery-beatSlack {
		m.pokeBeat()
	}
}

// pokeBeat has a heartbeat sent at once.
func (m *member) pokeBeat() {
	select {
	case m.beatNow <- struct{}{}:
	default:
	}
}

// farewell announces a planned stop, so that nobody takes this node for lost.
func (m *member) farewell(ctx context.Context) {
	m.stopping.Store(true)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader, _ := m.consensus.Leader()
	t := m.term.Load()
	switch {
	case leader == "" || len(m.known()) < 2:
	case leader != m.info.Node:
		if _, err := m.peers.Heartbeat(ctx, leader, m.heartbeat(noRound)); err != nil {
			m.logger.Debug("the stop was not announced", "error", err)
		}
	case t != nil:
		t.beat(m.heartbeat(noRound))
		if err := t.assess(ctx); err != nil && !errors.Is(err, context.Canceled) {
			m.logger.Debug("the stop was not announced", "error", err)
		}
	}
}
