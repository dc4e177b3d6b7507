package agent

import (
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// onEvent records an engine event, and requests an inspection of its container if needed.
func (l *loop) onEvent(e engine.Event) {
	if e.Volume != "" { // for new volumes, the watcher sends a listing
		if e.Action == engine.ActionDestroy {
			delete(l.volumes, e.Volume)
			l.disk.gone[e.Volume] = time.Now()
		}
		return
	}
	switch e.Action {
	case engine.ActionConnect, engine.ActionDisconnect:
		known, ok := l.containers[e.Container]
		if !ok {
			return
		}
		e.Replica = known.Labels[engine.LabelReplica]
		if !l.memory[e.Replica].events.diedAt.IsZero() {
			return // an exited container is always disconnected from its networks
		}
	default:
	}
	if e.Replica != "" {
		l.update(e.Replica, func(m *memory) { m.recordEvent(e) })
	}
	switch e.Action {
	case engine.ActionDestroy:
		l.markRemoved(e.Container, time.Now())
		return
	case engine.ActionKill, engine.ActionStop, engine.ActionOOM:
		return // any effect on the container produces another event
	default:
	}
	known, ok := l.containers[e.Container]
	if e.Replica != "" && l.memory[e.Replica].busy != "" {
		if ok && e.Action == engine.ActionDie { // record the exit now, in case the removal fails
			exited := *known
			exited.Status, exited.ExitCode = engine.StatusExited, e.ExitCode
			l.setContainer(e.Container, &exited)
		}
		l.update(e.Replica, func(m *memory) {
			m.events.missedAt = latest(e.Time, m.events.missedAt)
		})
		return // the action inspects the container itself; onActionResult catches missed events
	}
	if ok && known.at.After(e.Time) && known.at.Sub(e.Time) < engine.ClockSlack {
		return // the container was inspected after the event
	}
	l.inspect.request(e.Container)
}

// recordEvent records an event of a replica's container. Events that the agent's own actions cause
// do not count as drift.
func (m *memory) recordEvent(e engine.Event) {
	m.events.container = e.Container
	m.events.dieReceived = m.events.dieReceived || e.Action == engine.ActionDie
	if m.busy == actRemove {
		if e.Action == engine.ActionDie {
			m.events.exitCode = e.ExitCode
		}
		return
	}
	switch e.Action {
	case engine.ActionKill:
		m.events.anySignal = e.Time
		if isTerminating(e.Signal) {
			m.events.terminatingSignal = e.Time
		}
	case engine.ActionOOM:
		m.events.oom = true
	case engine.ActionStop:
		m.events.stopped = true
	default:
	}
	if m.busy == actStart {
		return // a failed start also produces a die event
	}
	switch e.Action {
	case engine.ActionDie:
		m.events.diedAt, m.events.exitCode = e.Time, e.ExitCode
	case engine.ActionPause:
		if m.frozen || m.busy == actRecheck || e.Time.Before(m.ignorePauseUntil) {
			return
		}
		m.events.drift = "the container was paused manually"
	case engine.ActionRename:
		m.events.drift = "the container was renamed manually"
	case engine.ActionUpdate:
		m.events.drift = "the container's settings were changed manually"
	default:
	}
}

// isTerminating reports whether a signal is commonly used to terminate a process.
func isTerminating(signal int) bool {
	switch syscall.Signal(signal) {
	case syscall.SIGTERM, syscall.SIGKILL, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGABRT:
		return true
	default:
		return false
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
