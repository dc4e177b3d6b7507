package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// A job may reach its database through a connection pool, or an API through a proxy. The pool or
// proxy stays healthy while its backend is replaced, so the job's own depends_on would let the job
// start too early.

// indirectDependencyWait returns a reason for the one-shot service s to wait, or else "". It waits
// while a required dependency, direct or indirect, is being updated or is about to restart.
func (ds *dependencies) indirectDependencyWait(s *service) string {
	if !s.isOneShot(s.accepted.Desired, s.spec) {
		return ""
	}
	found := []*service{s}
	for i := 0; i < len(found); i++ {
		for _, d := range found[i].spec.DependsOn {
			on := ds.services.dependency(s, d)
			switch {
			case !d.Required || on == nil:
			case on.updating() && !ds.meetsCondition(s, on, d.Condition):
				return waitingForDependency(d)
			case on.restartsSoon():
				return fmt.Sprintf("waiting for dependency %s to be restarted (depends_on restart: true)", d.Service)
			case !slices.Contains(found, on):
				found = append(found, on)
			}
		}
	}
	return ""
}

// updating reports whether the rollout of the current spec of s has yet to begin or to finish.
func (s *service) updating() bool {
	ro := &s.rec.Rollout
	return ro.SpecHash != s.spec.SpecHash || ro.State == cluster.RolloutProgressing || ro.State == cluster.RolloutPaused
}
