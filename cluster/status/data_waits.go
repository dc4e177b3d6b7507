package status

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// addDataWaits adds the verdicts on their data to the deployments that are held or wait for a volume.
func addDataWaits(in Input, deployments []Deployment) {
	var witness *verified.Witness
	var gate *verified.DataGate
	for i := 0; i < len(deployments) && in.View != nil; i++ {
		d := &deployments[i]
		a := in.View.Deployments[d.Name]
		waitsForVolume := slices.ContainsFunc(in.Snapshot.ServicesOf(d.Name), func(s cluster.Service) bool { return s.Code() == cluster.ServiceVolumeUnavailable })
		if a == nil || a.Desired == nil || a.Removed || d.Sync != AxisHeld && !waitsForVolume {
			continue
		}
		if gate == nil {
			witness = verified.NewWitness(in.Snapshot, in.View, in.Now)
			witness.RunsWhileDown = func(n *cluster.Node) bool { return runsWhileDown(in, n) }
			gate = verified.NewDataGate(witness, verified.DataState{
				Statuses: in.Snapshot.DeploymentStatuses(), Replicas: in.Snapshot.Replicas(), Volumes: witness.Volumes, HostPaths: in.Snapshot.HostPaths(), Now: in.Now,
			})
		}
		if d.DataWaits = gate.Check(d.Name).Verdicts(); d.DataWaits == nil && waitsForVolume {
			d.DataWaits = witness.UnavailableVolumes(a.Desired, in.Snapshot.Nodes())
		}
	}
	addPathHolds(in, deployments)
}

// addPathHolds adds the verdicts on host paths.
func addPathHolds(in Input, deployments []Deployment) {
	holds := pathHolds(in)
	for i := range deployments {
		if hold := holds[deployments[i].Name]; hold != nil {
			deployments[i].DataWaits = append(deployments[i].DataWaits, hold.Verdict())
		}
	}
}

// pathHolds returns the deployments whose revision waits for content in a host path.
func pathHolds(in Input) map[string]*verified.PathHold {
	s := in.Snapshot
	records := s.HostPaths()
	if len(records) == 0 || in.View == nil {
		return nil
	}
	statuses := s.DeploymentStatuses()
	return in.View.InForce(statuses).PathHolds(verified.PathState{Format: s.Format(), Era: s.Era(), Statuses: statuses, Services: s.Services(), HostPaths: records})
}
