package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// dependencies decides when a service waits for its depends_on entries, and when it restarts for them.
type dependencies struct {
	in         *Input
	nodes      *nodeSet
	services   *serviceSet
	migrations *migrations
	restores   restoreOrder
	out        *builder
	// slotFailure returns why a slot has failed in its service's rollout, or "".
	slotFailure func(*service, *slot) string
}

// revisionOf returns the revision that contains spec, which must be s.spec or s.previous.
func (s *service) revisionOf(spec *desired.Service) signing.Hash {
	if spec == s.previous {
		return s.accepted.Fallback().RevisionOf(s.key.Service)
	}
	return s.accepted.RevisionOf(s.key.Service)
}

// unreadyDependency returns a message that names the dependency for which a new replica of s must
// wait, or "". Only the first replica of a spec and the retry of a failed start wait for their
// required dependencies; otherwise a brief failure of a dependency would block every restart. For
// the exceptions, see earlierRunWait, newDataWait, restoreOrder, rerunWait and downDependency.
func (ds *dependencies) unreadyDependency(s *service) string {
	why := cmp.Or(ds.migrations.earlierRunWait(s), ds.newDataWait(s), ds.restores.startWait(s))
	if why != "" || len(s.spec.DependsOn) == 0 {
		return why
	}
	if s.dependencyProof() != nil {
		return cmp.Or(ds.rerunWait(s), ds.downDependency(s))
	}
	for _, d := range s.spec.DependsOn {
		switch on := ds.services.dependency(s, d); {
		case !d.Required:
		case on == nil:
			return fmt.Sprintf("waiting for dependency %s, which is not a service of this deployment", d.Service)
		case !ds.meetsCondition(s, on, d.Condition):
			return waitingForDependency(d)
		}
	}
	return ds.indirectDependencyWait(s)
}

// dependency returns the service that an entry in the depends_on of s names, or nil if that service
// has no spec.
func (ss *serviceSet) dependency(s *service, d desired.Dependency) *service {
	if on := ss.find(s.key.Deployment, d.Service); on != nil && on.spec != nil {
		return on
	}
	return nil
}

// meetsCondition reports whether a dependency allows the first start of s. Every slot of the
// dependency must meet the condition with its current spec. A triggered job also accepts the old
// replicas of a dependency whose update is blocked, so that its runs are not blocked too.
func (ds *dependencies) meetsCondition(s, on *service, condition desired.Condition) bool {
	if condition == desired.Completed {
		return on.countCompleted() == len(on.slots) || ds.failedAgain(on)
	}
	healthy := condition == desired.Healthy
	return on.countUp(healthy, ds.nodes) == len(on.slots) || s.triggered() && on.blocked() && on.anyUp(healthy, ds.nodes)
}

// blocked reports whether the rollout of s is paused, or s has recorded a reason to wait.
func (s *service) blocked() bool {
	return s.stored != nil && (s.stored.Reason != "" || s.stored.Rollout.State == cluster.RolloutPaused)
}

// downDependency returns a reason for the job s to wait if a required dependency has no replica
// that could serve the run, or else "". A triggered job waits only to repeat a run, or while the
// dependency is being updated. Its other runs start and fail, which notifies the user.
func (ds *dependencies) downDependency(s *service) string {
	if !s.spec.Job {
		return ""
	}
	always := !s.triggered() || len(s.slots) > 0 && ds.in.shouldRetryRun(s.slots[0].last)
	for _, d := range s.spec.DependsOn {
		on := ds.services.dependency(s, d)
		if !d.Required || d.Condition == desired.Completed || on == nil || len(on.slots) == 0 || on.anyUp(d.Condition == desired.Healthy, ds.nodes) {
			continue
		}
		if always || on.rec.Rollout.State == cluster.RolloutProgressing {
			return waitingForDependency(d)
		}
	}
	return ""
}

func waitingForDependency(d desired.Dependency) string {
	goal := "start"
	switch d.Condition {
	case desired.Completed:
		goal = "complete"
	case desired.Healthy:
		goal = "be healthy"
	case desired.Started:
	}
	return fmt.Sprintf("waiting for dependency %s to %s", d.Service, goal)
}

// dependencyPaused reports whether a required dependency of s has a paused rollout and falls back
// to its previous spec.
func (ss *serviceSet) dependencyPaused(s *service) bool {
	return slices.ContainsFunc(s.spec.DependsOn, func(d desired.Dependency) bool {
		on := ss.dependency(s, d)
		return d.Required && on != nil && on.fallback() != on.spec
	})
}

// dependencyProof returns a replica whose existence proves that the dependencies of s were met
// once: the newest replica of the current spec. It returns nil if s has no dependencies or no such
// replica. A failure may be the fault of a dependency that a commit has changed since, so a retry
// has no proof in these cases:
//   - s runs once, and the last run in one of its slots has failed;
//   - the replicas of s ended before the rollout in progress began, and were never stable.
func (s *service) dependencyProof() *cluster.Replica {
	if len(s.spec.DependsOn) == 0 {
		return nil
	}
	var newest *cluster.Replica
	for i, r := range s.replicas {
		lastInSlot := i+1 == len(s.replicas) || s.replicas[i+1].Slot != r.Slot
		switch {
		case r.SpecHash != s.spec.SpecHash, s.stale(r):
		case s.triggered(), active(r), r.Phase == cluster.Lost, s.completedBy(r):
			newest = laterReplica(newest, r)
		case runsOnce(s.spec) && lastInSlot && !r.Stop:
			return nil
		case wasStable(r, s.spec), s.rec.Rollout.State != cluster.RolloutProgressing, !r.CreatedAt.Before(s.rec.Rollout.StartedAt):
			newest = laterReplica(newest, r)
		}
	}
	return newest
}

// anyUp reports whether s has a replica of any spec that runs or has completed. If the parameter
// healthy is true, a running replica must also be healthy.
func (s *service) anyUp(healthy bool, nodes *nodeSet) bool {
	return slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool {
		return s.completedBy(r) || !r.Stop && r.Phase.Live() && !nodes.isDown(r.Node) && (!healthy || r.Serving(s.specOf(r)))
	})
}

// countUp returns the number of slots that run the current spec or have completed it. If the
// parameter healthy is true, a running replica is included only if it is healthy.
func (s *service) countUp(healthy bool, nodes *nodeSet) int {
	n := 0
	for i := range s.slots {
		sl := &s.slots[i]
		switch {
		case s.completed(sl):
			n++
		case sl.current == nil || !sl.current.Phase.Live() || nodes.isDown(sl.current.Node):
		case !healthy || sl.current.Serving(s.spec): // as in Docker, only the healthcheck counts
			n++
		}
	}
	return n
}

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
