package approve_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// TestRefusedRequestPushesNoTag covers the requests that fail before the question.
func TestRefusedRequestPushesNoTag(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Serve()
	for flags, want := range map[string]string{
		"--retry":                      "--retry requires a deployment",
		"shop --restart":               "--restart requires DEPLOYMENT/SERVICE",
		"shop/web --backup":            "take a service",
		"shop --retry --backup":        "only one action",
		"shop --retry --timeout 1h":    "--timeout requires --exec",
		"shop/web --exec a|b":          "invalid --exec",
		"shop --hold":                  "--hold requires --rollback",
		"shop/web --exec a --rollback": "only one action",
		"shop/api --restart":           "api",
		"shop --retry":                 "has no revision that was rolled back or paused",
		"shop --scale 2":               "--scale requires DEPLOYMENT/SERVICE",
		"shop/web --scale -1":          "0 or more replicas",
		"shop --resume":                "is not in maintenance, scaled or rolled back",
		"shop --backup":                "has nothing to back up",
	} {
		wantParts(t, m.Run("y\n", "audit review --sign "+flags), want, "![y/N]")
	}
	if tags := m.Sh("git tag; git ls-remote --tags --refs origin"); strings.Count(tags, "approve/") != len(strings.Split(strings.TrimSpace(tags), "\n")) {
		t.Errorf("the tags are:\n%s", tags)
	}
}
