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

// EmergencyApprovals is the name of the setting for signing.Trust.EmergencyApprovals.
const EmergencyApprovals = "emergency_approvals"

// ApprovalSettings returns the recommended settings for a policy whose signers have the given classes. The result
// is empty for a single signer.
func ApprovalSettings(signers []signing.Class) (settings []Setting) {
	people := slices.DeleteFunc(slices.Clone(signers), func(class signing.Class) bool { return class != signing.Person })
	if len(people) > 1 {
		settings = append(settings, Setting{EmergencyApprovals, "1",
			"One approver can start maintenance, scale a service and roll back (docs/operate/on-call.md)."})
	}
	if len(signers) > 1 {
		settings = append(settings, Setting{"combine_approvals", "true",
			"Separately approved changes run together without a new review (docs/approve/approvals.md)."})
	}
	return settings
}
