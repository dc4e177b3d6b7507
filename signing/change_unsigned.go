package signing

// Under "unsigned_commits: wait", commits without a valid signature are verified provisionally. They
// are accepted once a signed commit follows them, or an approval tag covers them.

// isAdmitted reports whether the step's mainline commit may be the accepted commit. An unsigned
// commit needs a signer's approval tag, so that people without a key cannot fill the cluster's log.
func (s *step) isAdmitted() (bool, error) {
	rv := s.verifier
	if s.mainline().who.Signer != "" || len(s.awaitedVouchers) > 0 {
		return true, nil
	}
	if err := rv.tags.load(rv.history); err != nil {
		return false, err
	}
	for _, o := range rv.tags.objects[s.commit.ID] {
		if rv.rules.readsWithdrawals && o.scope == WithdrawalScope {
			continue
		}
		if _, valid := o.signer(rv, rv.trust); valid {
			s.countTag(o)
			return true, nil
		}
	}
	return false, nil
}
