package signing

// Rules is a version of the approval rules. A history must always be verified under the version
// that it was first accepted under.
type Rules int

// The versions of the approval rules. The values are stored: never renumber them.
const (
	// RulesWholeFile treats cluster.yaml as one path, and approves only changed content.
	RulesWholeFile Rules = iota
	// RulesSections adds the guarded sections of cluster.yaml, and reapproval of unchanged content.
	RulesSections
	// RulesFleetSize raises the size limit for all deployments together. A revision that exceeds the
	// limit stops only its own deployment, where earlier rules refuse the whole commit. A claim
	// for a merge also no longer needs the whole history as evidence; see ancestry.
	RulesFleetSize
	// RulesChanges approves changes, where earlier rules approve the resulting files; see Change. A
	// problem of one unit, or of the trust policy, no longer stops the other units.
	RulesChanges
	// RulesRelease5 exempts from a rollback floor the content that each deployment had at the floor's
	// commit. A revision also no longer ends a requested rollback unless it changes what would run.
	// It adds Trust.CombineApprovals and Change.RevertedBy, and a signer no longer waits for their own moved files.
	RulesRelease5
	// RulesRelease6 keeps tags with a future date from displacing other tags. A revision that it accepts waits if a service
	// would leave its data, or would become a second writer of a host path. It adds Trust.NamesInEnvironment and previews.
	RulesRelease6
	// RulesRelease7 adds Signer.Images, and tags that list approvals. The withdrawn digest under another tag no longer
	// ends a requested rollback.
	RulesRelease7
	// RulesRelease8 adds Trust.DowngradeApprovals, and the fields host and scheme of x-jaco-healthcheck.
	// A commit with an unknown header counts as unsigned, where earlier rules refuse it as malformed.
	// The spec hashes of a revision that it accepts ignore the readers of secrets.
	RulesRelease8
	// RulesRelease9 backs up production's data by default, also before an update. It refuses a revision
	// that adds a desired.Risk. It adds Withdrawal, and combines no change of auth or allow with another change.
	// It adds Trust.EmergencyApprovals.
	RulesRelease9

	// RulesNewest is the version that applies to a new claim.
	RulesNewest = RulesRelease9
)

// ruleSet is the behavior that a version of the rules selects. Only this file compares versions. To
// change a verdict, add a field, and set it for the newest version in Rules.ruleSet.
type ruleSet struct {
	procedure procedure

	// guardsSections gives the guarded sections of cluster.yaml their own approvals, and allows reapprovals.
	guardsSections bool
	// stopAtAncestors and exactMerges select how the commit graph is walked; see history.
	stopAtAncestors bool
	exactMerges     bool

	// approvesChanges is set if the procedure approves changes, and not the resulting files. Reviews
	// describe the procedure accordingly.
	approvesChanges bool
	// tracksPulls sets Position.Pulled.
	tracksPulls bool
	// anchorAffectsAllUnits evaluates every unit after an anchor, even if no commit has changed it.
	anchorAffectsAllUnits bool
	// trailersNeedTarget applies require_target to the trailers of a commit.
	trailersNeedTarget bool
	// trailersNeedOwnMessage ignores trailers that the signer may have copied; see hasOwnMessage.
	trailersNeedOwnMessage bool
	// reapprovalNeedsWholeUnit ignores a reapproval by a tag that is about a single change.
	reapprovalNeedsWholeUnit bool
	// reapprovalNeedsFirstParent ignores a reapproval that names a commit of a side branch.
	reapprovalNeedsFirstParent bool
	// promotionNeedsSigner checks receipts only after each changed file has an approval.
	promotionNeedsSigner bool

	// marksReverted sets Change.RevertedBy.
	marksReverted bool
	// exemptsOwnLines counts a signature whose diff hides only its signer's own lines; see change_own.go.
	exemptsOwnLines bool
	// findsHiddenClusterEdits enables step.hiddenShareOf.
	findsHiddenClusterEdits bool

	// separatesFutureTags gives tags with a future date their own limit; see tagMatcher.statements.
	separatesFutureTags bool

	// readsLists counts the entries of a tag with the scope ListScope.
	readsLists bool

	// acceptsUnknownHeaders treats a commit with an unknown header as unsigned, and not as malformed.
	acceptsUnknownHeaders bool

	// readsWithdrawals applies the tags with the scope WithdrawalScope.
	readsWithdrawals bool
	// guardsRoutes combines no change of a route's restrictions with another change; see combine_routes.go.
	guardsRoutes bool
}

// ruleSet returns the behavior of a version. Each version includes the earlier versions.
func (r Rules) ruleSet() ruleSet {
	set := ruleSet{procedure: legacyProcedure{}}
	if r >= RulesSections {
		set.guardsSections = true
	}
	if r >= RulesFleetSize {
		set.stopAtAncestors = true
	}
	if r >= RulesChanges {
		set.procedure = changeProcedure{}
		set.exactMerges = true
		set.approvesChanges = true
		set.tracksPulls = true
		set.anchorAffectsAllUnits = true
		set.trailersNeedTarget = true
		set.trailersNeedOwnMessage = true
		set.reapprovalNeedsWholeUnit = true
		set.reapprovalNeedsFirstParent = true
		set.promotionNeedsSigner = true
	}
	if r >= RulesRelease5 {
		set.marksReverted = true
		set.exemptsOwnLines = true
		set.findsHiddenClusterEdits = true
	}
	if r >= RulesRelease6 {
		set.separatesFutureTags = true
	}
	if r >= RulesRelease7 {
		set.readsLists = true
	}
	if r >= RulesRelease8 {
		set.acceptsUnknownHeaders = true
	}
	if r >= RulesRelease9 {
		set.readsWithdrawals = true
		set.guardsRoutes = true
	}
	return set
}

// ReadsWithdrawals reports whether a Withdrawal has an effect under these rules.
func (r Rules) ReadsWithdrawals() bool { return r.ruleSet().readsWithdrawals }

// procedure is the part of the walk that has two implementations: changeProcedure and legacyProcedure.
type procedure interface {
	// prepare converts the stored state of earlier rules, before the walk starts.
	prepare(rv *rangeVerifier) error
	// advance verifies the next mainline commit and makes it the accepted commit. If the commit is bad,
	// the accepted commit is unchanged.
	advance(rv *rangeVerifier, id Hash) error
	// revisit evaluates a step at the accepted commit, to apply new tags.
	revisit(s *step) error
	// reanchor performs a reanchor that has met the root threshold. If the target is not acceptable,
	// the result "problem" explains why, and the state is unchanged.
	reanchor(rv *rangeVerifier, to *reanchorTarget, offers []*tagOffer) (problem string, err error)
}

// checkPolicy returns an error if the policy has a field that releases with older rules refuse.
// A history that was verified under those rules must keep that verdict.
func (r Rules) checkPolicy(t *Trust) error {
	switch {
	case t.EmergencyApprovals > 0 && r < RulesRelease9:
		return errNewField("emergency_approvals")
	case t.DowngradeApprovals > 0 && r < RulesRelease8:
		return errNewField("downgrade_approvals")
	case t.release7Field != "" && r < RulesRelease7:
		return errNewField(t.release7Field)
	case t.release6Field != "" && r < RulesRelease6:
		return errNewField(t.release6Field)
	case t.release5Field != "" && r < RulesRelease5:
		return errNewField(t.release5Field)
	case t.newField != "" && r < RulesChanges:
		return errNewField(t.newField)
	}
	return nil
}

// PredatesApprovalSettings reports whether a policy uses no field that is newer than release 0.4.
func (t *Trust) PredatesApprovalSettings() bool { return RulesChanges.checkPolicy(t) == nil }

func errNewField(name string) error {
	return refuse(ReasonTrust, "trust.yaml: the field %s needs a newer version of JACO on every node: finish the upgrade first", name)
}
