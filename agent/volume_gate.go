package agent

import (
	"errors"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// checkDataGate returns an error if the verified.DataGate holds one of a replica's volumes. The scheduler has asked the
// same gate, but the assignment may come from a restored state or from a leader of an older version.
func checkDataGate(state Snapshot, a *action, volumes []replicaVolume, now time.Time) error {
	isNew := func(v replicaVolume) bool {
		record := a.records[v.Name]
		return v.declared != nil && (record == nil || record.Binding.State != cluster.BindingCurrent)
	}
	newest := a.view.Deployments[a.replica.Deployment]
	status, _ := state.DeploymentStatus(a.replica.Deployment)
	// A rollback returns to the data of the earlier revision without a request.
	if newest == nil || newest.Revision == status.Converged || newest.RolledBack(status) || !slices.ContainsFunc(volumes, isNew) {
		return nil
	}
	witness := verified.NewWitness(state, a.view, now)
	records := verified.DataState{Statuses: state.DeploymentStatuses(), Replicas: state.ReplicasOf(a.replica.Deployment), Volumes: witness.Volumes, Now: now}
	hold := verified.NewDataGate(witness, records).Check(a.replica.Deployment)
	if slices.ContainsFunc(volumes, func(v replicaVolume) bool { return hold.Holds(v.Name) }) {
		return errors.New(hold.String())
	}
	return nil
}
