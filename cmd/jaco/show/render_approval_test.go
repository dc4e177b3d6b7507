package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func TestStatusPrintsApprovalCommands(t *testing.T) {
	st := &status.Status{
		Sync: status.Sync{
			Accepted: "head",
			Pending:  []status.Pending{{Deployment: "cluster", Reason: "cluster.yaml#backup: waits for alice", Command: "git tag one"}},
			Outdated: []status.Outdated{{
				Sync: status.AxisSuspect, Pending: status.Pending{Deployment: "shop", Reason: "stolen key", Command: "git tag two"},
			}},
		},
		Deployments: []status.Deployment{{Name: "shop", Revision: "head", Target: "head", Sync: status.AxisSynced, Health: status.HealthHealthy}},
	}
	outcomes.Derive(st)
	var overview, sync strings.Builder
	if err := renderStatus(&overview, st, false); err != nil {
		t.Fatal(err)
	}
	if err := renderSync(&sync, st, false); err != nil {
		t.Fatal(err)
	}
	for _, out := range []string{overview.String(), sync.String()} {
		for _, want := range []string{"waits for alice", "\n  git tag one\n", "Suspect  shop\n", "stolen key", "\n  git tag two\n"} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing in:\n%s", want, out)
			}
		}
	}
	if got := checkConvergence(st, "head", cli.Target{}); got.done || !strings.Contains(got.message, "waits for alice") {
		t.Errorf("waiting for the fleet: %+v", got)
	}
	if got := checkConvergence(st, "head", cli.Target{Deployment: "shop"}); !got.done {
		t.Errorf("waiting for one deployment: %+v", got)
	}
}

func TestSyncShowsImageTagRules(t *testing.T) {
	var out strings.Builder
	rules := []signing.ImageTagRule{{Paths: []string{"deployments/media-*/**"}, Forges: []string{"hub"}, Environments: []string{"staging"}}}
	check(t, renderSync(&out, &status.Status{Sync: status.Sync{ImageTagsBy: rules}}, false))
	if want := "hub may change image tags without approval in deployments/media-*/** (staging)\n"; !strings.Contains(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}
