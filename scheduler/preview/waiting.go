package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// warnOfMissingApprovals adds a warning if a commit's signature may not be enough for a changed
// unit: an earlier change of the unit lacks approvals, or a forge may squash the commits.
func (p *planner) warnOfMissingApprovals(u signing.UnitReview) {
	var pending []signing.Pending
	if p.State != nil && p.State.View != nil {
		pending = p.State.View.Pending
	}
	waiting := slices.IndexFunc(pending, func(change signing.Pending) bool {
		return change.Unit == u.Unit && len(change.Paths) > 0 && !change.Invalid
	})
	forges := p.Trust.Proposers()
	switch {
	case waiting >= 0 && (u.Unit == signing.TrustUnit || p.Units[u.Unit].Waits != u.Tree):
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"%s has an earlier change that waits for approval, and a later commit's signature does not approve it: %s\n"+
				"After the push, `jaco status sync` prints the command that approves both changes.", u.Scope, pending[waiting].Reason))
	case waiting < 0 && len(forges) > 0 && u.Unit != signing.TrustUnit:
		// The tag's name contains the time, so that several signers can run the same command. The
		// branch has its full name, because git would prefer a tag named origin/BRANCH. The command does
		// not fetch, so that the base is the commit that the signer compared with.
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"a squash merge by %s does not approve %s\nTo approve it before the merge, run this on the pull request's head: "+
				`tag=approve/%[2]s/$(date +%%s) && git tag -s -m "Approve %[2]s" -m "%[3]s: $(git merge-base refs/remotes/origin/%[4]s HEAD)" $tag HEAD && git push origin refs/tags/$tag`,
			strings.Join(forges, " or "), u.Scope, signing.BaseTrailer, cmp.Or(p.Branch, "main")))
	}
}
