package plan

import (
	"fmt"
	"strconv"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
)

// patchDowngradeApprovals lets as few signers downgrade a web service as can roll it back, and describes the edit.
func patchDowngradeApprovals(tree *patchTree) (steps []string, err error) {
	files, err := tree.open()
	if err != nil || files.Written.DowngradeApprovals > 0 {
		return nil, err
	}
	signers := strconv.Itoa(max(files.Written.RollbackApprovals, 1))
	text := tree.files[trustFile].Data
	for _, name := range []string{"rollback_approvals", "downgrade_approvals"} {
		if text, _, err = composeedit.AddSetting(text, name, signers); err != nil {
			return nil, fmt.Errorf("edit %s: %w", trustFile, err)
		}
	}
	tree.write(trustFile, text)
	return []string{"Sets downgrade_approvals to " + signers + ". That many approvers can then roll a web service back, " +
		"and start its old image on the data that the new image has written."}, nil
}
