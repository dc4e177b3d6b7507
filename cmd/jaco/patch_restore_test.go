package main

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	addRestore       = `s|^  data:.*|  data: {x-jaco-restore: {backup: latest, cluster: 0123456789abcdef, volume: shop/data}}|`
	restorePrivilege = "restore:0123456789abcdef/shop/data"
	addHostPID       = `s/^    image: .*/&\n    pid: host/`
	stagingFile      = "deployments/shop/env/staging/compose.yaml"
)

func TestPlanPatchGrantsARestore(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	m.sh("sed -i '" + addRestore + "' " + stagingFile)
	patch, notes := m.applyPatch("status plan --offline --patch")
	wantParts(t, patch, restorePrivilege, "environments: [staging]")
	wantParts(t, notes, "can read")
	m.wantCleanPlan()
}

func TestPatchGrantsNoNeedlessRestore(t *testing.T) {
	for name, c := range map[string]struct {
		layout, file string
		isCommitted  bool
	}{
		"without environments": {"plain", shopFile, false},
		"in a shared file":     {"environments", shopFile, false},
		"after the restore":    {"environments", stagingFile, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, patchLayouts[c.layout])
			m.sh("sed -i '" + addRestore + "' " + c.file)
			if c.isCommitted {
				m.as("alice").sh("git commit -qam Restore")
				m.push()
			}
			m.sh("sed -i '" + addHostPID + "' " + c.file)
			patch, _ := m.applyPatch("status plan --offline --patch")
			wantParts(t, patch, "pid:host", "!restore:")
		})
	}
}

func TestStatusPatchGrantsOnlyANewRestore(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	node := m.serveReports()
	refuse := func(edit string) (patch string) {
		running := m.node.at.Commit.String()
		m.as("alice").edit(stagingFile, edit).push()
		node.report("shop--staging", status.AxisInvalid)
		node.mu.Lock()
		node.reported.Revision = running
		node.mu.Unlock()
		patch, _ = m.applyPatch("status shop@staging --patch")
		m.sh("git checkout trust.yaml")
		return patch
	}
	wantParts(t, refuse(addRestore), restorePrivilege)
	wantParts(t, refuse(addHostPID), "pid:host", "!restore:")
}
