package plan_test

import (
	"testing"
)

// The pushed policy has no new version, so the clone does not differ from the accepted commit.
func TestOnlinePlanPatchRaisesTheVersionOfAPushedPolicy(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	m.As("root").Edit("trust.yaml", "s/bob, carol/bob, erin/").Push()
	m.ServePlans()
	wantParts(t, m.Run("", "status plan"), "jaco status plan --patch")

	m.Sh("git checkout -q HEAD~") // a new version of this file would undo the change
	m.WantNoPatch("status plan --patch", "this clone is behind")
	m.Sh("git checkout -q main")

	_, notes := m.ApplyPatch("status plan --patch")
	m.SignPrinted(notes)
	m.WantWaiting()
}
