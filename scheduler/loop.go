package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// State is the shared state that plans are made from.
type State interface {
	// Read returns the state as it is now.
	Read() *cluster.Snapshot
	// Changed returns a channel that is closed by the next change.
	Changed() <-chan struct{}
}

// Views is what this node accepted of the repository.
type Views interface {
	// View returns the present view, nil while it is not known.
	View() *cluster.View
	// Changed returns a channel that is closed by the next change.
	Changed() <-chan struct{}
}

// Proposer brings a command into the log and returns once this node applied it.
type Proposer interface {
	// Propose returns an error that wraps cluster.ErrConflict when the command
	// was made from a state that has moved on.
	Propose(ctx context.Context, c cluster.Command) error
}

var _ State = (*cluster.State)(nil)

// Config tunes the loop.
type Config struct {
	// Quiet is how long the state must stand still before the next plan is made, so
	// that one plan answers a burst of reports. A change that comes later than that
	// after the last plan is answered at once. Default 10 ms; 0 always plans at once.
	Quiet time.Duration
	// Ceiling bounds that wait under constant change. Default 50 ms; at least
	// Quiet.
	Ceiling time.Duration
	// Limit bounds the replicas that one log entry creates. Default 512, about
	// 150 KiB; at least 1, at most 1000.
	Limit int
	// Retry is the pause after a proposal that failed for another reason than a
	// conflict. Default 1 s; must be positive.
	Retry time.Duration
	// Clock is the time that plans are made for; default time.Now.
	Clock func() time.Time
	// MassLossUntil tells until when nothing is lost or moved because too many
	// nodes went down at once (Input.MassLossUntil). It is asked after the state
	// was read: who answers must know of the pause before the node that makes it
	// one is recorded as Down. Default nil: there is never a pause.
	MassLossUntil func() time.Time
	// Images tells what the nodes that were heard say of images (Input.Images). Default nil:
	// nothing waits for an image.
	Images func() map[string]*cluster.ImageBeat
	// Pressure tells how nodes have fared (Input.Pressure). Default nil: nothing moves for it.
	Pressure func() map[string]cluster.Pressure
	// Silences tells for how long nodes have been silent (Input.Silences). Default nil: no data begins
	// elsewhere when its node is lost.
	Silences func() map[string]cluster.Silence
	// News tells that what Images, Pressure or Silences says has changed. Default nil: it never does.
	News <-chan struct{}
	// Agreed tells whether the other nodes stand where a view does that refused the newest claim
	// (cluster.Agreement). It is asked again after Retry. Default nil: they do.
	Agreed func(*cluster.View) bool
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{Quiet: 10 * time.Millisecond, Ceiling: 50 * time.Millisecond, Limit: 512, Retry: time.Second, Clock: time.Now}
}

// Validate reports the first field that cannot work.
func (c Config) Validate() error {
	switch {
	case c.Quiet < 0:
		return fmt.Errorf("quiet is %s: must not be negative", c.Quiet)
	case c.Ceiling < c.Quiet:
		return fmt.Errorf("ceiling is %s: must be at least quiet, %s", c.Ceiling, c.Quiet)
	case c.Limit < 1 || c.Limit > serialsPerEntry:
		return fmt.Errorf("limit is %d: must be from 1 to %d", c.Limit, serialsPerEntry)
	case c.Retry <= 0:
		return fmt.Errorf("retry is %s: must be positive", c.Retry)
	case c.Clock == nil:
		return errors.New("clock is nil: must be a function")
	}
	return nil
}

// Scheduler plans while this node leads.
type Scheduler struct {
	state    State
	views    Views
	proposer Proposer
	log      *slog.Logger
	config   Config
	dates    dates // only Run uses this field and those below
	refusals quarantine
	gaps     gaps
	planned  time.Time            // when the last plan was done with
	read     func() (Input, bool) // false: nothing may be planned yet
}

// New returns a scheduler that does nothing before Run. It fails only on a
// config that does not validate.
func New(state State, views Views, proposer Proposer, log *slog.Logger, config Config) (*Scheduler, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("scheduler config: %w", err)
	}
	s := &Scheduler{state: state, views: views, proposer: proposer, log: log, config: config}
	s.read = s.input
	return s, nil
}

// Run plans until ctx ends, which is how leadership ends; it returns ctx's
// error. Only a leader may call it: two planners would conflict without end.
func (s *Scheduler) Run(ctx context.Context) error {
	s.gaps = gaps{last: s.state.Read().Time()}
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

// plan computes and proposes one plan. It returns when to plan again if nothing changes; 0 means never.
func (s *Scheduler) plan(ctx context.Context) (time.Duration, error) {
	in, ok := s.read()
	if !ok {
		return 0, ctx.Err()
	}
	if in.View.Refusal != nil && s.config.Agreed != nil && !s.config.Agreed(in.View) {
		return s.config.Retry, ctx.Err()
	}
	defer func() { s.planned = time.Now() }()
	result := s.refusals.compute(in)
	for _, d := range result.Explain {
		s.log.Debug("decision", "line", d.String())
	}
	if result.Plan != nil {
		if err := s.proposer.Propose(ctx, result.Plan); err != nil {
			if s.refusals.activate(in, result.Plan) {
				s.log.Error("plan is refused by the state that it was computed from", "error", err)
				return time.Nanosecond, ctx.Err()
			}
			return s.refused(ctx, err)
		}
		s.log.Info("plan applied", "create", len(result.Plan.Create), "stop", len(result.Plan.Stop), "lose", len(result.Plan.Lose),
			"remove", len(result.Plan.Remove), "services", len(result.Plan.Services), "blocks", len(result.Plan.Blocks),
			"slices", len(result.Plan.Slices), "drop_slices", len(result.Plan.DropSlices), "volumes", len(result.Plan.Volumes))
		s.tell(ctx, result.Events)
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

// longestWait bounds a wait for a time: a timer does not notice that the clock was set.
const longestWait = time.Minute

// refused decides when to plan again after a proposal that failed.
func (s *Scheduler) refused(ctx context.Context, err error) (time.Duration, error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if errors.Is(err, cluster.ErrConflict) {
		s.log.Debug("plan is stale", "error", err)
		return time.Millisecond, nil
	}
	s.log.Warn("plan was not applied", "error", err)
	return s.config.Retry, nil
}

// tell records the transitions of an applied plan. Losing them loses an audit
// entry's comment, not the transition, which the plan carries.
func (s *Scheduler) tell(ctx context.Context, events []cluster.Event) {
	if len(events) == 0 {
		return
	}
	if err := s.proposer.Propose(ctx, &cluster.RecordEvents{Events: events}); err != nil && ctx.Err() == nil {
		s.log.Warn("events were not recorded", "error", err)
	}
}

// wait returns when a change is to be answered, or when wake has passed.
func (s *Scheduler) wait(ctx context.Context, state, views <-chan struct{}, wake time.Duration) error {
	var timer <-chan time.Time
	if wake > 0 {
		t := time.NewTimer(wake)
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer:
		return nil
	case <-state:
	case <-views:
	case <-s.config.News:
	}
	return s.settle(ctx)
}

// settle waits until nothing changed for the quiet period, or the ceiling. The first
// change after a calm does not wait: each step of a rollout is one.
func (s *Scheduler) settle(ctx context.Context) error {
	if time.Since(s.planned) >= s.config.Quiet {
		return ctx.Err()
	}
	ceiling := time.NewTimer(s.config.Ceiling)
	defer ceiling.Stop()
	quiet := time.NewTimer(s.config.Quiet)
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
		quiet.Reset(s.config.Quiet)
	}
}

// input reads everything that a plan follows from. A view that has not judged
// the newest claim yet is not planned from: a node that has just become leader
// would take the cluster back to what it last saw. A claim that this node
// refused counts as judged; Config.Agreed says whether it holds it up.
func (s *Scheduler) input() (Input, bool) {
	view := s.views.View()
	snap := s.state.Read()
	meta := snap.Meta()
	if view == nil || meta == nil {
		return Input{}, false
	}
	if claim, ok := snap.LastClaim(); ok && claim.Number > view.Claim {
		return Input{}, false
	}
	now := TimeOf(snap, s.config.Clock())
	var pause time.Time
	if s.config.MassLossUntil != nil {
		pause = s.config.MassLossUntil()
	}
	in := inputOf(snap, view, now, &s.dates)
	in.snapshot = snap
	in.MassLossUntil, in.Limit, in.Gap = pause, s.config.Limit, s.gaps.note(now)
	if s.config.Images != nil {
		in.Images = s.config.Images()
	}
	if s.config.Pressure != nil {
		in.Pressure = s.config.Pressure()
	}
	if s.config.Silences != nil {
		in.Silences = s.config.Silences()
	}
	return in, true
}

// clockSlack is how far the clocks of two leaders may differ without a word.
const clockSlack = 5 * time.Second

// TimeOf is the time to plan for by a clock: one that is a little behind the last leader's
// must not look into the past. A state that is from further ahead was written by a leader
// whose clock was wrong, and nobody waits for its time to come.
func TimeOf(snap *cluster.Snapshot, now time.Time) time.Time {
	if at := snap.Time(); at.After(now) && at.Sub(now) <= clockSlack {
		return at
	}
	return now
}

// InputOf is what follows from a state and a view at a time, without a limit and
// without what the leader alone knows.
func InputOf(snap *cluster.Snapshot, view *cluster.View, now time.Time) Input {
	return inputOf(snap, view, now, new(dates))
}

func inputOf(snap *cluster.Snapshot, view *cluster.View, now time.Time, dates *dates) Input {
	in := Input{
		Now: now, Logged: snap.Time(), Index: snap.Index(), View: view, Nodes: snap.Nodes(), Replicas: dates.mend(snap.Replicas(), now),
		Services: snap.Services(), Deployments: snap.DeploymentStatuses(), Mesh: snap.MeshNodes(), Slices: snap.Slices(),
		Volumes: snap.Volumes(), Inventories: snap.Inventories(), Format: snap.Format(), Requests: snap.RunRequests(), Backups: snap.Backups(),
		BackupResults: snap.BackupResults(),
	}
	if meta := snap.Meta(); meta != nil {
		in.ClusterID, in.Pool = meta.ID, meta.Pool
	}
	return in
}
