package main

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestStatusPrintsApprovalCommands(t *testing.T) {
	status := &cluster.Status{
		Sync: cluster.SyncStatus{
			Accepted: "head",
			Pending:  []cluster.PendingStatus{{Deployment: "cluster", Reason: "cluster.yaml#backup: waits for alice", Command: "git tag one"}},
			Outdated: []cluster.OutdatedStatus{{
				Sync: cluster.AxisSuspect, PendingStatus: cluster.PendingStatus{Deployment: "shop", Reason: "stolen key", Command: "git tag two"},
			}},
		},
		Deployments: []cluster.DeploymentState{{Name: "shop", Target: "head", Sync: cluster.AxisSynced, Health: cluster.HealthHealthy}},
	}
	var overview, sync strings.Builder
	if err := renderStatus(&overview, status, false); err != nil {
		t.Fatal(err)
	}
	if err := renderSync(&sync, status, false); err != nil {
		t.Fatal(err)
	}
	for _, out := range []string{overview.String(), sync.String()} {
		for _, want := range []string{"waits for alice", "\n  git tag one\n", "Suspect  shop\n", "stolen key", "\n  git tag two\n"} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing in:\n%s", want, out)
			}
		}
	}
	if got := judgeWait(status, "head", target{}); got.done || !strings.Contains(got.message, "waits for alice") {
		t.Errorf("waiting for the fleet: %+v", got)
	}
	if got := judgeWait(status, "head", target{deployment: "shop"}); !got.done {
		t.Errorf("waiting for one deployment: %+v", got)
	}
}
