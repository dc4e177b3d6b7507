package agent

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// exclusiveWait returns why a new replica must wait for a container to release this node's ports or devices, or "".
// The scheduler orders the updates of one service. It does not wait for the container of a replica that has already
// ended, or for a service that was renamed.
func (d *differ) exclusiveWait(r cluster.Replica, s *desired.Service, a *verified.Accepted) string {
	if !s.IsExclusive() || r.Phase.Live() {
		return ""
	}
	// Only a service's first start waits for other services, so that the wait never extends an outage.
	isNew := r.Restarts.Count == 0 && (a.Previous == nil || a.Previous.Desired == nil || a.Previous.Desired.Service(s.Name) == nil)
	for _, id := range slices.Sorted(maps.Keys(d.containers)) {
		c := d.containers[id]
		isKept := slices.ContainsFunc(d.assigned, func(o cluster.Replica) bool { return o.ID == c.Labels[engine.LabelReplica] && shouldRun(&o) })
		if isKept || c.Status != engine.StatusRunning && c.Status != engine.StatusPaused {
			continue
		}
		slot := containerSlot(&c)
		old, _ := d.view.Spec(slot.deployment, slot.service, c.Labels[engine.LabelSpec])
		mayBeRenamed := isNew && !d.view.Wants(cluster.ServiceKey{Deployment: slot.deployment, Service: cluster.DeclaredService(slot.service)})
		if (slot == replicaSlot(&r) || mayBeRenamed) && (old == nil || old.IsExclusive()) {
			return fmt.Sprintf("waiting for container %s to stop, because it may hold the same ports or devices", c.Name)
		}
	}
	return ""
}

// shouldRun reports whether a replica has neither ended nor been asked to stop.
func shouldRun(r *cluster.Replica) bool { return !r.Stop && !r.Phase.Final() }
