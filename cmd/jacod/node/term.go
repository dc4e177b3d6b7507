package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
)

const (
	// probeTimeout bounds the question for a second opinion, and answerTimeout how long the
	// node in question may take: whoever is asked has to say no in time.
	probeTimeout  = 2 * time.Second
	answerTimeout = time.Second
	// assessEvery is the least time between two looks at the nodes.
	assessEvery = 20 * time.Millisecond
)

// term is what this node knows and does while it leads.
type term struct {
	member     *member
	begun      time.Time
	elected    time.Time // the same moment, by a clock that nobody sets
	wake       chan struct{}
	second     chan struct{}      // holds a token once a second: with this node's own heartbeat
	assessing  chan struct{}      // holds a token while somebody looks at the nodes and writes what it found
	departures cluster.Departures // the reconciler's alone
	stale      staleFinder        // used only by the reconciler

	// admitting is held by whoever admits a node or raises the log's format: the one
	// decides by the other.
	admitting sync.Mutex

	over <-chan struct{} // closed when the term ends

	images comingImages

	mu        sync.Mutex // guards the fields below
	liveness  *cluster.Liveness
	drains    cluster.Drains
	heard     chan struct{} // closed, and made anew, when a node has news for drains
	massUntil time.Time
	pressures cluster.Pressures
	quiet     *cluster.Silences
}

func newTerm(m *member, over <-chan struct{}) (*term, error) {
	config := cluster.DefaultLivenessConfig()
	config.Self = m.info.Node
	now := m.clock()
	liveness, err := cluster.NewLiveness(config, now)
	if err != nil {
		return nil, err
	}
	return &term{member: m, begun: now, elected: time.Now(), over: over, liveness: liveness, wake: make(chan struct{}, 1), second: make(chan struct{}, 1), images: newComingImages(), assessing: make(chan struct{}, 1), heard: make(chan struct{}), quiet: cluster.NewSilences(time.Now())}, nil
}

// lead does the leader's work in each term of this node.
func (m *member) lead(ctx context.Context) error {
	return m.consensus.WhileLeader(ctx, func(ctx context.Context) error {
		if err := m.recordRecovery(ctx); err != nil {
			return err
		}
		// The state holds everything committed before this term.
		index := m.state.Read().Index()
		m.verifier.FollowLive(index)
		m.catchUp.to(index)
		t, err := newTerm(m, ctx.Done())
		if err != nil {
			return err
		}
		if m.engineStatus.Load() != nil {
			t.beat(m.heartbeat(noRound))
		}
		m.term.Store(t)
		defer m.term.CompareAndSwap(t, nil)
		group, ctx := errgroup.WithContext(ctx)
		for _, part := range []func(context.Context) error{t.watch, t.schedule, t.reconcile, t.tell, t.raiseFormat, t.noteDrained, t.recordRevocations, t.lookForMachines, m.syncRemote} {
			group.Go(func() error { return part(ctx) })
		}
		return group.Wait()
	})
}

// beat takes in what a node says of itself.
func (t *term) beat(hb cluster.Heartbeat) {
	t.images.take(hb.Node, hb.Images)
	t.mu.Lock()
	t.liveness.Beat(hb, t.member.clock())
	t.quiet.Heard(hb.Node, time.Now())
	if t.pressures.Beat(hb, t.member.clock()) {
		poke(t.images.changed)
	}
	if t.drains.Beat(hb.Node, hb.Traffic) {
		close(t.heard)
		t.heard = make(chan struct{})
	}
	t.mu.Unlock()
	poke(t.wake)
	if hb.Node == t.member.info.Node {
		poke(t.second)
	}
}

// poke leaves a token in a channel that has room for one.
func poke(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// soft is what was heard of the nodes.
func (t *term) soft() map[string]cluster.NodeSoft {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.liveness.Soft(t.member.clock())
}

// agreement is how the other nodes stand to a claim that this one refused.
func (t *term) agreement(view *cluster.View) cluster.Agreement {
	return cluster.AgreementWith(view, t.member.info.Node, t.member.state.Read().Nodes(), t.soft())
}

// pressure is how nodes have fared for some minutes.
func (t *term) pressure() map[string]cluster.Pressure {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pressures.All()
}

func (t *term) massLossUntil() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.massUntil
}

// status returns the leader's soft state, which is not in the log.
func (t *term) status() *cluster.LeaderStatus {
	m := t.member
	status := &cluster.LeaderStatus{Leader: m.info.Node, Index: m.state.Read().Index(), Nodes: t.soft(), MassLossUntil: t.massLossUntil(), FormatHeldBy: t.formatHeldBy()}
	status.OverQuota = m.quotas.recentlyExceeded(m.clock())
	if syncer := m.syncer.Load(); syncer != nil {
		soft := syncer.Status()
		status.Head, status.FetchedAt, status.Fetching = soft.Head, soft.FetchedAt, soft.Fetching
	}
	return status
}

// watch turns heartbeats, and their absence, into the states of nodes.
func (t *term) watch(ctx context.Context) error {
	probes, probing := errgroup.WithContext(ctx)
	defer func() { _ = probes.Wait() }() // a probe has no error of its own
	for {
		changed := t.member.state.Changed()
		select {
		case <-t.wake: // heartbeats that came in the pause are seen by this look
		default:
		}
		next, wanted, err := t.look(ctx)
		if err != nil {
			return err
		}
		for _, p := range wanted {
			probes.Go(func() error {
				t.probe(probing, p)
				return nil
			})
		}
		looked := time.Now()
		timer := time.NewTimer(max(t.until(next), assessEvery))
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-changed:
		case <-t.wake:
		case <-timer.C:
		}
		timer.Stop()
		if early := assessEvery - time.Since(looked); early > 0 && !pause(ctx, early) {
			return ctx.Err()
		}
	}
}

// until is how long to wait for a moment; none never comes, and is not now.
func (t *term) until(next time.Time) time.Duration {
	if next.IsZero() {
		return math.MaxInt64
	}
	return max(next.Sub(t.member.clock()), 0)
}

// assess looks once, for who cannot wait for the loop.
func (t *term) assess(ctx context.Context) error {
	_, _, err := t.look(ctx)
	return err
}

// look assesses the nodes and writes the changes to the log. It returns when the next
// assessment is due, and the probes to send.
func (t *term) look(ctx context.Context) (next time.Time, probes []cluster.Probe, err error) {
	select {
	case t.assessing <- struct{}{}:
		defer func() { <-t.assessing }()
	case <-ctx.Done():
		return next, nil, ctx.Err()
	}
	m := t.member
	nodes := m.state.Read().Nodes()
	t.mu.Lock()
	found := t.liveness.Assess(m.clock(), nodes)
	// The scheduler must know of a pause before the state says why.
	t.massUntil = found.MassLossUntil
	t.mu.Unlock()
	for _, node := range found.Updates {
		if !m.permitNodeUpdate(&node) {
			continue // the next assessment returns it again
		}
		err := m.proposeHere(ctx, &cluster.UpdateNode{Node: node, Expect: node.ModifyIndex})
		if err != nil && !errors.Is(err, cluster.ErrConflict) {
			return next, nil, fmt.Errorf("record the state of node %s: %w", node.Name, err)
		}
		m.logger.Info("node state", "node", node.Name, "state", string(node.State), "reason", node.Reason)
	}
	if len(found.Events) > 0 {
		if err := m.proposeHere(ctx, &cluster.RecordEvents{Events: found.Events}); err != nil {
			return next, nil, fmt.Errorf("record events: %w", err)
		}
	}
	return found.NextAt, found.Probes, nil
}

// probe asks for a second opinion, and looks meanwhile whether the machine is there. A node
// that gives no opinion has none.
func (t *term) probe(ctx context.Context, p cluster.Probe) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	unanswered := make(chan bool, 1)
	go func() { unanswered <- t.member.unanswered(ctx, p.Node) }()
	answers, err := t.member.peers.Probe(ctx, p.By, p.Node)
	gone := <-unanswered
	if err != nil {
		t.member.logger.Debug("no second opinion", "node", p.Node, "by", p.By, "error", err)
		return
	}
	t.mu.Lock()
	t.liveness.Confirm(p.Node, p.By, answers, t.member.clock())
	if gone {
		t.liveness.Unanswered(p.Node, t.member.clock())
	}
	t.mu.Unlock()
	poke(t.wake)
}

// reconcile brings who takes part in consensus, and who may open what is
// sealed, in line with the member table, and looks whether another should lead. It also
// does so without a change: who is caught up or has been down for long is soft state.
func (t *term) reconcile(ctx context.Context) error {
	for {
		t.makeWay(ctx)
		changed := t.member.state.Changed()
		again, err := t.step(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, consensus.ErrMembershipChanged), errors.Is(err, consensus.ErrNotTransferred), errors.Is(err, consensus.ErrUncertain),
			errors.Is(err, consensus.ErrBusy), errors.Is(err, cluster.ErrConflict):
			t.member.logger.Debug("membership is looked at again", "error", err)
		case errors.Is(err, consensus.ErrNotLeader):
			return err
		case err != nil:
			t.member.logger.Warn("membership cannot be changed", "error", err)
		case again:
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-t.second:
		}
	}
}
