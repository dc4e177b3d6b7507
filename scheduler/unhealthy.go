package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// healer chooses the unhealthy replicas to stop. Their nodes measure the time and the backoff, and report
// cluster.ReplicaStaysUnhealthy. The empty slot is then filled as after a crash.
type healer struct {
	in           *Input
	accepted     *verified.View
	nodes        *nodeSet
	placer       *placer
	dependencies *dependencies
	out          *builder
}

// next returns the replica of s to stop now, with its slot, or nil.
func (h *healer) next(s *service) (*slot, *cluster.Replica) {
	if h.in.DryRun {
		return nil, nil
	}
	for i := range s.slots {
		sl := &s.slots[i]
		r := cmp.Or(sl.current, sl.old)
		if r == nil || r.ReasonCode != cluster.ReplicaStaysUnhealthy || !h.replaces(s, sl, r) {
			continue
		}
		if slices.ContainsFunc(s.slots, h.isRecovering) {
			break
		}
		if h.canStartAgain(s, sl, r) {
			return sl, r
		}
	}
	return nil, nil
}

// recordReplacement adds the event for a replica that next has returned.
func (h *healer) recordReplacement(r *cluster.Replica) {
	h.out.events = append(h.out.events, cluster.Event{
		Type: cluster.EventReplicaReplaced, Node: r.Node, Deployment: r.Deployment, Service: r.Service, Replica: r.ID,
		Revision: r.Revision,
		Message: fmt.Sprintf("%s/%s.%d on node %s is replaced, because it stays unhealthy%s",
			r.Deployment, r.Service, r.Slot, r.Node, causeSuffix(r)),
	})
}

// replaces reports whether the settings of s let r be replaced if it stays unhealthy. A rollout in progress handles
// unhealthy replicas itself.
func (h *healer) replaces(s *service, sl *slot, r *cluster.Replica) bool {
	spec := s.fallback()
	enabled := s.rec.Heals && !spec.Container.WritesData() && !s.unnamed
	if setting := s.spec.ReplaceUnhealthy; setting != nil {
		enabled = setting.Enabled
	}
	isUpdating := s.rec.Rollout.State == cluster.RolloutProgressing || sl.paired() || r.SpecHash != spec.SpecHash
	ended := *r
	ended.Phase, ended.FinishedAt = cluster.Stopped, h.in.Now
	return enabled && !spec.Job && !isUpdating && !r.HealthyAt.IsZero() && !s.decideRestart(spec, &ended).never
}

// isRecovering reports whether a slot is between two replicas, or its replica has not become healthy yet. The other
// slots wait for it, so that a fault outside the service does not restart all replicas. The wait has a limit.
func (h *healer) isRecovering(sl slot) bool {
	switch r := cmp.Or(sl.current, sl.old); {
	case sl.touched, sl.stopping > 0:
		return true
	case r == nil:
		return sl.last != nil && sl.last.StoppedAsUnhealthy() && h.out.waitUntil(sl.last.FinishedAt.Add(progressDeadline))
	default:
		return r.HealthyAt.IsZero() && h.out.waitUntil(r.CreatedAt.Add(r.StartPeriod+progressDeadline))
	}
}

// canStartAgain reports whether the slot would get a new replica. An unhealthy replica may still recover, so it is
// better than none.
func (h *healer) canStartAgain(s *service, sl *slot, r *cluster.Replica) bool {
	if sl.waits || !h.nodes.isReady(r.Node) || h.nodes.named(r.Node).record.Cause == cluster.NodeDiskFull || h.dependencies.unreadyDependency(s) != "" {
		return false
	}
	q := h.nodes.request(s, s.fallback())
	q.pin, q.slot, q.leaving, q.stopsFirst = sl.pin, sl, r, true
	return h.placer.pick(q, r.Node) >= 0
}

// advice returns the end of the message about an unhealthy replica, with the command that restarts its service.
func (h *healer) advice(s *service, sl *slot, r *cluster.Replica) string {
	if h.in.Format < cluster.FormatRelease3 || !s.canRestart() || s.rec.Rollout.State == cluster.RolloutProgressing {
		return ""
	}
	text := "\nTo restart the service, run: "
	if h.replaces(s, sl, r) {
		text = "\nReplicas that stay unhealthy are replaced one at a time. To restart the service now, run: "
	}
	return text + verified.ReviewCommand(h.accepted.DisplayName(r.Deployment)+"/"+r.Service, signing.ActionRestart)
}
