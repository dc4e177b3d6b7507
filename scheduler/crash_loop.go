package scheduler

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// addCrashLoopReason adds a reason to s if one of its slots is in a crash loop, and requests a pass
// for the time at which the loop can end. Only replicas of the current spec count, so the rollout of
// a fix is not Degraded. A paused rollout has its own reason.
func (s *service) addCrashLoopReason(in *Input, out *builder) {
	if in.Format < cluster.FormatRelease3 || s.rec.Rollout.State == cluster.RolloutPaused {
		return
	}
	for i := range s.slots {
		sl := &s.slots[i]
		r := sl.current
		if r == nil {
			r = sl.last
		}
		if r == nil || r.SpecHash != s.spec.SpecHash || s.completed(sl) {
			continue
		}
		if ro := &s.rec.Rollout; !active(r) && ro.State == cluster.RolloutProgressing && r.CreatedAt.Before(ro.StartedAt) {
			continue // a commit retries the slot, which may be waiting for a fixed dependency
		}
		history, looping := r.CrashLoop(in.Now)
		if !looping {
			continue
		}
		if active(r) && !r.HealthyAt.IsZero() {
			out.wakeAt(r.HealthyAt.Add(history.Streak.RecoveryDelay()))
		}
		s.addReason(reasonCrashLoop, crashLoopReason(sl.number, history))
	}
}

func crashLoopReason(slot int, history cluster.Restarts) reason {
	streak := history.Streak
	r := reasonf(cluster.ServiceCrashLoop, "slot %d is in a crash loop: %d crashes since %s, about every %s",
		slot, streak.Crashes, timestamp(streak.First), max(streak.Interval().Round(time.Second), time.Second))
	if history.Reason != "" {
		r.text += "; last exit: " + history.Reason
	}
	return r
}
