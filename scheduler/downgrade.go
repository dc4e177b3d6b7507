package scheduler

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// followDowngrade returns the status of a deployment whose downgrade may have ended. The parameter a is the newest
// revision.
//
// The downgrade has succeeded once its services have been rolled out. If one of them fails, or a commit ends the
// rollback first, they all return to the list of kept services, and so to the image that ran.
func followDowngrade(
	a *verified.Accepted, s cluster.DeploymentStatus, rollouts map[cluster.ServiceKey]cluster.Rollout,
) cluster.DeploymentStatus {
	if len(s.Downgrade.Services) == 0 {
		return s
	}
	if !a.HasRequestedRollback(s) {
		return s.WithoutDowngrade()
	}
	target := a.LastConverged(s).Desired
	isDone := true
	for _, k := range s.Downgrade.Services {
		rollout := rollouts[cluster.ServiceKey{Deployment: s.Name, Service: k.Service}]
		switch spec := target.Service(k.Service); {
		case spec == nil:
		case rollout.SpecHash != spec.SpecHash, rollout.State == cluster.RolloutProgressing:
			isDone = false
		case rollout.State == cluster.RolloutPaused:
			s = s.WithoutDowngrade()
			s.Downgrade.Failure = k.Service + ": " + rollout.Reason
			return s
		}
	}
	if isDone {
		s.Downgrade = cluster.Downgrade{}
	}
	return s
}
