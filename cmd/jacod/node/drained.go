package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// drainCheckInterval is the minimum time between two checks of the draining nodes.
	drainCheckInterval = 500 * time.Millisecond
	// drainedEventWindow is how many audit entries a new leader searches for earlier drained events.
	drainedEventWindow = 16384
)

// recordDrained records an audit event when a draining node has nothing left to move. It does so
// once per node and revision of cluster.yaml.
func (t *term) recordDrained(ctx context.Context) error {
	m := t.member
	var recorded map[string]signing.Hash // by node; loaded on first use
	for {
		state, views := m.state.Changed(), m.verifier.Changed()
		snapshot, view := m.state.Read(), m.verifier.View()
		revision := m.verifier.Record().Position.Units[signing.ClusterUnit].Revision
		draining := drainedNodes(view)
		if len(draining) > 0 && recorded == nil {
			recorded = m.recordedDrains(snapshot)
		}
		draining = slices.DeleteFunc(draining, func(name string) bool { return recorded[name] == revision })
		if len(draining) == 0 {
			state = nil // wait only for a new view
		} else if events := drainedEvents(scheduler.Drains(scheduler.InputOf(snapshot, view, m.clock())), draining, revision); len(events) > 0 {
			if err := m.raftLog.ProposeAsLeader(ctx, &cluster.RecordEvents{Events: events}); err != nil {
				m.logger.Warn("cannot write the audit event for a drained node", "error", err)
			} else {
				for _, e := range events {
					recorded[e.Node] = revision
				}
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-state:
		case <-views:
		}
		if !wait.Sleep(ctx, drainCheckInterval) {
			return ctx.Err()
		}
	}
}

// drainedNodes returns the sorted names of the nodes that the accepted cluster.yaml drains.
func drainedNodes(view *verified.View) []string {
	if view == nil {
		return nil
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(view.Cluster.Nodes)) {
		if view.Cluster.Nodes[name].Availability == desired.NodeDrain {
			names = append(names, name)
		}
	}
	return names
}

func drainedEvents(drains map[string]*status.Drain, draining []string, revision signing.Hash) []cluster.Event {
	var events []cluster.Event
	for _, name := range draining {
		if d := drains[name]; d != nil && d.Done {
			events = append(events, cluster.Event{Type: cluster.EventDrained, Node: name, Revision: revision, Message: d.Summary()})
		}
	}
	return events
}

// recordedDrains returns the revision of each node's last drained event in the audit log.
func (m *member) recordedDrains(snapshot *cluster.Snapshot) map[string]signing.Hash {
	recorded := map[string]signing.Hash{}
	head := snapshot.AuditHead().Number
	for e, err := range snapshot.Events(head-min(head, drainedEventWindow), true) {
		if err != nil {
			m.logger.Warn("cannot read earlier drain events; the audit log may get a duplicate", "error", err)
			break
		}
		if _, newer := recorded[e.Node]; e.Type == cluster.EventDrained && !newer {
			recorded[e.Node] = e.Revision
		}
	}
	return recorded
}
