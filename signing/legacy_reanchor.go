package signing

import "fmt"

func (legacyProcedure) reanchor(rv *rangeVerifier, to *reanchorTarget, offers []*tagOffer) (problem string, err error) {
	next, problem, err := rv.reanchorTrust(to, offers)
	if err != nil || problem != "" {
		return problem, err
	}
	return "", rv.moveTo(to, next)
}

// reanchorTrust loads the trust policy of a reanchor's target commit. A policy that differs from
// the policy in force must have a higher version, and the reanchor's signers must meet its root
// threshold too. If the target is not acceptable, the result "problem" explains why.
func (rv *rangeVerifier) reanchorTrust(to *reanchorTarget, offers []*tagOffer) (next *Trust, problem string, err error) {
	if _, err = rv.history.commit(to.commit); err == nil { // unlike LoadTrust, this refuses an unknown header
		next, err = LoadTrust(rv.history.src, to.commit)
	}
	if err == nil {
		err = rv.opts.Rules.checkPolicy(next)
	}
	switch {
	case isSourceError(err):
		return nil, "", err
	case err != nil:
		return nil, "its trust policy is invalid: " + err.Error(), nil
	case next.Digest == rv.trust.Digest:
		return next, "", nil
	case next.Version <= rv.trust.Version:
		return nil, fmt.Sprintf("its trust policy differs from the accepted policy, and its version %d is not higher than %d", next.Version, rv.trust.Version), nil
	}
	names := make(map[string]bool)
	payloads := map[Hash][2][]byte{}
	if c, err := rv.history.commit(to.commit); err == nil {
		payloads[c.ID] = [2][]byte{c.Payload, c.Signature}
	}
	for _, o := range offers {
		payloads[o.id] = [2][]byte{o.tag.Payload, o.tag.Signature}
	}
	for _, a := range to.signers {
		signed := payloads[a.Commit]
		if who, err := next.signature(signed[0], signed[1], rv.opts.Now); err == nil && next.isRoot(who.Signer) {
			names[who.Signer] = true
		}
	}
	if len(names) < next.RootThreshold {
		return nil, fmt.Sprintf("the request has only %d of the %d root signatures that the trust.yaml of that commit requires", len(names), next.RootThreshold), nil
	}
	return next, "", nil
}

// moveTo performs a reanchor: it makes the target the accepted commit, and switches to the target's
// trust policy.
func (rv *rangeVerifier) moveTo(to *reanchorTarget, next *Trust) error {
	if err := rv.jump(to); err != nil {
		return err
	}
	rv.trust, rv.policies = next, append(rv.policies, to.commit)
	rv.signatures.reset()
	return blame(to.commit, rv.approveAnchor())
}

// approveAnchor evaluates the units at the target commit of a reanchor. The root signers who
// ordered the reanchor count as approvers of the whole tree, so the target can be deployed without
// a further commit.
func (rv *rangeVerifier) approveAnchor() error {
	c, err := rv.history.commit(rv.commit)
	if err != nil {
		return err
	}
	held := vouches{}
	s := &legacyStep{step: &step{verifier: rv, commit: c, surface: rv.surface, revisit: true}}
	s.vouches, s.anchorSigners = map[Hash]vouches{c.ID: held}, rv.reanchored.Signers
	for _, who := range s.anchorSigners {
		if err := s.vouchForAll(held, who); err != nil {
			return err
		}
	}
	return s.evaluateVouches()
}
