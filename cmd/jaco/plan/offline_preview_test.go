package plan_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestOfflinePlanOfAPreviewWithoutClusters(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "amber")
	m.Sh("echo 'preview: true' > deployments/shop/env/amber/jaco.yaml")
	plan := m.OfflinePlan("")
	_, flags, found := strings.Cut(strings.Join(plan.Warnings, "\n"), "for both, add: ")
	if len(plan.Refused) == 0 || !found {
		t.Fatalf("refused %+v, warnings %q", plan.Refused, plan.Warnings)
	}
	flags, _, _ = strings.Cut(flags, "\n")
	if plan = m.OfflinePlan(flags); len(plan.Refused) > 0 {
		t.Errorf("with %s: %+v", flags, plan.Refused)
	}
}
