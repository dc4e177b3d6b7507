package docker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

var _ engine.ExecWatcher = (*Engine)(nil)

const (
	// ownExecTimeout is how long the ID of an exec is kept if its start event never arrives.
	ownExecTimeout = time.Hour
	// execReconnectDelay is the delay before a broken event stream is reopened.
	execReconnectDelay = 2 * time.Second
	// probeInspectTimeout limits the request for a container's healthcheck.
	probeInspectTimeout = 10 * time.Second
)

// ownExecs holds the IDs of the execs that an Engine created. The Docker Engine chooses the IDs, so
// another client cannot imitate them. The zero value is an empty set.
type ownExecs struct {
	mu      sync.Mutex
	created map[string]time.Time
}

func (o *ownExecs) add(id string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.created == nil {
		o.created = map[string]time.Time{}
	}
	maps.DeleteFunc(o.created, func(_ string, at time.Time) bool { return now.Sub(at) > ownExecTimeout })
	o.created[id] = now
}

// remove reports whether the set contained the ID.
func (o *ownExecs) remove(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, found := o.created[id]
	delete(o.created, id)
	return found
}

// probeSchedule recognizes the healthchecks of one container.
//
// The engine's event for a healthcheck looks exactly like the event for a docker exec of the same
// command. But the engine waits a full interval between two healthchecks, so an imitation shows up
// as a start that comes too early. This needs no request to the engine for each healthcheck.
type probeSchedule struct {
	command  string // as the engine's events show it; "" without a healthcheck
	interval time.Duration
	// Docker 25 and later may use startInterval until startPeriodEnd.
	startInterval  time.Duration
	startPeriodEnd time.Time
	last           time.Time // the start of the last healthcheck
}

// accept reports whether a command that started at the given time counts as a healthcheck. Of a
// healthcheck and an imitation, it accepts exactly one.
func (p *probeSchedule) accept(command string, at time.Time) bool {
	if p.command == "" || command != p.command {
		return false
	}
	interval := p.interval
	if p.last.Before(p.startPeriodEnd) {
		interval = min(interval, p.startInterval)
	}
	// Allow for the delay of the event itself. A negative gap means that the clock was set back.
	if gap := at.Sub(p.last); gap >= 0 && gap < interval-interval/10 {
		return false
	}
	p.last = at
	return true
}

// execWatch holds the state of WatchExecs.
type execWatch struct {
	*Engine
	report func(engine.ManualExec)
	// since is the time of the first unprocessed event. After a reconnection, the engine replays the
	// events that it still has from that time on.
	since  time.Time
	probes map[string]*probeSchedule // by container ID
}

// WatchExecs implements engine.ExecWatcher. It has its own event stream, so that healthchecks do
// not wake the agent.
func (e *Engine) WatchExecs(ctx context.Context, report func(engine.ManualExec)) {
	// Earlier events are useless: the IDs of the previous process's own execs are unknown.
	w := &execWatch{Engine: e, report: report, since: time.Now()}
	for {
		w.follow(ctx)
		if !wait.Sleep(ctx, execReconnectDelay) {
			return
		}
	}
}

// follow processes events until the stream ends. The agent reports a lost engine, so follow does
// not.
func (w *execWatch) follow(ctx context.Context) {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	helpers.Go(func() { w.cancelOnShutdown(ctx, cancel) })
	w.probes = map[string]*probeSchedule{}
	stream := w.api().Events(ctx, client.EventsListOptions{
		Since: w.since.Format(time.RFC3339Nano),
		Filters: client.Filters{}.Add("type", string(events.ContainerEventType)).
			Add("event", string(events.ActionExecStart), string(events.ActionStart), string(events.ActionDestroy)),
	})
	for {
		select {
		case <-stream.Err: //nolint:errcheck // every error means that the stream has ended
			return
		case m := <-stream.Messages:
			if !w.handle(ctx, m) {
				return
			}
			w.since = time.Unix(0, m.TimeNano+1)
		}
	}
}

// handle processes one event. It returns false if the engine was lost before the event was
// processed.
func (w *execWatch) handle(ctx context.Context, m events.Message) bool {
	// TrustedLabels is not used here, because docker rename could then hide a container.
	id, labels, at := m.Actor.ID, m.Actor.Attributes, time.Unix(0, m.TimeNano)
	if labels[engine.LabelCluster] != w.cluster && labels[engine.LabelScratch] == "" {
		return true
	}
	command, isExec := strings.CutPrefix(string(m.Action), string(events.ActionExecStart)+": ")
	if isExec && w.ownExecs.remove(labels["execID"]) {
		return true
	}
	if !isExec {
		delete(w.probes, id)
	}
	// Inspect a new container right away. By its first healthcheck it may be gone.
	if w.probes[id] == nil && m.Action != events.ActionDestroy {
		if err := w.inspectProbe(ctx, id); ctx.Err() != nil || errors.Is(err, engine.ErrUnavailable) {
			return false
		}
	}
	if probe := w.probes[id]; isExec && (probe == nil || !probe.accept(command, at)) {
		w.report(engine.ManualExec{
			Time: at, Container: labels["name"], Program: programName.FindString(command), Uncertain: probe == nil,
			Deployment: labels[engine.LabelDeployment], Service: labels[engine.LabelService], Replica: labels[engine.LabelReplica],
		})
	}
	return true
}

// programName matches the start of a command, up to the first character that is unusual in a path.
// It therefore also ends before the value in a mistake like "docker exec db PASSWORD=x psql".
var programName = regexp.MustCompile(`^[\w./+-]{1,100}`)

// inspectProbe reads a container's healthcheck into w.probes.
func (w *execWatch) inspectProbe(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, probeInspectTimeout)
	defer cancel()
	in, err := w.api().ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return cmp.Or(ctx.Err(), translate(err))
	}
	probe := &probeSchedule{}
	if command := checkCommand(in.Container.Config); command != nil {
		check := in.Container.Config.Healthcheck
		probe.command = command[0] + " " + strings.Join(command[1:], " ")
		probe.interval, probe.startInterval = cmp.Or(check.Interval, defaultInterval), cmp.Or(check.StartInterval, maxStartInterval)
		if in.Container.State != nil {
			started, _ := time.Parse(time.RFC3339Nano, in.Container.State.StartedAt) // zero if it never started
			probe.startPeriodEnd = started.Add(check.StartPeriod)
		}
	}
	w.probes[id] = probe
	return nil
}
