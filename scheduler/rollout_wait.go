package scheduler

import (
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// rolloutWait describes a hold whose revision is not in the state verified.Held.
type rolloutWait struct {
	code    status.Code
	reason  string
	problem *status.Problem // may be nil
	// stuck is set if the hold does not end without intervention.
	stuck bool
	// freezes is set if no earlier revision runs in place of the held revision.
	freezes bool
	// Exactly one of data and backup is set.
	data   *verified.DataHold
	backup *verified.BackupHold
	// hasJustPulled is set if the backups may begin, and the deployment's status does not show that yet.
	hasJustPulled bool
}

// rolloutWaits holds the waits by deployment.
type rolloutWaits map[string]rolloutWait

// newRolloutWaits returns the waits for backups, and for content in host paths.
func newRolloutWaits(in *Input, backups map[string]*verified.BackupHold, data *dataHolds) rolloutWaits {
	waits := rolloutWaits{}
	for name, hold := range backups {
		waits[name] = backupWait(name, hold)
	}
	for name, hold := range data.byDeployment {
		a := in.View.Deployments[name]
		if a == nil || !hold.AwaitsHostPaths() || a.RunsEarlierRevision(in.statusOf(name)) {
			continue
		}
		summary := "revision " + a.Revision.Short() + " is held"
		waits[name] = rolloutWait{
			code:    status.CodeDataHeld,
			reason:  summary + ": " + hold.String(),
			problem: &status.Problem{Summary: summary, Blocked: !hold.IsBrief()},
			stuck:   !hold.IsBrief(),
			freezes: !waits[name].hasFallback(),
			data:    hold,
		}
	}
	return waits
}

// hasFallback reports whether an earlier revision runs during the wait. It is false for the zero value.
func (w rolloutWait) hasFallback() bool { return w.code != "" && !w.freezes }

// freeze marks the services that a held revision changes as untouchable, if no earlier revision runs in its place.
func (waits rolloutWaits) freeze(services *serviceSet) {
	for name, w := range waits {
		if !w.freezes {
			continue
		}
		for _, s := range services.of(name) {
			isChanged := s.spec == nil || s.rec.Rollout.SpecHash != s.spec.SpecHash
			// A rollout can begin during an earlier hold. The service's first write would end the wait for content.
			isUnstarted := w.data != nil && !isChanged && len(s.replicas) == 0
			mayFill := isUnstarted && len(verified.DataMounts(s.accepted.Desired, s.spec)) > 0
			if isChanged || mayFill || w.data.HoldsService(s.key.Service) {
				s.spec, s.previous, s.untouchable = nil, nil, true
			}
		}
	}
}

// report updates the health of a deployment if the deployment waits.
func (waits rolloutWaits) report(d *DeploymentHealth, services *serviceSet) {
	w, found := waits[d.Deployment]
	if !found {
		return
	}
	d.Code, d.Problem = w.code, w.problem
	for i := range d.Services {
		if h := &d.Services[i]; services.find(d.Deployment, h.Service).untouchable {
			h.State, h.Code, h.Reason = status.HealthProgressing, w.code, w.reason
		}
	}
	switch state, _, trouble := combineHealth(d.Services); {
	case state == status.HealthDegraded, state == status.HealthMissing:
		d.State, d.Reason = state, w.reason+"; "+trouble
	case w.stuck:
		d.State, d.Reason = status.HealthDegraded, w.reason
	default:
		d.State, d.Reason = status.HealthProgressing, w.reason
	}
}
