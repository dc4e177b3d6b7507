package status

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// heldJobStatuses lists the one-shot jobs that a rollback has removed but that still have a
// recorded run. These jobs are shown because a rollback does not undo the effects of a run. The
// parameter listed holds the jobs of the running revisions, which are skipped.
func heldJobStatuses(in Input, runs map[cluster.ServiceKey][]cluster.Replica, listed []Job) []Job {
	var out []Job
	for key, of := range runs {
		recorded, _ := in.Snapshot.DeploymentStatus(key.Deployment)
		if !in.View.Deployments[key.Deployment].RolledBack(recorded) ||
			slices.ContainsFunc(listed, func(j Job) bool { return j.Deployment == key.Deployment && j.Job == key.Service }) {
			continue
		}
		for i := range of {
			if spec, _ := in.View.Spec(key.Deployment, key.Service, of[i].SpecHash); spec != nil && spec.Job && !spec.Triggered() {
				out = append(out, jobStatus(in, key.Deployment, spec, of))
				break
			}
		}
	}
	return out
}

// viewOfRollout returns the desired state against which to compare the revision of a service's
// rollout. If the rollout is paused, the deployment may have been rolled back, so the result has
// that rollback applied. Otherwise the result is the node's accepted desired state.
func viewOfRollout(in Input, record *cluster.Service) *verified.View {
	recorded, found := in.Snapshot.DeploymentStatus(record.Deployment)
	if !found || record.Rollout.State != cluster.RolloutPaused {
		return in.View
	}
	return in.View.InForce([]cluster.DeploymentStatus{recorded})
}
