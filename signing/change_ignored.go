package signing

// Ignored is the reason why a signature does not approve a change. The values are stored, and appear in JSON:
// never rename them.
type Ignored string

// The reasons for a commit.
const (
	IgnoredUnsigned  Ignored = "unsigned"  // the commit or tag has no valid signature of a listed signer
	IgnoredNoTarget  Ignored = "no-target" // require_target is set, and the commit lacks the trailer
	IgnoredMoved     Ignored = "moved"     // the commit or tag may have moved unapproved files into the unit
	IgnoredUnseen    Ignored = "unseen"    // the diff of the commit or tag does not show the whole change
	IgnoredFork      Ignored = "fork"      // the commit may have been made on unapproved content
	IgnoredMixed     Ignored = "mixed"     // the commit changes more than the trust policy, or is a merge
	IgnoredOld       Ignored = "old"       // the commit was signed before the last reanchor
	IgnoredElsewhere Ignored = "elsewhere" // the merge was not made on the branch; see step.mergesOwnWork
	IgnoredWithdrawn Ignored = "withdrawn" // the signer has withdrawn the approval; see Withdrawal
	IgnoredUnknown   Ignored = "unknown"   // the change's commits were not verified under RulesChanges
)

// Further reasons for a tag.
const (
	IgnoredSigner      Ignored = "signer"        // the signer may approve none of the changed files
	IgnoredRepeated    Ignored = "repeated"      // the signer has already approved the change
	IgnoredDiffers     Ignored = "differs"       // no waiting change is the tagged change
	IgnoredReviewed    Ignored = "reviewed"      // the Reviewed or Base trailer names other content
	IgnoredOutdated    Ignored = "outdated"      // the unit has changed since the merge base, without Trust.CombineApprovals
	IgnoredOverlap     Ignored = "overlap"       // the branch has changed the same lines since the merge base
	IgnoredRestriction Ignored = "restriction"   // both sides have changed the unit, and one has changed auth or allow
	IgnoredBase        Ignored = "base"          // the content at the merge base was never approved
	IgnoredOldBase     Ignored = "old-base"      // the merge base is older than Unit.History
	IgnoredTooLarge    Ignored = "too-large"     // the files or the history exceed a limit
	IgnoredNotOnBranch Ignored = "not-on-branch" // a tag for the trust policy is on a pull request
)

// describe explains the reason, to follow a commit's id.
func (i Ignored) describe() string {
	switch i {
	case IgnoredUnsigned:
		return "unsigned, or signed by a forge, by a key that trust.yaml does not accept, or in an unsupported format"
	case IgnoredNoTarget:
		return "no Deploy-Target trailer for this branch"
	case IgnoredMoved:
		return "may have moved files here that are unapproved, or approved under a weaker rule"
	case IgnoredUnseen:
		return "its signature does not count, because the deployment also gets files that the commit does not change"
	case IgnoredFork:
		return "merges commits that may be based on unapproved content"
	case IgnoredMixed:
		return "is a merge, or changes other files too"
	case IgnoredOld:
		return "signed before the last reanchor"
	case IgnoredWithdrawn:
		return "its signer has withdrawn the approval"
	case IgnoredElsewhere:
		return "is a merge that was not made on this branch"
	default:
		return "and possibly earlier commits, whose signatures do not count"
	}
}

// ForTag explains why a tag does not count.
func (i Ignored) ForTag() string {
	switch i {
	case IgnoredUnsigned:
		return "it is not signed by a valid key of trust.yaml"
	case IgnoredMoved:
		return "its diff may hide moved files that are unapproved, or approved under a weaker rule"
	case IgnoredUnseen:
		return "its diff does not show every file that changes"
	case IgnoredOld:
		return "it was signed before the last reanchor"
	case IgnoredWithdrawn:
		return "its signer has withdrawn it"
	case IgnoredSigner:
		return "its signer may not approve these files"
	case IgnoredRepeated:
		return "its signer has already approved this change"
	case IgnoredDiffers:
		return "the branch does not have exactly the change that was tagged"
	case IgnoredReviewed:
		return "it approves another change than the branch has, so the change needs a new review"
	case IgnoredOutdated:
		return "the deployment has changed since the pull request's base, and trust.yaml does not set combine_approvals"
	case IgnoredOverlap:
		return "the branch has changed the same or adjacent lines since the pull request's base, even if only for a while"
	case IgnoredRestriction:
		return "the branch and the pull request have both changed the deployment, and one of them has changed " +
			"`auth` or `allow`, so the result needs a new approval"
	case IgnoredBase:
		return "the pull request is based on content that was never approved on the branch"
	case IgnoredOldBase:
		return "the pull request's base is too old, or from before combine_approvals was set"
	case IgnoredTooLarge:
		return "the files or the history since the pull request's base are too large to compare"
	case IgnoredNotOnBranch:
		return "a change of trust.yaml can be approved only after it is on the branch"
	default:
		return string(i)
	}
}
