package diagnosis

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
)

// addFaults lists all faults of a deployment, which needs its outcome. It takes the scheduler's assessment.
func addFaults(d *status.Deployment, health DeploymentHealth, outages []outage, routes routeFaults) {
	for _, o := range outages {
		d.Faults = append(d.Faults, o.fault)
	}
	others := len(d.Faults)
	release := addReleaseFault(d, health)
	for i := range d.Services {
		addReplicaFault(d, d.Services[i].Name, health.Services[d.Services[i].Name], release)
	}
	isFailing := health.Health == status.HealthDegraded || health.Health == status.HealthMissing && d.IsFailing()
	if isFailing && len(d.Faults) == others { // the cause lies in no single service
		id := status.FaultID{Kind: status.FaultReplicas}
		d.Faults = append(d.Faults, status.Fault{FaultID: id, Code: health.Code, Reason: health.Reason})
	} else if !health.isSettled() {
		d.Unsettled = append(d.Unsettled, status.FaultID{Kind: status.FaultReplicas})
	}
	if d.Health != status.HealthSuspended {
		d.Faults = append(d.Faults, routes.all[d.Name]...)
		d.Unsettled = append(d.Unsettled, routes.unsettled[d.Name]...)
	}
}

// addReleaseFault adds the fault of a revision that does not roll out, and returns its reason or "".
func addReleaseFault(d *status.Deployment, health DeploymentHealth) string {
	id := status.FaultID{Kind: status.FaultRelease}
	if !d.Outcome.IsStuck() {
		if d.Revision != d.Target && d.Outcome.State != status.OutcomeWithdrawn {
			d.Unsettled = append(d.Unsettled, id)
		}
		return ""
	}
	fault := status.Fault{FaultID: id, Code: d.Outcome.Code, Reason: health.Reason}
	if s := d.PausedService(); d.Outcome.State == status.OutcomePaused && health.Services[s.Name].Reason != "" {
		fault.Reason = s.Name + ": " + health.Services[s.Name].Reason
	}
	d.Faults = append(d.Faults, fault)
	return fault.Reason
}

// addReplicaFault adds the fault of one service's replicas, unless the release's fault has the same reason.
func addReplicaFault(d *status.Deployment, service string, health DeploymentHealth, release string) {
	fault := status.Fault{
		FaultID: status.FaultID{Kind: status.FaultReplicas, Object: service},
		Code:    health.Code,
		Reason:  service + ": " + health.Reason,
	}
	isStarting := d.Revision == "" || slices.Contains([]status.Code{status.CodeInProgress, status.CodeInvalid},
		health.Code)
	isFailing := health.Health == status.HealthDegraded || health.Health == status.HealthMissing && !isStarting
	switch {
	case isFailing && fault.Reason != release:
		fault.Step = status.Step{Text: "To see more", Command: "jaco status " + d.DisplayName()}
		d.Faults = append(d.Faults, fault)
	case !health.isSettled():
		d.Unsettled = append(d.Unsettled, fault.FaultID)
	}
}

// adviseFreeingDisk adds the advice to free a disk to each outage and each failing service, and replaces their step
// with the step for a full disk. An outage after a release keeps its rollback as the step after that advice. The node
// has a full disk and a replica of the deployment, or is "".
//
// The step for the disk also comes first in the deployment's last problem, which describes those faults in the status.
func adviseFreeingDisk(d *status.Deployment, node string) {
	if node == "" {
		return
	}
	advice := "First free some disk space on node " + node + "."
	isAdvised := false
	for i := range d.Faults {
		fault := &d.Faults[i]
		mayBeCausedByDisk := fault.Kind == status.FaultOutage || fault.Kind == status.FaultReplicas
		if !mayBeCausedByDisk {
			continue
		}
		isAdvised = true
		fault.Reason += "\n" + advice
		if fault.Release == "" {
			fault.Step = status.FullDiskStep()
			continue
		}
		fault.Reason += "\n" + status.FullDiskStep().String() +
			"\nThe next step is needed only if requests still fail once the disk has free space."
	}
	if isAdvised && len(d.Problems) > 0 {
		last := &d.Problems[len(d.Problems)-1]
		last.Details = append(slices.Clip(last.Details), advice)
		last.Steps = append([]status.Step{status.FullDiskStep()}, last.Steps...)
	}
}
