package plan_test

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const updateClients = "update jaco in all pipelines and on all computers"

func TestReachPatchAsksToUpdateClients(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "amber")
	m.Sh("echo 'preview: true' > deployments/shop/env/amber/jaco.yaml")
	m.PushAll("alice")
	m.ServePlans()
	patch, notes := m.ApplyPatch("status plan deployments/shop --patch")
	wantParts(t, patch, "reach")
	wantParts(t, notes, updateClients)
}

func TestRecoveryKeysPatchAsksToUpdateClients(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Serve()
	m.Sh(`echo "backup: {targets: {nas: {path: /nas}}, cluster: {schedule: '0 * * * *'}}" > cluster.yaml`)
	m.PushAll("root")
	patch, notes := m.ApplyPatch("status cluster --patch")
	wantParts(t, patch, "recovery_keys")
	wantParts(t, notes, updateClients)
}
