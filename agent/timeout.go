package agent

import (
	"cmp"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// The node enforces x-jaco-timeout, because the container's start time is on the node's clock. It
// stops and removes the container before it reports the failure, so the next run cannot overlap.

// timeoutOf returns the time limit of a replica's run, or 0 if the run has no limit. The limit is
// not part of the spec hash, so a commit can change it during a run. If that commit also changes
// the spec, its limit applies only to a run that had none.
func (d *differ) timeoutOf(r cluster.Replica) time.Duration {
	if limit, isCommand := d.commandTimeouts[r.ID]; isCommand {
		return limit
	}
	own, _ := specOf(d.view, r)
	if d.view == nil || own != nil && own.Restart.Condition == desired.RestartAny {
		return 0
	}
	view := d.view.InForce(d.deployments)
	current, _ := view.Spec(r.Deployment, r.Service, r.SpecHash) // nil once a commit follows the spec's rollback
	if s := cmp.Or(current, own); s != nil && s.Timeout > 0 {
		return s.Timeout
	}
	if a := view.Deployments[r.Deployment]; a != nil && a.Desired != nil && a.Revision == d.view.Deployments[r.Deployment].Revision { // not rolled back
		if s := a.Desired.Service(r.Service); s != nil {
			return s.Timeout
		}
	}
	return 0
}

// planTimeout plans the removal of a running container that has exceeded its time limit, and
// reports whether the limit is exceeded.
func (d *differ) planTimeout(r cluster.Replica, c *engine.Container) bool {
	limit := d.timeoutOf(r)
	if limit == 0 {
		return false
	}
	if at := c.StartedAt.Add(limit); d.now.Before(at) {
		d.wakeAt(at)
		return false
	}
	d.addAction(action{kind: actRemove, key: r.ID, container: c, view: d.view, why: "time limit exceeded"})
	return true
}

// timeoutOutcome returns the outcome of a replica whose container planTimeout has removed. The
// second result is false if the replica has not exceeded a time limit.
func (d *differ) timeoutOutcome(r cluster.Replica) (outcome, bool) {
	m, limit := d.memory[r.ID], d.timeoutOf(r)
	started := cmp.Or(m.startedAt, r.StartedAt)
	if limit == 0 || started.IsZero() || d.now.Before(started.Add(limit)) {
		return outcome{}, false
	}
	setting := "x-jaco-timeout"
	if cluster.IsExecService(r.Service) {
		setting = "Timeout: in the tag's message"
	}
	return outcome{
		phase:    cluster.Failed,
		code:     cluster.ReplicaTimeLimit,
		reason:   fmt.Sprintf("stopped after exceeding its time limit of %s (%s)", limit, setting),
		exitCode: cmp.Or(m.events.exitCode, 137), // a process that exits with 0 on the stop signal has not finished its work
	}, true
}
