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

// previewDiskReason explains why a preview's replica does not run.
const previewDiskReason = "previews do not run on a node whose disk is nearly full, " +
	"so that production keeps the remaining space"

// yieldsDisk reports whether a replica of a preview must not start or keep running. The container may be nil.
func (d *differ) yieldsDisk(r cluster.Replica, c *engine.Container) bool {
	hasEnded := c != nil && c.Status.Ended() || c == nil && r.Phase.Live()
	return d.isDiskLow && !hasEnded && d.view.IsPreview(r.Deployment)
}

// planDiskYield ends a preview's replica, which also deletes its writable layer and its log. A replica that has not
// started waits, so that the scheduler can choose another node.
func (d *differ) planDiskYield(r cluster.Replica, c *engine.Container) {
	if c != nil && c.Status != engine.StatusCreated {
		d.setOutcome(r, c, outcome{phase: cluster.Failed, reason: previewDiskReason, blameless: true})
		return
	}
	d.report(r, cluster.ReplicaReport{
		ID: r.ID, Phase: cluster.Preparing, Reason: previewDiskReason, ReasonCode: cluster.ReplicaDiskFull,
	})
}
