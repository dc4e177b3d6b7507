package adopt

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
)

func TestSecondImportKeepsTheFirstScript(t *testing.T) {
	first, second := cutover.Plan{Deployments: []string{"blog", "shop"}}, cutover.Plan{Deployments: []string{"wiki"}}
	script, err := first.Script()
	if err != nil {
		t.Fatal(err)
	}
	clone := fstest.MapFS{"cutover.sh": {Data: script}}
	if name := freeScriptName(clone); name != "cutover.sh" {
		t.Errorf("the first import's files were set aside, but the second writes %s", name)
	}
	clone["deployments/shop/compose.yaml"] = &fstest.MapFile{}
	if name := freeScriptName(clone); name != "cutover-2.sh" {
		t.Errorf("the second import writes %s", name)
	}
	if first.ID() == second.ID() {
		t.Error("both scripts use the same state, so one could start the old containers of the other")
	}
}

func TestCutoverObstacleIgnoresWording(t *testing.T) {
	preparing := func(code status.Code, reason string) status.Service {
		return status.Service{Desired: 1, Replicas: []status.Replica{{Phase: "Preparing", Code: code, Reason: reason}}}
	}
	for name, c := range map[string]struct {
		service status.Service
		blocks  bool
	}{
		"cutover":               {preparing(status.CodeCutover, "reworded"), false},
		"shared network":        {preparing(status.CodeSharedNetwork, "reworded"), false},
		"misleading text":       {preparing(status.CodePullFailed, "waiting for the cutover"), true},
		"dependency":            {status.Service{Desired: 1, Code: status.CodeDependency, Reason: "reworded"}, false},
		"no node can take them": {status.Service{Desired: 1, Code: status.CodeNoNode, Reason: "waiting for service"}, true},
	} {
		if obstacle := cutoverObstacle(&status.Deployment{Services: []status.Service{c.service}}); (obstacle != "") != c.blocks {
			t.Errorf("%s: got the obstacle %q", name, obstacle)
		}
	}
}

func TestRepeatedImportCommitsTheEarlierGrantsFirst(t *testing.T) {
	report := importReport{Result: &stackimport.Result{}, hasEditedTrust: true}
	if first := report.nextCommands()[0]; !strings.HasSuffix(first, " trust.yaml") {
		t.Errorf("the first command is %s, so the grants would share a commit with the deployments", first)
	}
}
