package signing

import "strings"

// changeTrust validates a change of trust.yaml or keys/. The commit must change nothing else, be
// signed by a root signer, and increment the version by one. The root threshold is checked later,
// by trustHold.
func (s *legacyStep) changeTrust(who Approval) error {
	rv := s.verifier
	if rv.trustHold != nil {
		return refuse(ReasonTrust, "the previous change to the trust policy is not approved yet")
	}
	if len(s.commit.Parents) != 1 {
		return refuse(ReasonTrust, "the merge commit itself changes trust.yaml or keys/: change them in a separate, regular commit")
	}
	parent, err := rv.history.commit(rv.commit)
	if err != nil {
		return err
	}
	before, err := rv.history.tree(parent.Tree)
	if err != nil {
		return err
	}
	after, err := rv.history.tree(s.commit.Tree)
	if err != nil {
		return err
	}
	if name := otherChange(before, after); name != "" {
		return refuse(ReasonTrust, "the commit changes both the trust policy and %q: change trust.yaml and keys/ in a separate commit", name)
	}
	if !rv.trust.isRoot(who.Signer) {
		return refuse(ReasonTrust, "%s is not a root signer: only %s may change trust.yaml and keys/",
			who.Signer, strings.Join(rv.trust.Root, ", "))
	}
	next, err := rv.nextTrust(s.commit)
	if err != nil {
		return err
	}
	if next.Version != rv.trust.Version+1 {
		return refuse(ReasonTrust, "trust.yaml: version is %d, expected %d: every change must increase the version by one", next.Version, rv.trust.Version+1)
	}
	if able := next.usableRoot(rv.opts.Now); len(able) < next.RootThreshold {
		return refuse(ReasonTrust, "the new trust.yaml would lock out the root signers: it needs %d root signatures, "+
			"but only %d root signers can sign; the others are expired, revoked or not valid yet", next.RootThreshold, len(able))
	}
	s.trust = next
	return nil
}

// nextTrust loads the policy of a commit that changes it.
func (rv *rangeVerifier) nextTrust(c *Commit) (*Trust, error) {
	next, err := loadTrust(rv.history.src, c.Tree)
	if err == nil {
		return next, rv.opts.Rules.checkPolicy(next)
	}
	if isSourceError(err) || isBadObject(err) {
		return nil, err
	}
	return nil, refuse(ReasonTrust, "%v", err)
}
