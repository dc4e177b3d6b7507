package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// pathHolds lists, by deployment, the revisions that wait for content in a host path. As during the wait for a backup, the
// whole deployment is scheduled from the revision that it already runs.
type pathHolds map[string]*verified.PathHold

// PathHolds returns the deployments whose revision waits for content in a host path. The view must have rollbacks applied.
func PathHolds(in Input) map[string]*verified.PathHold {
	return in.View.PathHolds(verified.PathState{Format: in.Format, Era: in.Era, Statuses: in.Deployments, Services: in.Services, HostPaths: in.HostPaths})
}

// freeze handles the held deployments that have no earlier revision to run. It marks the services that the held revision
// changes as untouchable.
func (holds pathHolds) freeze(services *serviceSet) {
	for name, hold := range holds {
		if hold.Running != nil {
			continue
		}
		for _, s := range services.of(name) {
			if s.spec == nil || s.rec.Rollout.SpecHash != s.spec.SpecHash || hold.Holds(s.key.Service) {
				s.spec, s.previous, s.untouchable = nil, nil, true
			}
		}
	}
}

// report updates the health of a deployment if the deployment is held.
func (holds pathHolds) report(d *DeploymentHealth, services *serviceSet, nodes *nodeSet) {
	if hold := holds[d.Deployment]; hold != nil {
		stuck := len(hold.Empty) > 0 || slices.ContainsFunc(hold.Unchecked, func(s verified.PathSwitch) bool { return !nodes.isReady(s.Node) })
		d.setHeld(services, status.CodeDataHeld, fmt.Sprintf("revision %s is held: %s", hold.Revision.Short(), hold.Verdict()), stuck)
		d.Problem = &status.Problem{Summary: "revision " + hold.Revision.Short() + " is held", Blocked: len(hold.Empty) > 0}
	}
}

// setHeld sets the health of a deployment whose newest revision may not roll out yet. The parameter stuck is true if the
// hold does not end without intervention.
func (d *DeploymentHealth) setHeld(services *serviceSet, code status.Code, reason string, stuck bool) {
	d.Code = code
	for i := range d.Services {
		if h := &d.Services[i]; services.find(d.Deployment, h.Service).untouchable {
			h.State, h.Code, h.Reason = status.HealthProgressing, code, reason
		}
	}
	switch state, _, trouble := combineHealth(d.Services); {
	case state == status.HealthDegraded, state == status.HealthMissing:
		d.State, d.Reason = state, reason+"; "+trouble
	case stuck:
		d.State, d.Reason = status.HealthDegraded, reason
	default:
		d.State, d.Reason = status.HealthProgressing, reason
	}
}
