package upgrade

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// Patience is how long one start of a version may take to pass its trial.
	Patience = 5 * time.Minute
	// trialPeriod is how long a new version must stay Ready and keep up with the raft log. The edge
	// then switches to the new version too, and the node must stay healthy for a further
	// edgeTrialPeriod. The second period tests the edge, because a node without a working edge is
	// not Ready.
	trialPeriod     = 30 * time.Second
	edgeTrialPeriod = 20 * time.Second
	// turnPollInterval is how often a node checks whether it is next to upgrade. The node proceeds
	// only after turnConfirmations consecutive checks agree, because a new leader may not know yet
	// that another node has just stopped.
	turnPollInterval  = 2 * time.Second
	turnConfirmations = 3
	// minRetryDelay and maxRetryDelay bound the backoff after a failed download.
	minRetryDelay = 10 * time.Second
	maxRetryDelay = 10 * time.Minute
)

// Deps holds the dependencies of an Upgrader.
type Deps struct {
	Node    string
	Process *Process
	// Wanted returns the upgrade in the accepted cluster.yaml, or nil. Changed returns a channel
	// that is closed when that may have changed. Look returns the current Situation.
	Wanted  func() *desired.Upgrade
	Changed func() <-chan struct{}
	Look    func(ctx context.Context) Situation
	// Problem returns why this node is not Ready or lags behind the raft log, or "" if it is
	// healthy.
	Problem func(ctx context.Context) string
	// Format returns the format of this node's data directory.
	Format func() uint32
	// Incompatible returns why this version cannot take over what the cluster runs, or "". That fails a
	// trial at once.
	Incompatible func() string
	Download     Downloader
	// Replace shuts the node down so that the process can exec the selected version.
	Replace func()
	Record  func(ctx context.Context, events []cluster.Event) error
	// Beat triggers an immediate heartbeat.
	Beat   func()
	Clock  func() time.Time
	Logger *slog.Logger
}

// Upgrader switches its node to the requested version when it is that node's turn.
type Upgrader struct {
	deps Deps

	// Only Run's goroutine uses these fields.
	confirmations int
	prepared      *desired.Upgrade // downloaded and checked
	failed        *desired.Upgrade // last upgrade that could not be prepared
	retryBackoff  wait.Backoff
	retryAt       time.Time

	mu   sync.Mutex // guards the field below
	beat *liveness.UpgradeStatus
}

// New returns an Upgrader, which does nothing until Run is called. If this version is on trial,
// Status reports the trial even before Run, so that the node's first heartbeat includes it.
func New(deps Deps) *Upgrader {
	u := &Upgrader{deps: deps}
	if choice, err := deps.Process.Store.Load(); err == nil && deps.Process.OnTrial(&choice) {
		u.beat = &liveness.UpgradeStatus{Version: choice.Asked, Trial: true}
	}
	return u
}

// Status returns the upgrade status for the node's heartbeats.
func (u *Upgrader) Status() *liveness.UpgradeStatus {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.beat
}

func (u *Upgrader) setStatus(beat *liveness.UpgradeStatus) {
	u.mu.Lock()
	same := beat == u.beat || beat != nil && u.beat != nil && *beat == *u.beat
	u.beat = beat
	u.mu.Unlock()
	if !same {
		u.deps.Beat()
	}
}

// Run drives upgrades until ctx is done.
func (u *Upgrader) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := u.deps.Changed()
		again := u.step(ctx)
		var later <-chan time.Time // nil if only a commit can change anything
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

// step performs the next action and returns the delay until the next step. A delay of 0 means to
// wait for a change.
func (u *Upgrader) step(ctx context.Context) time.Duration {
	p, wanted := u.deps.Process, u.deps.Wanted()
	choice, err := p.Store.Load()
	if err == nil && p.OnTrial(&choice) {
		u.runTrial(ctx, choice.Asked)
		return turnPollInterval
	}
	if wanted == nil {
		u.setStatus(nil)
		return u.recordFailure(ctx, &choice)
	}
	if err == nil && choice.Asked != wanted.Version {
		choice, err = p.Store.Change(func(c *Choice) { c.Ask(wanted.Version, p.Installed.Version) })
	}
	beat := liveness.UpgradeStatus{Version: wanted.Version}
	switch {
	case err != nil:
		beat.Reason = err.Error()
		u.setStatus(&beat)
		return maxRetryDelay
	case choice.GivenUp != nil:
		beat.GivenUp, beat.Reason = true, choice.GivenUp.Reason
		u.setStatus(&beat)
		return u.recordFailure(ctx, &choice)
	case choice.done(p.Self.Version):
		beat.Done = true
		u.setStatus(&beat)
		return 0
	}
	beat.Reason, beat.Failed = u.advance(ctx, wanted)
	u.setStatus(&beat)
	return turnPollInterval
}

// advance takes one step toward the wanted version if it is this node's turn. It returns what
// blocks the upgrade, and whether that is a failure on this node.
func (u *Upgrader) advance(ctx context.Context, wanted *desired.Upgrade) (why string, failed bool) {
	next, why := Turn(u.deps.Look(ctx), wanted.Version)
	if next != u.deps.Node {
		u.confirmations = 0
		return why, false
	}
	if u.confirmations++; u.confirmations < turnConfirmations {
		return "", false
	}
	if !wanted.Equal(u.prepared) {
		why = u.prepare(ctx, wanted)
		return why, why != ""
	}
	p := u.deps.Process
	if _, err := p.Store.Change(func(c *Choice) { c.Try(p.choiceName(wanted.Version), p.choiceName(p.Self.Version)) }); err != nil {
		return err.Error(), true
	}
	u.deps.Logger.Info("switching to another version; containers keep running", "version", wanted.Version, "own", p.Self.Version)
	u.deps.Replace()
	<-ctx.Done()
	return "", false
}

// choiceName returns the name of version in a Choice, where the installed version is "".
func (p *Process) choiceName(version string) string {
	if version == p.Installed.Version {
		return ""
	}
	return version
}

// prepare downloads and checks the binary, and backs off after a failure. It returns the reason for
// the failure, or "". A download can take minutes, so the node must confirm again afterwards that
// it is next to upgrade.
func (u *Upgrader) prepare(ctx context.Context, wanted *desired.Upgrade) string {
	now := u.deps.Clock()
	if !wanted.Equal(u.failed) {
		u.retryBackoff, u.retryAt = wait.Backoff{Min: minRetryDelay, Max: maxRetryDelay}, now
	}
	if now.Before(u.retryAt) {
		return u.Status().Reason // repeat the last failure
	}
	if err := u.fetch(ctx, wanted); err != nil {
		u.failed, u.retryAt = wanted, u.deps.Clock().Add(u.retryBackoff.Next())
		u.deps.Logger.Warn("cannot download or verify the new version", "version", wanted.Version, "error", err, "again", u.retryAt)
		return err.Error()
	}
	u.prepared, u.failed, u.confirmations = wanted, nil, 0
	return ""
}

func (u *Upgrader) fetch(ctx context.Context, wanted *desired.Upgrade) error {
	if wanted.Version == u.deps.Process.Installed.Version {
		return nil
	}
	u.prune(wanted.Version) // earlier downloads may have failed their check
	path, err := u.deps.Process.Store.Fetch(ctx, u.deps.Download, wanted)
	if err != nil {
		return err
	}
	return CheckProgram(ctx, path, wanted.Version, u.deps.Format())
}

// runTrial runs the trial of the current process. It returns when the trial ends or ctx is done.
func (u *Upgrader) runTrial(ctx context.Context, version string) {
	u.setStatus(&liveness.UpgradeStatus{Version: version, Trial: true})
	begun, problem := u.deps.Clock(), "the node was not Ready yet"
	since, edge := begun, false // the variable since holds the start of the current healthy period
	for {
		if why := u.deps.Incompatible(); why != "" {
			u.failTrial(ctx, version, why)
			return
		}
		now := u.deps.Clock()
		if found := u.deps.Problem(ctx); found != "" {
			problem, since = found, now
		}
		switch well := now.Sub(since); {
		case ctx.Err() != nil:
			return
		case edge && well >= edgeTrialPeriod:
			u.passTrial(ctx, version)
			return
		case !edge && well >= trialPeriod:
			edge, since = u.updateTrial(func(c *Choice) { c.Trial.Edge = true }), now
		case now.Sub(begun) >= Patience:
			u.failTrial(ctx, version, fmt.Sprintf("the new version did not pass its trial within %s: %s", Patience, problem))
			return
		}
		if !wait.Sleep(ctx, time.Second) {
			return
		}
	}
}

// updateTrial applies change to the Choice if this process is still on trial. It returns false if
// the store could not be updated.
func (u *Upgrader) updateTrial(change func(*Choice)) bool {
	p := u.deps.Process
	_, err := p.Store.Change(func(c *Choice) {
		if p.OnTrial(c) {
			change(c)
		}
	})
	if err != nil {
		u.deps.Logger.Error("cannot update the state of the trial", "error", err)
	}
	return err == nil
}

func (u *Upgrader) passTrial(ctx context.Context, version string) {
	if !u.updateTrial((*Choice).Settle) {
		return
	}
	u.deps.Logger.Info("this version passed its trial", "version", version)
	u.prune()
	u.record(ctx, cluster.EventUpgraded, "upgraded to jacod "+version+", as requested in cluster.yaml")
}

// prune removes the binaries that this node no longer needs.
func (u *Upgrader) prune(keep ...string) {
	if err := u.deps.Process.Store.Prune(keep...); err != nil {
		u.deps.Logger.Warn("cannot remove unused versions", "error", err)
	}
}

func (u *Upgrader) failTrial(ctx context.Context, version, reason string) {
	if !u.updateTrial(func(c *Choice) { c.GiveUp(reason) }) {
		return
	}
	u.deps.Logger.Error("this version failed its trial; rolling back to the previous version", "version", version, "reason", reason)
	u.deps.Replace()
	<-ctx.Done()
}

// recordFailure removes the binary of a failed upgrade and records the failure in the audit log,
// once. It returns the delay until the next attempt, or 0.
func (u *Upgrader) recordFailure(ctx context.Context, choice *Choice) time.Duration {
	failure := choice.GivenUp
	if failure == nil || failure.Recorded {
		return 0
	}
	u.prune()
	if !u.record(ctx, cluster.EventUpgradeFailed, fmt.Sprintf("the upgrade to jacod %s was rolled back: %s", failure.Version, failure.Reason)) {
		return minRetryDelay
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
		u.deps.Logger.Warn("cannot record the event in the audit log", "event", string(kind), "error", err)
	}
	return err == nil
}
