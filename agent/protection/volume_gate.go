package protection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// checkDataGate returns an error if the verified.DataGate holds one of a replica's volumes. The scheduler has asked the
// same gate, but the assignment may come from a restored state.
func checkDataGate(state Snapshot, s *Start, volumes []Volume, now time.Time) error {
	isNew := func(v Volume) bool {
		record := s.Records[v.Name]
		return v.declared != nil && (record == nil || record.Binding.State != cluster.BindingCurrent)
	}
	newest := s.View.Deployments[s.Replica.Deployment]
	status, _ := state.DeploymentStatus(s.Replica.Deployment)
	// A rollback returns to the data of the earlier revision without a request.
	if newest == nil || newest.Revision == status.Converged || newest.RunsEarlierRevision(status) || !slices.ContainsFunc(volumes, isNew) {
		return nil
	}
	witness := verified.NewWitness(state, s.View, now)
	records := verified.HoldState{
		Statuses:  state.DeploymentStatuses(),
		Replicas:  state.ReplicasOf(s.Replica.Deployment),
		Volumes:   witness.Volumes,
		HostPaths: state.HostPaths(),
		Now:       now,
	}
	hold := verified.NewDataGate(witness, records).Check(s.Replica.Deployment)
	if slices.ContainsFunc(volumes, func(v Volume) bool { return hold.Holds(v.Name) }) {
		return errors.New(hold.String())
	}
	return nil
}

// checkBacking returns an error if a volume that no replica has used yet keeps its files elsewhere than its declaration says.
// The gate knows such a volume only once this node has reported it.
func (p *preparer) checkBacking(ctx context.Context, s *Start, v *Volume, record *cluster.Volume) error {
	isSpecific := v.declared != nil && (v.Driver != "" || len(v.Options) > 0)
	isUsed := record != nil && record.Written
	if !isSpecific || isUsed || s.Accepted.MayIgnoreBacking() {
		return nil
	}
	all, err := engine.Call(ctx, p.cfg.CallTimeout, p.Engine.ListVolumes)
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	for _, existing := range all {
		if actual := cluster.NewBacking(existing.Driver, existing.Options); existing.Name == v.Name && verified.IgnoresDeclaration(actual, v.declared) {
			return &retry.FinalError{Err: errors.New(verified.Verdict{
				Problem:  fmt.Sprintf("the Docker volume %s already exists, and keeps its files in %s", v.Name, actual),
				Remedies: verified.BackingAdvice(v.declared),
			}.String())}
		}
	}
	return nil
}
