package cluster

import "slices"

// heldJobStatuses lists the one-shot jobs that a rollback has removed, if one of their runs is
// still recorded: the rollback does not undo what the run did. listed are the jobs in force.
func heldJobStatuses(in StatusInput, runs map[ServiceKey][]Replica, listed []JobStatus) []JobStatus {
	var out []JobStatus
	for key, of := range runs {
		recorded, _ := in.Snapshot.DeploymentStatus(key.Deployment)
		if !in.View.Deployments[key.Deployment].TakenBack(recorded) ||
			slices.ContainsFunc(listed, func(j JobStatus) bool { return j.Deployment == key.Deployment && j.Job == key.Service }) {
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

// viewOfRollout returns the view against which to compare the revision of a service's rollout. In
// a held deployment, that is the view in force.
func viewOfRollout(in StatusInput, record *Service) *View {
	recorded, found := in.Snapshot.DeploymentStatus(record.Deployment)
	if !found || record.Rollout.State != RolloutPaused {
		return in.View
	}
	return in.View.InForce([]DeploymentStatus{recorded})
}
