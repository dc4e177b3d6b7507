package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Normally the leader replaces a replica whose container ended with the machine. Without a leader, the node gives
// the same replica a new container instead. That container gets the addresses of the old one, because the other
// nodes cannot learn new addresses.

// resume is like reconcile, for a node without a leader. It only resumes replicas, and reports nothing.
func (l *loop) resume(ctx context.Context) time.Time {
	in, _ := l.gatherInput(time.Now())
	p := diffAlone(in, l.endedByShutdown)
	for _, a := range p.actions {
		l.update(a.key, func(m *memory) { m.resumes, m.events = a.resumes, eventSummary{} })
	}
	l.stopped.Store(&p.stopped)
	l.begin(ctx, p.actions)
	return p.wake
}

// NotResumed returns the IDs of the replicas that should run and have no running container. It returns nil
// unless the node has started without a leader, and has not reached one since.
func (a *Agent) NotResumed() []string {
	if ids := a.stopped.Load(); ids != nil && !isClosed(a.Ready) {
		return *ids
	}
	return nil
}

// diffAlone plans a start for each replica whose container ended before this agent started, if its restart policy
// allows that. The map has the IDs of the containers that are known to have ended with the machine.
func diffAlone(in *input, endedByShutdown map[string]bool) *plan {
	d, _ := newDiffer(in)
	for _, r := range in.assigned {
		m, c := d.memory[r.ID], d.own[r.ID]
		s, _ := specOf(d.view, r)
		if s != nil && !s.Job && r.Phase.Live() && !r.Stop && (c == nil || c.Status != engine.StatusRunning) {
			d.plan.stopped = append(d.plan.stopped, r.ID)
		}
		if s == nil || !r.Phase.Live() || r.Stop || m.outcome != nil || s.Job || s.Restart.Condition == desired.RestartNone || cluster.IsExecService(r.Service) {
			continue
		}
		resumes := m.resumes
		switch {
		case c != nil && c.Status == engine.StatusExited && !m.events.dieReceived &&
			(endedByShutdown[c.ID] || c.ExitCode != 0 || s.Restart.Condition == desired.RestartAny):
			resumes = &resumption{ended: c.ID, addresses: map[string]netip.Addr{}}
			recorded := r.Addresses.All()
			for bridge := range c.Networks {
				resumes.addresses[bridge] = recorded[cluster.NetworkOfSlice(bridge)]
			}
		case resumes == nil || m.failed != actStart:
			continue
		}
		planned := len(d.plan.actions)
		if d.planStart(r, c); len(d.plan.actions) > planned {
			d.plan.actions[planned].resumes = resumes
		}
	}
	return d.plan
}

// resumption describes the container that a resumed replica had.
type resumption struct {
	ended string // its ID
	// addresses holds its address in each of the engine's networks. The address is invalid outside the mesh.
	addresses map[string]netip.Addr
}

// keepBridges removes the bridges that the ended container did not use. The receiver may be nil.
func (r *resumption) keepBridges(open map[string][]Bridge) map[string][]Bridge {
	if r == nil {
		return open
	}
	kept := map[string][]Bridge{}
	for network, bridges := range open {
		for _, b := range bridges {
			if r.addresses[b.Network].IsValid() {
				kept[network] = append(kept[network], b)
			}
		}
	}
	return kept
}
