package signing

import "slices"

// proposes reports whether the signer is a forge that may propose changes.
func (t *Trust) proposes(signer string) bool {
	s := t.signer(signer)
	return s != nil && s.Proposes
}

// Proposers returns the forges that may propose changes, sorted.
func (t *Trust) Proposers() []string {
	var names []string
	for i := range t.Signers {
		if t.Signers[i].Proposes {
			names = append(names, t.Signers[i].Name)
		}
	}
	return names
}

// OnlyProposals reports whether a forge that may propose changes signed all newly accepted commits.
// Such commits do not show that the branch is current, because the forge can create them at any time.
func (v *Verdict) OnlyProposals() bool {
	return v.Reanchored == nil && !slices.ContainsFunc(v.Commits, func(c SignedCommit) bool { return !c.Proposal })
}

// checkForge validates a commit that a forge (a git hosting service) signed. The commit must be a
// clean merge: it has two parents, one merge base and no changes of its own, unless
// Trust.CombineApprovals is set. For any other commit, the error is a refusal.
func (rv *rangeVerifier) checkForge(c *Commit, who Approval) error {
	switch len(c.Parents) {
	case 2:
	case 0, 1:
		return refuse(ReasonMerge, "%s is a forge and may only sign clean merges, but this commit is not a merge. Squashing, rebasing or editing "+
			"in the forge's web interface creates commits that no person signed. Use a merge commit, or merge and sign locally", who.Signer)
	default:
		return refuse(ReasonMerge, "%s is a forge and may only merge one branch at a time, but this merge has %d parents", who.Signer, len(c.Parents))
	}
	bases, err := rv.history.mergeBases(c.Parents[:1], c.Parents[1])
	if err != nil {
		return err
	}
	if len(bases) != 1 {
		return refuse(ReasonMerge, "%s is a forge and may only sign merges with one merge base, but this merge has %d: merge and sign locally",
			who.Signer, len(bases))
	}
	if rv.trust.CombineApprovals { // a change that does more than combine approved lines waits for approval
		return nil
	}
	own, err := rv.history.ownChanges(c)
	if err != nil {
		return err
	}
	if len(own) > 0 {
		return refuse(ReasonMerge, "%s is a forge and may only sign clean merges, but this merge makes its own change to %s, "+
			"for example by combining edits from both branches: "+
			"merge and sign locally", who.Signer, showPath(own[0].path))
	}
	return nil
}
