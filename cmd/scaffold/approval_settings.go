package scaffold

import (
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// Setting is a top-level field of trust.yaml.
type Setting struct {
	Name, Value string
	Effect      string // describes the setting in the output of "signer add"
}

// DowngradeApprovals is the name of the setting for signing.Trust.DowngradeApprovals.
const DowngradeApprovals = "downgrade_approvals"

// ApprovalSettings returns the recommended settings for a policy whose signers have the given classes. The result
// is empty for a single signer.
func ApprovalSettings(signers []signing.Class) (settings []Setting) {
	people := slices.DeleteFunc(slices.Clone(signers), func(class signing.Class) bool { return class != signing.Person })
	if len(people) > 1 {
		settings = append(settings, Setting{"rollback_approvals", "1", "One approver can roll a deployment back (docs/deploy/rollback.md)."})
		settings = append(settings, Setting{DowngradeApprovals, "1",
			"One approver can also start the old image of a web service on the data that a new image has written."})
	}
	if len(signers) > 1 {
		settings = append(settings, Setting{"combine_approvals", "true",
			"Separately approved changes run together without a new review (docs/approve/approvals.md)."})
	}
	return settings
}
