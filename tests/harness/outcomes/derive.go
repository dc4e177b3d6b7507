package outcomes

import (
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Derive completes a status that a test has written. It sets each missing outcome from the deployment's other fields.
func Derive(st *status.Status) {
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if d.Outcome.State != "" {
			continue
		}
		neverValid := d.Sync == status.AxisInvalid && d.Revision == "" && len(d.Services) == 0
		facts := status.OutcomeFacts{IsValid: d.Target != "" && !neverValid}
		hasFailedReplica := d.FailedReplica != nil && d.PausedService() == nil
		switch {
		case d.RolledBackOnRequest:
			facts.State = verified.Withdrawn
		case d.Code == status.CodeDataHeld && d.Sync == status.AxisHeld:
			facts.State = verified.Held
			facts.IsRemoved = d.Revision == d.Target
		case d.Sync == status.AxisHeld, d.Code == status.CodeRolledBack, hasFailedReplica:
			facts.State = verified.Failed
		}
		d.SetOutcome(facts)
	}
}
