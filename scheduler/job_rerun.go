package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A completed run counts only until another version runs in its slot, because that version may have
// overwritten the run's results. If a rollback or a revert then brings the older spec back, the
// service runs again.

// indexSupersededRuns finds the successful runs after which another run has started in the same
// slot. pruneRecords removes their records no later than the record of the newer run.
func (rs *rollbacks) indexSupersededRuns() {
	for _, s := range rs.services.all {
		if len(s.replicas) < 2 || s.triggered() {
			continue
		}
		var later *cluster.Replica // the last visited replica that may have run
		for _, r := range slices.Backward(s.replicas) {
			if later != nil && r.Slot == later.Slot && r.Succeeded() && !rs.rolledBackWithoutRerun(s, r, later) {
				if s.superseded == nil {
					s.superseded = map[*cluster.Replica]bool{}
				}
				s.superseded[r] = true
			}
			if !r.StartedAt.IsZero() || r.Phase == cluster.Lost {
				later = r
			}
		}
	}
}

// rolledBackWithoutRerun reports whether a rollback to the spec of the run r has finished without
// repeating r, although another spec ran later. Only earlier versions of JACO did that. The run stays
// valid until the next commit, so that an upgrade starts no migration.
func (rs *rollbacks) rolledBackWithoutRerun(s *service, r, later *cluster.Replica) bool {
	ro := &s.rec.Rollout
	if ro.State != cluster.RolloutDone || ro.SpecHash != r.SpecHash || later.SpecHash == r.SpecHash || later.Stop {
		return false
	}
	return slices.ContainsFunc(rs.in.Deployments, func(d cluster.DeploymentStatus) bool {
		return d.Name == s.key.Deployment && rs.accepted.Deployments[d.Name].RolledBack(d)
	})
}

// skipsFallback reports whether an empty slot of s must stay empty instead of running the previous
// spec. Only a rollback or a commit repeats an older job. If this plan rolls the deployment back, a
// spec that waits for a job is left to the rollback, which runs the job first.
func (p *pass) skipsFallback(s *service) bool {
	waitsForJob := slices.ContainsFunc(s.previous.DependsOn, func(d desired.Dependency) bool { return d.Condition == desired.Completed })
	return s.previous.Job || waitsForJob && p.out.writesStatus(s.key.Deployment)
}

// failedAgain reports whether a job that has completed under a converged revision has failed in a
// later run. The services that wait for the job then start without it. Otherwise an old migration
// that rejects the newer schema would keep them down after a rollback.
func (ds *dependencies) failedAgain(job *service) bool {
	if ro := &job.rec.Rollout; !job.converged || ro.SpecHash != job.spec.SpecHash {
		return false
	}
	return job.rec.Rollout.State == cluster.RolloutPaused || slices.ContainsFunc(job.slots, func(sl slot) bool { return ds.slotFailure(job, &sl) != "" })
}
