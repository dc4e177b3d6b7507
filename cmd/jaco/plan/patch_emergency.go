package plan

import (
	"fmt"
	"strconv"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
)

// patchEmergencyApprovals replaces the fields for rollbacks with emergency_approvals, and describes the edit. The new
// field asks for as many signers as the stricter of the old fields.
func patchEmergencyApprovals(tree *patchTree) (steps []string, err error) {
	files, err := tree.open()
	if err != nil || files.Written.EmergencyApprovals > 0 {
		return nil, err
	}
	signers := strconv.Itoa(max(files.Written.RollbackApprovals, files.Written.DowngradeApprovals, 1))
	text, err := composeedit.RemoveSettings(tree.files[trustFile].Data, "rollback_approvals", "downgrade_approvals")
	if err == nil {
		text, _, err = composeedit.AddSetting(text, "emergency_approvals", signers)
	}
	if err != nil {
		return nil, fmt.Errorf("edit %s: %w", trustFile, err)
	}
	tree.write(trustFile, text)
	return []string{"Sets emergency_approvals to " + signers + ". That many approvers can then start maintenance, " +
		"scale a service, and roll back, also to an old image on the data that a new image has written."}, nil
}
