package protection

import (
	"errors"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// checkDataGate returns an error if the verified.DataGate holds one of a replica's volumes. The scheduler has asked the
// same gate, but the assignment may come from a restored state or from a leader of an older version.
func checkDataGate(state Snapshot, s *Start, volumes []Volume, now time.Time) error {
	isNew := func(v Volume) bool {
		record := s.Records[v.Name]
		return v.declared != nil && (record == nil || record.Binding.State != cluster.BindingCurrent)
	}
	newest := s.View.Deployments[s.Replica.Deployment]
	status, _ := state.DeploymentStatus(s.Replica.Deployment)
	// A rollback returns to the data of the earlier revision without a request.
	if newest == nil || newest.Revision == status.Converged || newest.RolledBack(status) || !slices.ContainsFunc(volumes, isNew) {
		return nil
	}
	witness := verified.NewWitness(state, s.View, now)
	records := verified.DataState{Statuses: state.DeploymentStatuses(), Replicas: state.ReplicasOf(s.Replica.Deployment), Volumes: witness.Volumes, Now: now}
	hold := verified.NewDataGate(witness, records).Check(s.Replica.Deployment)
	if slices.ContainsFunc(volumes, func(v Volume) bool { return hold.Holds(v.Name) }) {
		return errors.New(hold.String())
	}
	return nil
}
