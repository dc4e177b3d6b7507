package status

import "fmt"

// uncheckedReason explains why the answering node cannot confirm its own replicas; see Soft.Unchecked.
func uncheckedReason(in Input) string {
	return fmt.Sprintf("node %s has had no leader since jacod started, and has not checked its containers", in.Soft.Node)
}

// addUnchecked marks healthy deployments as degraded if the state dates from before the start of jacod.
func addUnchecked(in Input, status *Status) {
	if !in.Soft.Unchecked {
		return
	}
	for i := range status.Deployments {
		if d := &status.Deployments[i]; d.Health == HealthHealthy {
			d.Health = HealthDegraded
			d.addCause(CodeNoLeader, uncheckedReason(in))
		}
	}
}
