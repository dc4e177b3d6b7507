package agent

import (
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// stopOutcome returns the outcome of a replica that was asked to stop. That is the parameter stopped, unless the
// replica never started for lack of disk space. Such a replica keeps its reason, so that the scheduler avoids this
// node. A job's run ends as Rejected, which allows the scheduler to repeat the run. The container may be nil.
func (m *memory) stopOutcome(r cluster.Replica, c *engine.Container, stopped outcome) outcome {
	hasStarted := !r.StartedAt.IsZero() || !m.startedAt.IsZero() || c != nil && c.Status != engine.StatusCreated
	if r.ReasonCode != cluster.ReplicaDiskFull || hasStarted {
		return stopped
	}
	o := outcome{phase: cluster.Stopped, reason: r.Reason, code: r.ReasonCode}
	if !r.Due.IsZero() && !cluster.IsExecService(r.Service) {
		o.phase = cluster.Rejected
	}
	return o
}
