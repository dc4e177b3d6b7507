package signing

import "regexp"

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

// wasMergedElsewhere reports whether a merge has git's default subject for a merge into another
// branch, as after "git merge main" on a pull request. The order of the parents cannot show that,
// because whoever pushes decides which of them the cluster accepts first.
func (rv *rangeVerifier) wasMergedElsewhere(merge *Commit) bool {
	found := mergeDestination.FindStringSubmatch(merge.Subject())
	return found != nil && found[1] != rv.opts.Branch && found[1] != "HEAD" && !rv.targetsBranch(merge)
}

var mergeDestination = regexp.MustCompile(`^Merge (?:remote-tracking branch|branch|branches|commit|tag) '.* into (\S+)$`)
