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
		isHeld := d.Sync == AxisHeld || in.Health[d.Name].Code == CodeDataHeld
		if a == nil || a.Desired == nil || a.Removed || !isHeld && !waitsForVolume {
			continue
		}
		if gate == nil {
			witness = verified.NewWitness(in.Snapshot, in.View, in.Now)
			witness.RunsWhileDown = func(n *cluster.Node) bool { return runsWhileDown(in, n) }
			gate = verified.NewDataGate(witness, verified.NewHoldState(in.Snapshot, in.Now))
		}
		if d.DataWaits = gate.Check(d.Name).Verdicts(); d.DataWaits == nil && waitsForVolume {
			d.DataWaits = witness.UnavailableVolumes(a.Desired, in.Snapshot.Nodes())
		}
	}
}
