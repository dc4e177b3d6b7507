package show

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// An approval tag does not move the branch, so the status may not show yet a tag that was just pushed.
func TestWaitAllowsTimeForNewApproval(t *testing.T) {
	for _, sync := range []status.SyncAxis{status.AxisPolicyOutdated, status.AxisSuspect} {
		st := &status.Status{
			Sync:        status.Sync{State: cluster.SyncSynced, Head: commitA, Accepted: commitA},
			Deployments: []status.Deployment{{Name: "blog", Revision: commitA, Target: commitA, Sync: sync, Health: status.HealthHealthy}},
		}
		if got := checkConvergence(st, commitA, cli.Target{}); got.done || got.converged || !got.blocked {
			t.Errorf("%s: the outcome is %+v, want it to be blocked", sync, got)
		}
		if convergedError(st, cli.Target{}) == nil {
			t.Errorf("%s: --exit-code reports success", sync)
		}
	}
}
