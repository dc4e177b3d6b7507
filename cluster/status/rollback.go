package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Rollback describes the rollback that a tag can request.
type Rollback struct {
	// Revision is the revision to which the deployment would return. It is "" if that is not possible.
	Revision string `json:"revision"`
	// Kept lists the services that would stay on the newer revision, to protect their data.
	Kept    []string `json:"kept,omitempty"`
	Command string   `json:"command"` // "" without a Revision
	Reason  string   `json:"reason"`  // why there is no Revision
}

// FailedReplica identifies the log of a replica that has failed.
type FailedReplica struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// addRollbacks sets the fields Rollback and FailedReplica of the deployments.
func addRollbacks(in Input, deployments []Deployment) {
	if in.View == nil {
		return
	}
	volumes := map[string][]cluster.Volume{}
	for _, v := range in.Snapshot.Volumes() {
		volumes[v.Deployment] = append(volumes[v.Deployment], v)
	}
	for i := range deployments {
		d := &deployments[i]
		a := in.View.Deployments[d.Name]
		recorded, _ := in.Snapshot.DeploymentStatus(d.Name)
		if a.RolledBack(recorded) {
			d.KeptServices = slices.Sorted(maps.Keys(a.RollbackTarget(recorded).Kept))
			if d.RolledBackOnRequest = recorded.OnRequest; recorded.FailedReplica != "" {
				d.FailedReplica = &FailedReplica{recorded.FailedService, recorded.FailedReplica}
			}
			continue
		}
		d.FailedReplica = pausedReplica(in, d)
		if a != nil && a.Previous != nil && !recorded.Converged.IsZero() && in.Snapshot.Format() >= cluster.FormatRelease4 {
			d.Rollback = rollbackStatus(in.View, recorded, volumes[d.Name])
		}
	}
}

func rollbackStatus(view *verified.View, recorded cluster.DeploymentStatus, volumes []cluster.Volume) *Rollback {
	back, err := view.RequestedRollback(recorded, volumes)
	if err != nil {
		return &Rollback{Reason: err.Error() + "; " + verified.RevertAdvice}
	}
	return &Rollback{
		Revision: back.Converged.String(), Command: verified.RollbackCommand(view.DisplayName(recorded.Name)),
		Kept: slices.Sorted(maps.Keys(view.Deployments[recorded.Name].RollbackTarget(back).Kept)),
	}
}

// pausedReplica returns the last replica that has failed in a paused rollout of the deployment, or nil.
func pausedReplica(in Input, d *Deployment) *FailedReplica {
	for i := range d.Services {
		if d.Services[i].Rollout != cluster.RolloutPaused {
			continue
		}
		record, _ := in.Snapshot.Service(d.Name, d.Services[i].Name)
		var last *cluster.Replica
		for _, r := range in.Snapshot.ReplicasOf(d.Name) {
			failed := r.Phase.Final() || r.Phase == cluster.Unhealthy
			if failed && r.Service == record.Name && r.SpecHash == record.Rollout.SpecHash && r.ContainerID != "" && (last == nil || r.Serial > last.Serial) {
				last = &r
			}
		}
		if last != nil {
			return &FailedReplica{last.Service, last.ID}
		}
	}
	return nil
}

// setRollback describes a rollback request that has not expired, and was not overtaken before it began.
func (a *Action) setRollback(in Input, q *cluster.TagRequest, all []cluster.TagRequest) {
	recorded, _ := in.Snapshot.DeploymentStatus(q.Deployment)
	if q.BeganAt.IsZero() {
		signers, met := in.View.RollbackSigners(q, all, verified.WaitingAt(in.Now))
		switch err := in.View.CheckRollback(in.Snapshot, q); {
		case err != nil:
			a.State, a.Reason = TagFailed, err.Error()
		case met:
			a.State, a.Reason = TagPending, "the rollback is about to begin"
		default:
			a.State, a.Reason, a.Approve = TagPending, describeApprovals("the rollback", signers, q), verified.RollbackCommand(in.View.DisplayName(q.Deployment))
		}
		return
	}
	switch health := in.Health[q.Deployment].Health; {
	case verified.Overtaken(q, in.View):
		a.State, a.Reason = TagDone, "a later commit has ended the rollback"
	case !in.View.Deployments[q.Deployment].RolledBack(recorded):
		a.State, a.Reason = TagFailed, fmt.Sprintf("revision %s may no longer run, so the rollback has ended", q.Revision.Short())
	case health == HealthHealthy || health == HealthSuspended:
		a.State, a.Reason = TagDone, fmt.Sprintf("revision %s runs until the next approved change", q.Revision.Short())
	default:
		a.State, a.Reason = TagPending, fmt.Sprintf("revision %s is being rolled out", q.Revision.Short())
	}
}
