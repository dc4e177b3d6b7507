package preview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// warnOfProposals adds the command that approves a changed unit, if the commit's signature may not
// be enough because of a forge: the unit contains a proposal, or a forge may squash the commits.
func (p *planner) warnOfProposals(u signing.UnitReview) {
	forges := p.Trust.Proposers()
	if u.Unit == signing.TrustUnit {
		if len(forges) > 0 {
			p.plan.Warnings = append(p.plan.Warnings, "push the change of the trust policy directly: the cluster stops syncing if a forge merges it")
		}
		return
	}
	// The tag's name contains the time, so that several signers can run the same command.
	command := fmt.Sprintf(`tag=approve/%[1]s/$(date +%%s) && git tag -s -m "Approve %[1]s" $tag HEAD && git push origin refs/tags/$tag`, u.Scope)
	proposed := slices.IndexFunc(u.Paths, func(path string) bool {
		return slices.ContainsFunc(p.Units[u.Unit].Proposed, func(proposal signing.Proposal) bool { return proposal.Covers(path) })
	})
	switch {
	case proposed >= 0:
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"%s contains a forge's proposal, which a commit's signature does not approve\nReview all changes to %s. After the push, approve them with: %s",
			u.Paths[proposed], u.Scope, command))
	case len(forges) > 0:
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(
			"a squash merge by %s does not approve %s\nTo approve it before the merge, run this on the pull request's head: %s",
			strings.Join(forges, " or "), u.Scope, command))
	}
}
