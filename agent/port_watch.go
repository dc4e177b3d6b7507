package agent

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// portInterval is the interval between checks of open ports.
	portInterval = 10 * time.Second
	// A port that is not open is checked again after a sixteenth of the time for which it has not been
	// open, within the bounds portRetryMinDelay and portInterval.
	portRetryMinDelay = 10 * time.Millisecond
	portRetryDivisor  = 16
	// portCloseDelay is how long a port must refuse connections to count as closed. Some servers
	// close their socket briefly when they reload.
	portCloseDelay = 2 * time.Second
	// maxOtherPorts limits PortState.Other, which is only a hint for the operator.
	maxOtherPorts = 8
	// The checks of checksPerWakeUp containers share one wake-up, which costs more than a check. These groups are wakeUpSpacing
	// apart, so that a full node gets no burst of requests.
	checksPerWakeUp = 16
	wakeUpSpacing   = 61 * time.Millisecond
)

// retryDelay returns the delay before the next check of a container that has not been ready for the given time.
func retryDelay(waited time.Duration) time.Duration {
	return max(waited/portRetryDivisor, portRetryMinDelay)
}

// rounds is a series of times at a fixed interval.
type rounds struct {
	first    time.Time // in the past
	interval time.Duration
}

// after returns the first time of the series after t.
func (r rounds) after(t time.Time) time.Time {
	return r.first.Add(t.Sub(r.first).Truncate(r.interval) + r.interval)
}

// portTarget is a container that has routed ports, an x-jaco-healthcheck, or both.
type portTarget struct {
	container engine.Container
	address   netip.Addr // in a mesh network; without it, ports is empty
	ports     cluster.PortSet
	own       specCheck
	trial     specCheck // the check of the replica's next spec
}

func (t portTarget) same(other portTarget) bool {
	isSameEndpoint := t.address == other.address && t.container.PID == other.container.PID
	isSameCheck := t.own == other.own && t.trial == other.trial
	return isSameEndpoint && t.ports == other.ports && isSameCheck
}

// checkResult holds the port watcher's results for one container. A field is zero until it has a result.
type checkResult struct {
	ports cluster.PortState
	nodeHealth
	trial trialResult
}

// portsChecked carries the latest results of the port watcher, by container ID.
type portsChecked struct{ results map[string]checkResult }

func (portsChecked) message() {}

// portWatcher checks the routed ports and the health of running containers, and notifies the loop of changes. Each check has its
// own goroutine, so that a hanging container delays no other check.
type portWatcher struct {
	engine  engine.Engine
	view    func() *verified.View
	checker engine.PortChecker // nil if the engine cannot check ports
	put     func(message)
	log     *slog.Logger
	began   time.Time
	running sync.WaitGroup

	mu      sync.Mutex               // guards the fields below
	watched map[string]watchedTarget // by container ID
	results map[string]checkResult   // by container ID
}

type watchedTarget struct {
	portTarget
	stop context.CancelFunc
}

// watchedPorts is the state of the checks of one container's routed ports.
type watchedPorts struct {
	portTarget
	state     cluster.PortState
	refusedAt map[uint16]time.Time // when each port that is not open first refused a connection
	due       time.Time            // the time of the next check
	failing   bool                 // the last check returned an error
	forwarded []netip.AddrPort     // the listeners on other addresses to which the container passes routed connections
}

func newPortWatcher(a *Agent, put func(message)) *portWatcher {
	checker, _ := a.Engine.(engine.PortChecker)
	return &portWatcher{
		engine: a.Engine, view: a.Views.View, checker: checker, put: put, log: a.Log, began: time.Now(),
		watched: map[string]watchedTarget{}, results: map[string]checkResult{},
	}
}

// setTargets replaces the containers to check, except for those that keep selects. The checks of a new or changed target begin at
// once, and end with ctx.
func (w *portWatcher) setTargets(ctx context.Context, targets map[string]portTarget, keep func(container string) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	known := len(w.results)
	for id, c := range w.watched {
		switch target, wanted := targets[id]; {
		case wanted && target.same(c.portTarget), !wanted && keep(id):
			continue
		case !wanted:
			delete(w.results, id)
		}
		c.stop()
		delete(w.watched, id)
	}
	if len(w.results) < known {
		w.put(portsChecked{maps.Clone(w.results)})
	}
	for id, target := range targets {
		if _, isWatched := w.watched[id]; !isWatched {
			w.startLocked(ctx, target)
		}
	}
}

// startLocked starts the checks of a container.
func (w *portWatcher) startLocked(ctx context.Context, t portTarget) {
	id := t.container.ID
	first := w.began.Add(-time.Duration(len(w.watched)/checksPerWakeUp) * wakeUpSpacing)
	ctx, stop := context.WithCancel(ctx)
	w.watched[id] = watchedTarget{t, stop}
	if t.ports != "" {
		w.running.Go(func() { w.watchPorts(ctx, t, rounds{first, portInterval}) })
	}
	w.endTrialLocked(t)
	if t.own.spec != "" {
		checker := w.newChecker(t, t.own.check, first)
		checker.state = cmp.Or(w.results[id].nodeHealth, nodeHealth{health: t.container.Health})
		checker.publish = func(h nodeHealth) { w.publish(ctx, id, func(r *checkResult) { r.nodeHealth = h }) }
		w.running.Go(func() { checker.run(ctx) })
	}
	if t.trial.spec != "" {
		checker := w.newChecker(t, t.trial.check, first)
		checker.check.StartPeriod = max(0, time.Until(t.container.StartedAt.Add(checker.check.StartPeriod)))
		checker.state = cmp.Or(w.results[id].trial.nodeHealth, nodeHealth{health: engine.HealthStarting})
		checker.publish = func(h nodeHealth) {
			w.publish(ctx, id, func(r *checkResult) { r.trial = trialResult{t.trial.spec, h} })
		}
		w.running.Go(func() { checker.run(ctx) })
	}
}

// endTrialLocked drops the result of a trial that has ended. If the container has got the tried check, the result
// becomes its health.
func (w *portWatcher) endTrialLocked(t portTarget) {
	result := w.results[t.container.ID]
	if result.trial.spec == "" || result.trial.spec == t.trial.spec {
		return
	}
	result.nodeHealth = result.healthOf(t.own.spec)
	result.trial = trialResult{}
	w.results[t.container.ID] = result
	w.put(portsChecked{maps.Clone(w.results)})
}

// newChecker returns a checker without its state and its function publish. The parameter first is the time of its
// first round.
func (w *portWatcher) newChecker(t portTarget, check desired.NodeCheck, first time.Time) *nodeChecker {
	labels := t.container.Labels
	service := cluster.ServiceKey{Deployment: labels[engine.LabelDeployment], Service: labels[engine.LabelService]}
	serves := func(host, path string) bool {
		view := w.view()
		return view != nil && view.RoutesTo(service, check.Port, host, path)
	}
	target := engine.ProbeTarget{PID: t.container.PID, Address: t.address, Serves: serves}
	return &nodeChecker{
		check:  check,
		probe:  func(ctx context.Context) error { return w.engine.Probe(ctx, target, &check) },
		rounds: rounds{first, check.Interval},
	}
}

// publish edits the result of a container, and notifies the loop of a change. It ignores a check that was stopped.
func (w *portWatcher) publish(ctx context.Context, id string, edit func(*checkResult)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	result := w.results[id]
	if edit(&result); ctx.Err() == nil && result != w.results[id] {
		w.results[id] = result
		w.put(portsChecked{maps.Clone(w.results)})
	}
}

// watchPorts checks a container's routed ports until ctx ends.
func (w *portWatcher) watchPorts(ctx context.Context, t portTarget, regular rounds) {
	c := &watchedPorts{portTarget: t, refusedAt: map[uint16]time.Time{}}
	for ctx.Err() == nil {
		w.check(ctx, c, regular.after(time.Now()))
		w.publish(ctx, t.container.ID, func(r *checkResult) { r.ports = c.state })
		wait.Sleep(ctx, time.Until(c.due))
	}
}

// check checks a container's ports once, and schedules its next check. The parameter round is the
// time of the next regular check.
func (w *portWatcher) check(ctx context.Context, c *watchedPorts, round time.Time) {
	ports := c.ports.Ports()
	result := engine.PortCheck{Open: ports}
	var err error
	if w.checker != nil {
		result, err = w.checker.CheckPorts(ctx, c.container, c.address, ports)
	}
	if err != nil {
		if !c.failing && ctx.Err() == nil {
			w.log.Warn("cannot check the routed ports of a container; assuming that they are open", "container", c.container.Name, "error", err)
		}
		result = engine.PortCheck{Open: ports, Elsewhere: c.forwarded} // missing information must not stop traffic
	}
	forwardErr := w.forward(ctx, c, result.Elsewhere)
	for _, listener := range c.forwarded {
		result.Open = append(result.Open, listener.Port())
	}
	if forwardErr != nil && !c.failing && ctx.Err() == nil {
		w.log.Warn("cannot reach a routed port on another address of its container", "error", forwardErr)
	}
	c.failing = err != nil || forwardErr != nil
	c.due = round
	now := time.Now()
	var open, closed []uint16
	for _, port := range ports {
		if slices.Contains(result.Open, port) {
			delete(c.refusedAt, port)
			open = append(open, port)
			continue
		}
		if c.refusedAt[port].IsZero() {
			c.refusedAt[port] = now
		}
		refused := now.Sub(c.refusedAt[port])
		if retry := now.Add(retryDelay(refused)); retry.Before(c.due) {
			c.due = retry
		}
		if refused >= portCloseDelay {
			closed = append(closed, port)
		}
	}
	c.state = cluster.PortState{Open: cluster.NewPortSet(open...), Closed: cluster.NewPortSet(closed...)}
	if len(closed) > 0 {
		other := slices.Compact(slices.Sorted(slices.Values(result.Other)))
		c.state.Loopback, c.state.Other = cluster.NewPortSet(result.Loopback...), cluster.NewPortSet(other[:min(len(other), maxOtherPorts)]...)
	}
}

// forward makes a container pass routed connections on to the given listeners, unless it does so already.
func (w *portWatcher) forward(ctx context.Context, c *watchedPorts, listeners []netip.AddrPort) error {
	forwarder, canForward := w.engine.(engine.PortForwarder)
	if !canForward || slices.Equal(listeners, c.forwarded) {
		return nil
	}
	if err := forwarder.ForwardPorts(ctx, c.container, c.address, listeners); err != nil {
		return err
	}
	c.forwarded = listeners
	return nil
}
