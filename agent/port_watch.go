package agent

import (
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
)

const (
	// portInterval is the interval between checks of open ports. All containers are checked in the
	// same wake-up.
	portInterval = 10 * time.Second
	// A port that is not open is checked again after a sixteenth of the time for which it has not been
	// open, within the bounds portRetryMinDelay and portInterval.
	portRetryMinDelay = 50 * time.Millisecond
	portRetryDivisor  = 16
	// portCloseDelay is how long a port must refuse connections to count as closed. Some servers
	// close their socket briefly when they reload.
	portCloseDelay = 2 * time.Second
	// maxOtherPorts limits PortState.Other, which is only a hint for the operator.
	maxOtherPorts = 8
)

// portTarget is a container whose routed ports must be checked.
type portTarget struct {
	container engine.Container
	address   netip.Addr
	ports     cluster.PortSet
}

// portsChecked carries the latest results of the port watcher, by container ID.
type portsChecked struct{ states map[string]cluster.PortState }

func (portsChecked) message() {}

// portWatcher checks the routed ports of running containers, and notifies the loop of changes.
type portWatcher struct {
	checker engine.PortChecker // nil if the engine cannot check ports
	put     func(message)
	log     *slog.Logger
	wake    chan struct{}

	mu      sync.Mutex            // guards the field below
	targets map[string]portTarget // by container ID
}

// watchedPorts is the watcher's state for one container.
type watchedPorts struct {
	portTarget
	state     cluster.PortState
	refusedAt map[uint16]time.Time // when each port that is not open first refused a connection
	due       time.Time            // the time of the next check
	failing   bool                 // the last check returned an error
}

func newPortWatcher(a *Agent, put func(message)) *portWatcher {
	checker, _ := a.Engine.(engine.PortChecker)
	return &portWatcher{checker: checker, put: put, log: a.Log, wake: make(chan struct{}, 1), targets: map[string]portTarget{}}
}

// setTargets replaces the containers to check, except for those that keep selects.
func (w *portWatcher) setTargets(targets map[string]portTarget, keep func(container string) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed := false
	for id := range w.targets {
		if _, wanted := targets[id]; !wanted && !keep(id) {
			delete(w.targets, id)
			changed = true
		}
	}
	for id, target := range targets {
		changed = changed || !target.same(w.targets[id])
		w.targets[id] = target
	}
	if changed {
		wait.Wake(w.wake)
	}
}

func (t portTarget) same(other portTarget) bool {
	return t.address == other.address && t.ports == other.ports
}

func (w *portWatcher) run(ctx context.Context) error {
	began := time.Now()
	timer := time.NewTimer(portInterval)
	defer timer.Stop()
	timer.Stop()
	watched := map[string]*watchedPorts{}
	var sent map[string]cluster.PortState
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
			w.syncTargets(watched)
		case <-timer.C:
		}
		now := time.Now()
		round := began.Add(now.Sub(began).Truncate(portInterval) + portInterval)
		var checks sync.WaitGroup
		for _, c := range watched {
			if !c.due.After(now) {
				checks.Go(func() { w.check(ctx, c, round) })
			}
		}
		checks.Wait()
		states, next := make(map[string]cluster.PortState, len(watched)), round
		for id, c := range watched {
			if states[id] = c.state; c.due.Before(next) {
				next = c.due
			}
		}
		if !maps.Equal(states, sent) {
			sent = states
			w.put(portsChecked{states})
		}
		if len(watched) > 0 {
			timer.Reset(time.Until(next))
		}
	}
}

// syncTargets updates watched to match the targets. A new or changed target is due at once.
func (w *portWatcher) syncTargets(watched map[string]*watchedPorts) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(watched, func(id string, c *watchedPorts) bool { return !c.same(w.targets[id]) })
	for id, target := range w.targets {
		if watched[id] == nil {
			watched[id] = &watchedPorts{portTarget: target, refusedAt: map[uint16]time.Time{}}
		}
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
		if retry := now.Add(max(refused/portRetryDivisor, portRetryMinDelay)); retry.Before(c.due) {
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

// routedPorts returns the ports of r to which a route may send requests. These are the ports in
// the deployment's revisions, back to the last converged revision. A revision that was rolled back
// counts only for its own replicas.
func (d *differ) routedPorts(r cluster.Replica) cluster.PortSet {
	var status cluster.DeploymentStatus
	if i := slices.IndexFunc(d.deployments, func(s cluster.DeploymentStatus) bool { return s.Name == r.Deployment }); i >= 0 {
		status = d.deployments[i]
	}
	var ports []uint16
	for a := d.view.Deployments[r.Deployment]; a != nil; a = a.Previous {
		if !a.RunsEarlierRevision(status) || a.Revision == r.Revision {
			ports = append(ports, a.RoutedPorts(r.Service)...)
		}
		if a.Revision == status.Converged {
			break
		}
	}
	return cluster.NewPortSet(ports...)
}

// planPortChecks plans the checks of a running container's routed ports, and returns the state to
// report. The zero value leaves the recorded state unchanged.
func (d *differ) planPortChecks(r cluster.Replica, c *engine.Container, addresses cluster.NetworkAddresses) cluster.PortState {
	if d.format < cluster.FormatRelease3 || d.view == nil {
		return cluster.PortState{}
	}
	ports := d.routedPorts(r)
	if ports == "" {
		return cluster.PortState{Reported: r.Ports.Reported}
	}
	for _, address := range addresses.Sorted() { // routes use the first address
		if d.plan.portTargets == nil {
			d.plan.portTargets = map[string]portTarget{}
		}
		d.plan.portTargets[c.ID] = portTarget{container: *c, address: address, ports: ports}
		return mergePorts(r, ports, d.ports[c.ID])
	}
	// Routes cannot use a replica without an address in a mesh network, so there is nothing to check.
	return cluster.PortState{Reported: true, Open: ports}
}

// mergePorts combines the watcher's results with the replica's record. A port without a result
// keeps its recorded state, so that a restart of jacod changes nothing. The ports of a new replica
// are closed until a check finds them open.
func mergePorts(r cluster.Replica, ports cluster.PortSet, checked cluster.PortState) cluster.PortState {
	var open, closed, dropped []uint16
	for _, port := range ports.Ports() {
		switch {
		case checked.Open.Has(port), r.Ports.Open.Has(port) && !checked.Closed.Has(port):
			open = append(open, port)
		case checked.Closed.Has(port), r.Ports.Closed.Has(port), !r.Phase.Live():
			closed = append(closed, port)
			if r.Ports.Open.Has(port) || r.Ports.Dropped.Has(port) {
				dropped = append(dropped, port)
			}
		}
	}
	if len(open)+len(closed) == 0 && !r.Ports.Reported {
		return cluster.PortState{}
	}
	state := cluster.PortState{Reported: true, Open: cluster.NewPortSet(open...), Closed: cluster.NewPortSet(closed...), Dropped: cluster.NewPortSet(dropped...)}
	switch {
	case state.Closed == "":
	case checked.Closed == "":
		state.Loopback, state.Other = r.Ports.Loopback, r.Ports.Other
	case state.Closed == r.Ports.Closed && r.Ports.Other != "":
		// Keep the recorded hint. A program that listens on changing ports must not fill the log.
		state.Loopback, state.Other = checked.Loopback, r.Ports.Other
	default:
		state.Loopback, state.Other = checked.Loopback, checked.Other
	}
	return state
}
