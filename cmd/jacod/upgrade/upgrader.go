package upgrade

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// Patience is how long one start of a version may take to prove itself.
	Patience = 5 * time.Minute
	// proof is for how long it has to be Ready and to follow the log, and edgeProof for how
	// long after that, while its edge follows: a node whose edge is away is not Ready.
	proof     = 30 * time.Second
	edgeProof = 20 * time.Second
	// lookEvery is how often a node looks whether it is its turn, and steadyLooks how often
	// it must be in a row: a new leader may not know yet that another node has just stopped.
	lookEvery   = 2 * time.Second
	steadyLooks = 3
	// retryFirst and retryLast bound the pause after a download that failed.
	retryFirst = 10 * time.Second
	retryLast  = 10 * time.Minute
)

// Deps are what an Upgrader works with.
type Deps struct {
	Node    string
	Process *Process
	// Wanted is what the accepted cluster.yaml names, nil for nothing. Changed is closed
	// when that may be something else.
	Wanted  func() *desired.Upgrade
	Changed func() <-chan struct{}
	Look    func(ctx context.Context) Situation
	// Problem says why this node is not Ready, or does not follow the log; "" when it does.
	Problem func(ctx context.Context) string
	// Format is that of this node's data.
	Format   func() (uint32, error)
	Download Downloader
	// Replace has this process end and another version take its place.
	Replace func()
	Record  func(ctx context.Context, events []cluster.Event) error
	// Beat has the leader told at once.
	Beat   func()
	Clock  func() time.Time
	Logger *slog.Logger
}

// Upgrader brings its node to the version that is wanted, when it is its turn.
type Upgrader struct {
	deps Deps

	// What follows belongs to Run.
	steady   int
	prepared *desired.Upgrade // is in the store, and was checked
	failed   *desired.Upgrade // could not be prepared the last time
	retry    time.Duration
	retryAt  time.Time

	mu   sync.Mutex // guards the field below
	beat *cluster.UpgradeBeat
}

// New returns one that does nothing before Run, and says from the first heartbeat on whether
// its node is on trial.
func New(deps Deps) *Upgrader {
	u := &Upgrader{deps: deps}
	if choice, err := deps.Process.Store.Load(); err == nil && deps.Process.OnTrial(&choice) {
		u.beat = &cluster.UpgradeBeat{Version: choice.Asked, Trial: true}
	}
	return u
}

// Status is what the node's heartbeats say.
func (u *Upgrader) Status() *cluster.UpgradeBeat {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.beat
}

func (u *Upgrader) tell(beat *cluster.UpgradeBeat) {
	u.mu.Lock()
	same := beat == u.beat || beat != nil && u.beat != nil && *beat == *u.beat
	u.beat = beat
	u.mu.Unlock()
	if !same {
		u.deps.Beat()
	}
}

// Run works until ctx ends.
func (u *Upgrader) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := u.deps.Changed()
		again := u.step(ctx)
		var later <-chan time.Time // nil: only a commit brings something new
		if again > 0 {
			later = time.After(again)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-later:
		}
	}
	return nil
}

// step does what there is to do, and returns when to look again; 0 is when something changes.
func (u *Upgrader) step(ctx context.Context) time.Duration {
	p, wanted := u.deps.Process, u.deps.Wanted()
	choice, err := p.Store.Load()
	if err == nil && p.OnTrial(&choice) {
		u.prove(ctx, choice.Asked)
		return lookEvery
	}
	if wanted == nil {
		u.tell(nil)
		return u.recordFailure(ctx, &choice)
	}
	if err == nil && choice.Asked != wanted.Version {
		choice, err = p.Store.Change(func(c *Choice) { c.Ask(wanted.Version, p.Installed.Version) })
	}
	beat := cluster.UpgradeBeat{Version: wanted.Version}
	switch {
	case err != nil:
		beat.Reason = err.Error()
		u.tell(&beat)
		return retryLast
	case choice.GivenUp != nil:
		beat.GivenUp, beat.Reason = true, choice.GivenUp.Reason
		u.tell(&beat)
		return u.recordFailure(ctx, &choice)
	case choice.done(p.Self.Version):
		beat.Done = true
		u.tell(&beat)
		return 0
	}
	beat.Reason, beat.Failed = u.approach(ctx, wanted)
	u.tell(&beat)
	return lookEvery
}

// approach goes one step towards a version if it is this node's turn, and returns what
// stands in the way, and whether that is a failure of this node's.
func (u *Upgrader) approach(ctx context.Context, wanted *desired.Upgrade) (why string, failed bool) {
	next, why := Turn(u.deps.Look(ctx), wanted.Version)
	if next != u.deps.Node {
		u.steady = 0
		return why, false
	}
	if u.steady++; u.steady < steadyLooks {
		return "", false
	}
	if !wanted.Equal(u.prepared) {
		why = u.prepare(ctx, wanted)
		return why, why != ""
	}
	p := u.deps.Process
	if _, err := p.Store.Change(func(c *Choice) { c.Try(p.name(wanted.Version), p.name(p.Self.Version)) }); err != nil {
		return err.Error(), true
	}
	u.deps.Logger.Info("another version takes over; containers run on", "version", wanted.Version, "own", p.Self.Version)
	u.deps.Replace()
	<-ctx.Done()
	return "", false
}

// name is how a choice calls a version: the installed one has no name.
func (p *Process) name(version string) string {
	if version == p.Installed.Version {
		return ""
	}
	return version
}

// prepare fetches and checks a program, and returns why that failed. It takes minutes at
// worst, after which the turn may be another node's.
func (u *Upgrader) prepare(ctx context.Context, wanted *desired.Upgrade) string {
	now := u.deps.Clock()
	if !wanted.Equal(u.failed) {
		u.retry, u.retryAt = retryFirst, now
	}
	if now.Before(u.retryAt) {
		return u.Status().Reason // as it was told
	}
	if err := u.fetch(ctx, wanted); err != nil {
		u.failed, u.retryAt = wanted, u.deps.Clock().Add(u.retry)
		u.retry = min(2*u.retry, retryLast)
		u.deps.Logger.Warn("the version is not tried", "version", wanted.Version, "error", err, "again", u.retryAt)
		return err.Error()
	}
	u.prepared, u.failed, u.steady = wanted, nil, 0
	return ""
}

func (u *Upgrader) fetch(ctx context.Context, wanted *desired.Upgrade) error {
	if wanted.Version == u.deps.Process.Installed.Version {
		return nil
	}
	format, err := u.deps.Format()
	if err != nil {
		return err
	}
	u.prune(wanted.Version) // earlier downloads may have failed their check
	path, err := u.deps.Process.Store.Fetch(ctx, u.deps.Download, wanted)
	if err != nil {
		return err
	}
	return CheckProgram(ctx, path, wanted.Version, format)
}

// prove is the trial of this very program. It returns when that ended, or ctx.
func (u *Upgrader) prove(ctx context.Context, version string) {
	u.tell(&cluster.UpgradeBeat{Version: version, Trial: true})
	begun, problem := u.deps.Clock(), "it was not Ready yet"
	since, edge := begun, false // since then it has been without a problem
	for {
		now := u.deps.Clock()
		if found := u.deps.Problem(ctx); found != "" {
			problem, since = found, now
		}
		switch well := now.Sub(since); {
		case ctx.Err() != nil:
			return
		case edge && well >= edgeProof:
			u.settle(ctx, version)
			return
		case !edge && well >= proof:
			edge, since = u.change(func(c *Choice) { c.Trial.Edge = true }), now
		case now.Sub(begun) >= Patience:
			u.giveUp(ctx, version, problem)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

// change changes the choice while this program is on trial, and reports whether it could.
func (u *Upgrader) change(change func(*Choice)) bool {
	p := u.deps.Process
	_, err := p.Store.Change(func(c *Choice) {
		if p.OnTrial(c) {
			change(c)
		}
	})
	if err != nil {
		u.deps.Logger.Error("the trial of this version cannot go on", "error", err)
	}
	return err == nil
}

func (u *Upgrader) settle(ctx context.Context, version string) {
	if !u.change((*Choice).Settle) {
		return
	}
	u.deps.Logger.Info("this version has proved itself", "version", version)
	u.prune()
	u.record(ctx, cluster.EventUpgraded, "jacod "+version+" runs, as a commit asked for")
}

// prune removes the programs that this node no longer needs.
func (u *Upgrader) prune(keep ...string) {
	if err := u.deps.Process.Store.Prune(keep...); err != nil {
		u.deps.Logger.Warn("cannot remove unused versions", "error", err)
	}
}

func (u *Upgrader) giveUp(ctx context.Context, version, problem string) {
	if !u.change(func(c *Choice) { c.GiveUp(fmt.Sprintf("it had not proved itself after %s: %s", Patience, problem)) }) {
		return
	}
	u.deps.Logger.Error("this version is given up, and the one before takes over", "version", version, "reason", problem)
	u.deps.Replace()
	<-ctx.Done()
}

// recordFailure removes the program of a failed upgrade and records the failure in the audit log,
// once. It returns when to try again.
func (u *Upgrader) recordFailure(ctx context.Context, choice *Choice) time.Duration {
	failure := choice.GivenUp
	if failure == nil || failure.Recorded {
		return 0
	}
	u.prune()
	if !u.record(ctx, cluster.EventUpgradeFailed, fmt.Sprintf("jacod %s was given up: %s", failure.Version, failure.Reason)) {
		return retryFirst
	}
	if _, err := u.deps.Process.Store.Change(func(c *Choice) {
		if c.GivenUp != nil {
			c.GivenUp.Recorded = true
		}
	}); err != nil {
		u.deps.Logger.Warn("a failed upgrade may be recorded again", "error", err)
	}
	return 0
}

func (u *Upgrader) record(ctx context.Context, kind cluster.EventType, message string) bool {
	err := u.deps.Record(ctx, []cluster.Event{{Type: kind, Node: u.deps.Node, Message: message}})
	if err != nil && ctx.Err() == nil {
		u.deps.Logger.Warn("not recorded in the audit log", "event", string(kind), "error", err)
	}
	return err == nil
}
