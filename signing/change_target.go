package signing

// isMeantForBranch reports whether a commit itself meets require_target.
func (rv *rangeVerifier) isMeantForBranch(c *Commit) bool {
	return !rv.trust.RequireTarget || rv.targetsBranch(c)
}

// isMeantForOtherBranch reports whether require_target is set, and a commit names only other branches.
func (rv *rangeVerifier) isMeantForOtherBranch(c *Commit) bool {
	return !rv.isMeantForBranch(c) && len(c.Trailers("Deploy-Target")) > 0
}

// targetingMerger returns the person who signed the mainline commit for this branch, or "".
func (s *step) targetingMerger() string {
	rv := s.verifier
	merger, err := rv.signer(s.commit.ID)
	if err != nil || !rv.targetsBranch(s.commit) || rv.predatesReanchor(s.commit.Committer) ||
		rv.trust.Signers[rv.trust.owners[merger.Key]].Class != Person {
		return ""
	}
	return merger.Signer
}
