package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// State provides the replicated cluster state.
type State interface {
	// Read returns a snapshot of the current state.
	Read() *cluster.Snapshot
	// Changed returns a channel that is closed at the next change.
	Changed() <-chan struct{}
}

// Views provides the desired state that this node has accepted.
type Views interface {
	// View returns the current view, or nil if there is none yet.
	View() *verified.View
	// Changed returns a channel that is closed at the next change.
	Changed() <-chan struct{}
}

// Proposer appends commands to the raft log.
type Proposer interface {
	// Propose returns once this node has applied the command. The error wraps cluster.ErrConflict
	// if the command was computed from an outdated state.
	Propose(ctx context.Context, c cluster.Command) error
}

var _ State = (*cluster.State)(nil)

// Config holds the options of a Scheduler.
type Config struct {
	// DebounceDelay is how long the state must be unchanged before the next plan is computed, so
	// that one plan handles a burst of reports. A change that comes more than DebounceDelay after
	// the last plan is handled at once. The default is 10 ms; 0 disables debouncing.
	DebounceDelay time.Duration
	// MaxDebounceDelay is the longest that debouncing can delay a plan. It must be at least
	// DebounceDelay. The default is 50 ms.
	MaxDebounceDelay time.Duration
	// MaxCreates is the maximum number of replicas that one log entry creates, from 1 to 1000. The
	// default is 512, or about 150 KiB.
	MaxCreates int
	// RetryDelay is the delay after a proposal has failed for a reason other than a conflict. It
	// must be positive. The default is 1 s.
	RetryDelay time.Duration
	// Clock returns the current time. The default is time.Now.
	Clock func() time.Time
	// MassLossUntil supplies Input.MassLossUntil. It is called after the state has been read, so it
	// must report a pause before the node that triggers the pause is recorded as Down. If it is
	// nil, there is never a pause.
	MassLossUntil func() time.Time
	// Images supplies Input.Images. If it is nil, the scheduler does not wait for images.
	Images func() map[string]*liveness.PrefetchStatus
	// Pressure supplies Input.Pressure. If it is nil, no replica moves because of pressure.
	Pressure func() map[string]liveness.Pressure
	// Silences supplies Input.Silences. If it is nil, no failover starts.
	Silences func() map[string]liveness.Silence
	// Canaries supplies Input.Canaries. If it is nil, every canary passes.
	Canaries func() map[cluster.ServiceKey]traffic.Canary
	// ReportsChanged receives a value when the result of Images, Pressure or Silences has changed, and when a canary fails.
	// It may be nil.
	ReportsChanged <-chan struct{}
	// OthersAgree is called when this node has refused the newest claim (a log entry that names an
	// approved commit). It reports whether the other nodes agree with this node's view (see
	// liveness.Agreement). If they do not, no plan is computed, and OthersAgree is called again after
	// RetryDelay. If OthersAgree is nil, agreement is assumed.
	OthersAgree func(*verified.View) bool
}

// DefaultConfig returns the default options.
func DefaultConfig() Config {
	return Config{DebounceDelay: 10 * time.Millisecond, MaxDebounceDelay: 50 * time.Millisecond, MaxCreates: 512, RetryDelay: time.Second, Clock: time.Now}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.DebounceDelay < 0:
		return fmt.Errorf("field DebounceDelay is %s, but must not be negative", c.DebounceDelay)
	case c.MaxDebounceDelay < c.DebounceDelay:
		return fmt.Errorf("field MaxDebounceDelay is %s, but must be at least DebounceDelay (%s)", c.MaxDebounceDelay, c.DebounceDelay)
	case c.MaxCreates < 1 || c.MaxCreates > serialsPerEntry:
		return fmt.Errorf("field MaxCreates is %d, but must be from 1 to %d", c.MaxCreates, serialsPerEntry)
	case c.RetryDelay <= 0:
		return fmt.Errorf("field RetryDelay is %s, but must be positive", c.RetryDelay)
	case c.Clock == nil:
		return errors.New("field Clock must not be nil")
	}
	return nil
}

// Scheduler computes and proposes plans while this node is the leader.
type Scheduler struct {
	state      State
	views      Views
	proposer   Proposer
	log        *slog.Logger
	config     Config
	timestamps timestampCorrector // only Run uses this field and those below
	quarantine quarantine
	gaps       gapDetector
	workspace  workspace
	plannedFor cluster.SchedulingVersion // the records of the last pass; zero if planning had to wait
	reports    reports                   // the reports of the last pass
	planned    time.Time                 // when the last planning round ended
	firstPass  time.Time                 // the value of Input.ComparingSince
	read       func() (Input, bool)      // returns false if planning must wait
}

// New returns a Scheduler, which does nothing until Run is called. It fails only if config is
// invalid.
func New(state State, views Views, proposer Proposer, log *slog.Logger, config Config) (*Scheduler, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("scheduler config: %w", err)
	}
	s := &Scheduler{state: state, views: views, proposer: proposer, log: log, config: config}
	s.read = s.input
	return s, nil
}

// Run computes and proposes plans until ctx is done, and returns ctx's error. Only the leader may
// call Run. The caller must cancel ctx when the node loses leadership, because two schedulers would
// conflict endlessly.
func (s *Scheduler) Run(ctx context.Context) error {
	s.gaps = gapDetector{last: s.state.Read().Time()}
	for {
		state, views := s.state.Changed(), s.views.Changed()
		wake, err := s.plan(ctx)
		if err != nil {
			return err
		}
		if err := s.wait(ctx, state, views, wake); err != nil {
			return err
		}
	}
}

// plan computes and proposes one plan. It returns the delay after which to plan again if nothing
// changes; 0 means never.
func (s *Scheduler) plan(ctx context.Context) (time.Duration, error) {
	s.plannedFor = cluster.SchedulingVersion{}
	in, ok := s.read()
	if !ok {
		return 0, ctx.Err()
	}
	if in.View.Refusal != nil && s.config.OthersAgree != nil && !s.config.OthersAgree(in.View) {
		return s.config.RetryDelay, ctx.Err()
	}
	defer func() { s.planned = time.Now() }()
	s.plannedFor = in.snapshot.SchedulingVersion()
	s.reports, s.workspace.readImages = reports{in.MassLossUntil, in.Pressure, in.Silences}, false
	result := s.quarantine.compute(in)
	for _, d := range result.Decisions {
		s.log.Debug("scheduling decision", "line", d.String())
	}
	if result.Plan != nil {
		if err := s.proposer.Propose(ctx, result.Plan); err != nil {
			if s.quarantine.activate(in, result.Plan) {
				s.log.Error("the scheduler computed an invalid plan, and stops scheduling the affected deployments; this is a bug, please report it", "error", err)
				return time.Nanosecond, ctx.Err()
			}
			return s.retryDelay(ctx, err)
		}
		s.log.Info("plan applied", "create", len(result.Plan.Create), "stop", len(result.Plan.Stop), "lose", len(result.Plan.Lose),
			"remove", len(result.Plan.Remove), "services", len(result.Plan.Services), "blocks", len(result.Plan.Blocks),
			"slices", len(result.Plan.Slices), "drop_slices", len(result.Plan.DropSlices), "volumes", len(result.Plan.Volumes))
		s.recordEvents(ctx, result.Events)
	}
	switch {
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case result.More:
		return time.Nanosecond, nil
	case result.Wake.IsZero():
		return 0, nil
	}
	return min(max(result.Wake.Sub(in.Now), time.Millisecond), longestWait), nil
}

// longestWait caps the wait for a wake-up time, because timers do not notice changes of the wall
// clock.
const longestWait = time.Minute

// retryDelay logs a failed proposal and returns the delay before the next plan.
func (s *Scheduler) retryDelay(ctx context.Context, err error) (time.Duration, error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if errors.Is(err, cluster.ErrConflict) {
		s.log.Debug("the state changed while planning; planning again", "error", err)
		return time.Millisecond, nil
	}
	s.log.Warn("cannot apply the scheduler's plan; retrying", "error", err)
	return s.config.RetryDelay, nil
}

// recordEvents records the events of an applied plan. A failure is only logged: the plan itself
// contains the transitions, and the events merely describe them in the audit log.
func (s *Scheduler) recordEvents(ctx context.Context, events []cluster.Event) {
	if len(events) == 0 {
		return
	}
	if err := s.proposer.Propose(ctx, &cluster.RecordEvents{Events: events}); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot record the scheduler's events in the audit log", "error", err)
	}
}

// wait blocks until the scheduler's inputs have changed or a timeout has elapsed. The parameter
// wake is the timeout; 0 means no timeout.
func (s *Scheduler) wait(ctx context.Context, state, views <-chan struct{}, wake time.Duration) error {
	var timer <-chan time.Time
	if wake > 0 {
		t := time.NewTimer(wake)
		defer t.Stop()
		timer = t.C
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer:
			return nil
		case <-state:
			if state = s.state.Changed(); s.state.Read().SchedulingVersion() == s.plannedFor {
				continue
			}
		case <-views:
		case <-s.config.ReportsChanged:
			if !s.reportsMatter() {
				continue
			}
		}
		return s.debounce(ctx)
	}
}

// debounce waits until the state and view have been unchanged for Config.DebounceDelay, but at most
// for Config.MaxDebounceDelay. It returns at once for the first change after an idle period, which
// would otherwise delay every step of a rollout.
func (s *Scheduler) debounce(ctx context.Context) error {
	if time.Since(s.planned) >= s.config.DebounceDelay {
		return ctx.Err()
	}
	ceiling := time.NewTimer(s.config.MaxDebounceDelay)
	defer ceiling.Stop()
	quiet := time.NewTimer(s.config.DebounceDelay)
	defer quiet.Stop()
	for {
		state, views := s.state.Changed(), s.views.Changed()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-quiet.C:
			return nil
		case <-ceiling.C:
			return nil
		case <-state:
		case <-views:
		}
		quiet.Reset(s.config.DebounceDelay)
	}
}

// input gathers the input for a plan. It returns false until this node has checked the newest claim
// (a log entry that names an approved commit). Otherwise a new leader would revert the cluster to
// an outdated desired state. If the node has refused the claim, input succeeds, and Config.OthersAgree
// decides whether planning may proceed.
func (s *Scheduler) input() (Input, bool) {
	view := s.views.View()
	snap := s.state.Read()
	meta := snap.Meta()
	if view == nil || meta == nil {
		return Input{}, false
	}
	if claim, ok := snap.LastClaim(); ok && claim.Number > view.Claim || view.Intervened.IsBehind(snap) {
		return Input{}, false
	}
	now := TimeOf(snap, s.config.Clock())
	pause := s.massLossUntil()
	in := inputOf(snap, &s.workspace, view, now, &s.timestamps)
	in.snapshot, in.workspace = snap, &s.workspace
	in.MassLossUntil, in.MaxCreates, in.Gap = pause, s.config.MaxCreates, s.gaps.observe(now)
	if s.config.Images != nil {
		in.Images = s.config.Images()
	}
	if s.config.Pressure != nil {
		in.Pressure = s.config.Pressure()
	}
	if s.config.Silences != nil {
		in.Silences = s.config.Silences()
	}
	if s.config.Canaries != nil {
		if s.firstPass.IsZero() || now.Before(s.firstPass) {
			s.firstPass = now
		}
		in.Canaries, in.ComparingSince = s.config.Canaries(), s.firstPass
	}
	return in, true
}

// clockSlack is the tolerated difference between the clocks of two leaders.
const clockSlack = 5 * time.Second

// TimeOf returns the time to plan for, given the local time. If the state's time is slightly ahead
// of the local time, TimeOf returns the state's time, so that time does not run backwards after a
// change of leader. If the state's time is further ahead, an earlier leader's clock was wrong, and
// TimeOf returns the local time.
func TimeOf(snap *cluster.Snapshot, now time.Time) time.Time {
	if at := snap.Time(); at.After(now) && at.Sub(now) <= clockSlack {
		return at
	}
	return now
}

// InputOf returns the Input for a state, a view and a time. It does not set MaxCreates or the
// fields that are available only on the leader.
func InputOf(snap *cluster.Snapshot, view *verified.View, now time.Time) Input {
	return inputOf(snap, new(workspace), view, now, new(timestampCorrector))
}

// inputOf must read only the records that cluster.SchedulingVersion covers.
func inputOf(snap *cluster.Snapshot, w *workspace, view *verified.View, now time.Time, dates *timestampCorrector) Input {
	w.read(snap)
	in := Input{
		Now: now, Logged: snap.Time(), Index: snap.Index(), View: view, Nodes: snap.Nodes(), Replicas: dates.correct(w.replicas, now),
		Services: w.records, Deployments: w.statuses, Mesh: snap.MeshNodes(), Slices: snap.Slices(),
		Volumes: snap.Volumes(), Inventories: snap.Inventories(), Requests: snap.TagRequests(), Backups: snap.Backups(),
		BackupResults: snap.BackupResults(), HostPaths: snap.HostPaths(),
		OmitsAncestry: snap.Format() < cluster.FormatRelease9,
	}
	if meta := snap.Meta(); meta != nil {
		in.ClusterID, in.Pool, in.Era = meta.ID, meta.Pool, meta.Era()
	}
	return in
}

// reports holds the inputs of a pass that come from the leader's memory, except Input.Images.
type reports struct {
	massLossUntil time.Time
	pressure      map[string]liveness.Pressure
	silences      map[string]liveness.Silence
}

// reportsMatter reports whether the nodes' current reports may change the result of the last pass.
// Every node sends a new image report after each claim, but few passes read those reports.
func (s *Scheduler) reportsMatter() bool {
	return s.plannedFor == (cluster.SchedulingVersion{}) || s.workspace.readImages ||
		!s.massLossUntil().Equal(s.reports.massLossUntil) ||
		s.config.Canaries != nil && hasFailedCanary(s.config.Canaries()) ||
		s.config.Pressure != nil && !sameReports(s.config.Pressure(), s.reports.pressure) ||
		s.config.Silences != nil && !sameReports(s.config.Silences(), s.reports.silences)
}

// sameReports is like maps.Equal, but a nil map differs from an empty map.
func sameReports[V comparable](a, b map[string]V) bool {
	return (a == nil) == (b == nil) && maps.Equal(a, b)
}

func (s *Scheduler) massLossUntil() time.Time {
	if s.config.MassLossUntil == nil {
		return time.Time{}
	}
	return s.config.MassLossUntil()
}
