package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A job runs to completion once per spec. Its rollout ends when every slot has completed. Until
// then, each failed run counts as a failed start.

// completedSpec returns a function that reports whether a replica ran the given spec to completion.
// A stale run does not qualify.
func (s *service) completedSpec(spec *desired.Service) func(*cluster.Replica) bool {
	return func(r *cluster.Replica) bool {
		return r != nil && r.SpecHash == spec.SpecHash && r.Completed(spec) && !s.stale(r)
	}
}

// completedBy reports whether r completed the current spec.
func (s *service) completedBy(r *cluster.Replica) bool { return s.completedSpec(s.spec)(r) }

// countCompleted counts the slots that have completed the current spec.
func (s *service) countCompleted() int {
	n := 0
	for i := range s.slots {
		if s.completed(&s.slots[i]) {
			n++
		}
	}
	return n
}

// neededForRollback reports whether r completed the previous spec and a rollback to that spec is
// still possible. As long as no other spec has run, the record of r then prevents the job from
// running again after the rollback.
func (s *service) neededForRollback(r *cluster.Replica, in *Input) bool {
	if s.previous == nil || r.SpecHash != s.previous.SpecHash || !r.Completed(s.previous) || s.superseded[r] {
		return false
	}
	return !slices.ContainsFunc(in.Deployments, func(d cluster.DeploymentStatus) bool {
		return d.Name == s.key.Deployment && d.Converged == s.accepted.Revision
	})
}

// remembersJob reports whether a global job has completed on the i-th node and that node is Down.
// The slot is then retained, so that the job does not run again when the node returns.
func (s *service) remembersJob(i int, replicas []*cluster.Replica, nodes *nodeSet) bool {
	return !nodes.all[i].removed && nodes.all[i].status == nodeGone && slices.ContainsFunc(replicas, s.completedBy)
}
