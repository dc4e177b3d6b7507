package agent

import (
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
)

// observation is a container, with the time at which its inspection or listing began. It is
// never modified.
type observation struct {
	engine.Container
	at time.Time
}

// onListed replaces the known containers and volumes with a full listing. It keeps observations
// that are newer than the listing.
func (l *loop) onListed(m engineListed) {
	old, firstListing := l.containers, l.info == engine.Info{}
	l.settled.clear()
	l.containers = make(map[string]*observation, len(m.containers))
	for _, c := range m.containers {
		if gone, ok := l.gone[c.ID]; ok && !gone.Before(m.at) {
			continue
		}
		l.containers[c.ID] = &observation{Container: c, at: m.at}
	}
	for id, o := range old {
		if o.at.After(m.at) {
			l.containers[id] = o
		}
	}
	for _, o := range l.containers {
		checked := o.Status == engine.StatusRunning && o.Health != engine.HealthNone && o.Labels[engine.LabelReplica] != ""
		if checked && !m.info.ResumesHealthchecks() {
			l.update(o.Labels[engine.LabelReplica], func(m *memory) { m.healthDue = o.HealthDue })
		}
	}
	for id, o := range l.containers {
		if firstListing && o.Status == engine.StatusExited && o.ExitCode == exitPowerLost {
			l.endedByShutdown[id] = true
		}
	}
	for id := range l.endedByShutdown {
		if c, there := l.containers[id]; !there || !c.Status.Ended() {
			delete(l.endedByShutdown, id)
		}
	}
	if firstListing {
		l.endedBeforeStart = len(l.endedByShutdown)
	}
	l.gone = map[string]time.Time{}
	listed := make(map[string]engine.Container, len(l.containers))
	for id, o := range l.containers {
		listed[id] = o.Container
	}
	l.trackAnonymousVolumes(listed)
	l.onVolumes(m.volumes, m.at)
	for _, o := range l.containers {
		l.disk.observeContainer(&o.Container)
		if o.Status == engine.StatusRemoving {
			l.inspect.request(o.ID)
		}
	}
	for key, mem := range l.memory {
		if mem.busy == "" { // retry now, because the failure may have been the engine's outage
			l.update(key, func(m *memory) { m.retryAt, m.lastError, m.uninspected = time.Time{}, "", "" })
		}
	}
	if !l.observed {
		l.missed.find(listed)
	}
	l.observed = true
	l.info = m.info
	if !l.wasLost {
		l.reports.nodeState(l.nodeStatus())
		return
	}
	l.wasLost = false
	l.Log.Info("Docker Engine is reachable again", "version", m.info.Version)
	l.reports.nodeState(l.nodeStatus(), cluster.Event{Type: cluster.EventEngineBack, Node: l.cfg.Node,
		Message: "Docker Engine " + m.info.Version + " on node " + l.cfg.Node + " is reachable again"})
}

// onEngineLost suspends reconciliation until the engine is reachable again.
func (l *loop) onEngineLost(err error) {
	l.observed = false
	for id, c := range l.containers {
		// Without live-restore, attribute the exit of every running container to the engine's
		// shutdown. A crash during the outage would look the same.
		seen := l.memory[c.Labels[engine.LabelReplica]].events
		if !l.info.LiveRestore && (c.Status == engine.StatusRunning || seen.wasStopped(c.StopGrace)) {
			l.endedByShutdown[id] = true
		}
	}
	for key := range l.memory {
		// Without live-restore, an engine that shuts down sends the same events as a manual stop.
		// They must not be reported as drift.
		l.update(key, func(m *memory) {
			m.events.terminatingSignal, m.events.anySignal, m.events.stopped = time.Time{}, time.Time{}, false
		})
	}
	if l.wasLost {
		return
	}
	l.wasLost = true
	l.Log.Error("Docker Engine is unreachable", "error", err)
	reason := display.Cut(engine.Sanitize("Docker Engine is unreachable: "+err.Error()), 512)
	l.reports.nodeState(NodeStatus{Reason: reason, Info: l.info, EngineLost: true},
		cluster.Event{Type: cluster.EventEngineLost, Node: l.cfg.Node, Message: "node " + l.cfg.Node + ": " + reason})
}

// onInspected applies the result of an inspection, unless a newer observation exists.
func (l *loop) onInspected(m inspected) {
	for key, mem := range l.memory {
		if mem.uninspected == m.id { // cleared even if this inspection is outdated
			l.update(key, func(m *memory) { m.uninspected = "" })
		}
	}
	if known := l.containers[m.id]; known != nil && known.at.After(m.at) {
		return
	}
	if gone, ok := l.gone[m.id]; ok && !gone.Before(m.at) {
		return
	}
	if m.container == nil {
		l.markRemoved(m.id, m.at)
		return
	}
	if m.container.Labels[engine.LabelCluster] == l.cfg.Cluster && l.resolveNameConflict(m) {
		l.disk.observeContainer(m.container)
		l.setContainer(m.container.ID, &observation{Container: *m.container, at: m.at})
	}
}

// resolveNameConflict handles a known container that has the same name as the inspected container.
// Names are unique in an engine, so the older of the two observations is outdated, for example
// because a start replaced a leftover container. The destroy event may arrive much later, and until
// then the two containers could be confused.
//
// If the known container is the older observation, resolveNameConflict drops it. If the inspection
// m is older, resolveNameConflict returns false.
func (l *loop) resolveNameConflict(m inspected) bool {
	for id, other := range l.containers {
		if id == m.container.ID || other.Name != m.container.Name {
			continue
		}
		if other.at.After(m.at) {
			return false
		}
		l.setContainer(id, nil)
		l.inspect.request(id) // the container may still exist under a new name
	}
	return true
}

func (l *loop) markRemoved(id string, at time.Time) {
	l.setContainer(id, nil)
	l.gone[id] = at
}

// setContainer replaces the observation of a container. A nil observation removes the container.
func (l *loop) setContainer(id string, o *observation) {
	if old := l.containers[id]; old != nil {
		l.settled.containerChanged(&old.Container)
		delete(l.containers, id)
	}
	if o != nil {
		l.settled.containerChanged(&o.Container)
		l.containers[id] = o
	}
}
