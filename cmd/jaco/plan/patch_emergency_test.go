package plan_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestPatchAddsEmergencyApprovals(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.Serve()
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; s/^emergency_approvals/rollback_approvals/").Push()
	m.WantNoPatch("status trust --patch", "nothing to edit")

	m.Node.Warnings = []status.Warning{{Code: status.CodeDowngradeNeedsTeam}}
	m.WantNoPatch("status --patch", "nothing to edit") // only the explicit request widens the policy
	_, notes := m.ApplyPatch("status trust --patch")
	m.SignPrinted(notes)
	m.WantWaiting()
	wantParts(t, m.Sh("git show origin/main:trust.yaml"), "emergency_approvals: 1", "!rollback_approvals")
}
