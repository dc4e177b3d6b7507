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
	check     desired.NodeCheck // zero for none
}

func (t portTarget) same(other portTarget) bool {
	isSameEndpoint := t.address == other.address && t.container.PID == other.container.PID
	return isSameEndpoint && t.ports == other.ports && t.check == other.check
}

// checkResult holds the port watcher's results for one container. A field is zero until it has a result.
type checkResult struct {
	ports cluster.PortState
	nodeHealth
}

// portsChecked carries the latest results of the port watcher, by container ID.
type portsChecked struct{ results map[string]checkResult }

func (portsChecked) message() {}

// portWatcher checks the routed ports and the health of running containers, and notifies the loop of changes. Each check has its
// own goroutine, so that a hanging container delays no other check.
type portWatcher struct {
	engine  engine.Engine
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
}

func newPortWatcher(a *Agent, put func(message)) *portWatcher {
	checker, _ := a.Engine.(engine.PortChecker)
	return &portWatcher{
		engine: a.Engine, checker: checker, put: put, log: a.Log, began: time.Now(),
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
	if t.check.Port != 0 {
		checker := &nodeChecker{
			check:   t.check,
			probe:   func(ctx context.Context) error { return w.engine.Probe(ctx, t.container.PID, t.address, &t.check) },
			rounds:  rounds{first, t.check.Interval},
			publish: func(h nodeHealth) { w.publish(ctx, id, func(r *checkResult) { r.nodeHealth = h }) },
			state:   cmp.Or(w.results[id].nodeHealth, nodeHealth{health: t.container.Health}),
		}
		w.running.Go(func() { checker.run(ctx) })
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
		result = engine.PortCheck{Open: ports} // missing information must not stop traffic
	}
	c.failing, c.due = err != nil, round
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
