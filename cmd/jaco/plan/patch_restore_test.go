package plan_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const (
	addRestore       = `s|^  data:.*|  data: {x-jaco-restore: {backup: latest, cluster: 0123456789abcdef, volume: shop/data}}|`
	restorePrivilege = "restore:0123456789abcdef/shop/data"
	addHostPID       = `s/^    image: .*/&\n    pid: host/`
	stagingFile      = "deployments/shop/env/staging/compose.yaml"
)

func TestPlanPatchGrantsARestore(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	m.Sh("sed -i '" + addRestore + "' " + stagingFile)
	patch, notes := m.ApplyPatch("status plan --offline --patch")
	wantParts(t, patch, restorePrivilege, "environments: [staging]")
	wantParts(t, notes, "can read")
	wantCleanPlan(m)
}

func TestPatchGrantsNoNeedlessRestore(t *testing.T) {
	for name, c := range map[string]struct {
		layout, file string
		isCommitted  bool
	}{
		"without environments": {"plain", clitest.ShopFile, false},
		"in a shared file":     {"environments", clitest.ShopFile, false},
		"after the restore":    {"environments", stagingFile, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, patchLayouts[c.layout])
			m.Sh("sed -i '" + addRestore + "' " + c.file)
			if c.isCommitted {
				m.As("alice").Sh("git commit -qam Restore")
				m.Push()
			}
			m.Sh("sed -i '" + addHostPID + "' " + c.file)
			patch, _ := m.ApplyPatch("status plan --offline --patch")
			wantParts(t, patch, "pid:host", "!restore:")
		})
	}
}

func TestStatusPatchGrantsOnlyANewRestore(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	node := serveReports(m)
	refuse := func(edit string) (patch string) {
		running := m.Node.At.Commit.String()
		m.As("alice").Edit(stagingFile, edit).Push()
		node.report("shop--staging", status.AxisInvalid)
		node.Mu.Lock()
		node.reported.Revision = running
		node.Mu.Unlock()
		patch, _ = m.ApplyPatch("status shop@staging --patch")
		m.Sh("git checkout trust.yaml")
		return patch
	}
	wantParts(t, refuse(addRestore), restorePrivilege)
	wantParts(t, refuse(addHostPID), "pid:host", "!restore:")
}
