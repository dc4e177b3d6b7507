package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// Unstarted describes the approved changes of a deployment that have not run, because they were invalid.
type Unstarted struct {
	// Approvals lists the approvals that were given after the revision that runs.
	Approvals []signing.Approval
	// Lapsed is set once CheckApprovals has refused any of the changes.
	Lapsed bool
}

// CheckApprovals returns an error if the changes must not start under the current policy, which must be the result of
// Trust.For. For example, a revision that has never run must not start after its signer's key was revoked. The parameter
// edited skips the check for outdated approvals. For example, a plan assumes that the planned change renews them.
func (u Unstarted) CheckApprovals(trust *signing.Trust, name string, unit signing.Unit, edited bool) error {
	for _, a := range u.Approvals {
		if trust.Suspended(a.Key) {
			return fmt.Errorf("refused: %s approved a change that has not run yet, and a waiting change of trust.yaml revokes that key", a.Signer)
		}
	}
	standing := trust.Judge(name, unit)
	stolen := standing.Suspect && slices.ContainsFunc(u.Approvals, func(a signing.Approval) bool { return trust.Compromised(a.Key) })
	if stolen || standing.Outdated && !edited {
		return fmt.Errorf("refused: this revision has not run yet, and its approvals no longer count: %s\n"+
			"restore the files of the revision that runs, or review it and approve it again with the command from `jaco status sync`", standing.Reason)
	}
	return nil
}
