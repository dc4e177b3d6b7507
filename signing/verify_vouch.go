package signing

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// vouchTrailer lets a root signer vouch for an earlier commit: "Vouch-For: <full hash>". The root
// signer's signature then counts in place of that commit's own. Otherwise a commit without a valid
// signature would permanently block a branch that cannot be rewritten.

const vouchTrailer = "Vouch-For"

// admitTrailer, with the value "true", lets all earlier commits without a valid signature enter the
// history. Unlike vouchTrailer, it approves nothing. It needs a root signer and RulesChanges.
const admitTrailer = "Admit-Unsigned"

// voucher is a root signer who vouches for a commit, and the mainline commit that has the trailer.
type voucher struct {
	who Approval // zero for admitTrailer
	in  *Commit
}

// voucherOf searches for a root signer's Vouch-For trailer that names the given commit. It searches
// the step's mainline commit and the later mainline commits, and returns nil if it finds no such
// trailer. The trailers do not count while a trust change awaits approval.
func (s *step) voucherOf(id Hash) (*voucher, error) {
	rv := s.verifier
	if rv.vouched == nil {
		rv.vouched, rv.admitting = make(map[Hash][]*Commit), nil
		for _, ahead := range rv.ahead {
			c, err := rv.history.commit(ahead)
			if err != nil {
				if isSourceError(err) {
					return nil, err
				}
				break // verification cannot get past this commit
			}
			if !rv.hasOwnMessage(c) {
				continue
			}
			if slices.Contains(c.Trailers(admitTrailer), "true") {
				rv.admitting = append(rv.admitting, c)
			}
			for _, value := range c.Trailers(vouchTrailer) {
				if named, err := ParseHash(value); err == nil {
					rv.vouched[named] = append(rv.vouched[named], c)
				}
			}
		}
	}
	for _, c := range rv.vouched[id] {
		policyWaits := rv.trustHold != nil
		if policyWaits || c.ID == id {
			continue
		}
		if who, valid := rv.rootSignerAhead(c); valid {
			who.Commit = c.ID
			return &voucher{who, c}, nil
		}
	}
	return nil, nil
}

// admitter searches the step's mainline commit and the later mainline commits for a root signer's
// admitTrailer. It returns nil if there is none. voucherOf must have been called.
func (s *step) admitter() *voucher {
	rv := s.verifier
	for _, c := range rv.admitting {
		if _, valid := rv.rootSignerAhead(c); valid {
			return &voucher{in: c}
		}
	}
	return nil
}

// rootSignerAhead returns the signer of a commit. It reports whether that is a root signer, and the
// commit is the current or a later mainline commit.
func (rv *rangeVerifier) rootSignerAhead(c *Commit) (Approval, bool) {
	if !slices.Contains(rv.ahead, c.ID) {
		return Approval{}, false
	}
	who, err := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now)
	return who, err == nil && rv.trust.isRoot(who.Signer)
}

// awaitVoucher records that a commit with the given refusal is valid only if the voucher's commit is
// accepted too.
func (s *step) awaitVoucher(by *voucher, refusal *refusalError) {
	if by.in.ID == s.commit.ID {
		return
	}
	if s.awaitedVouchers == nil {
		s.awaitedVouchers, s.vouchedRefusal = make(map[Hash]bool), refusal
	}
	s.awaitedVouchers[by.in.ID] = true
}

// vouchHold tracks commits that were accepted provisionally, because later commits vouch for them.
// If verification ends before the vouching commits are accepted, the state is rolled back.
//
// The accepted commit must never lie between a commit and the commit that vouches for it. A node
// that verifies only up to that point would not see the Vouch-For trailer, and would refuse the
// earlier commit.
type vouchHold struct {
	refusal *refusalError // the refusal of the first commit that was vouched for
	chain   Hash
	awaited map[Hash]bool  // the vouching commits that are not accepted yet
	saved   *rangeVerifier // the state before the first provisional step
}

// holdForVouchers starts or extends rv.vouchHold if the step contains commits that only later
// commits vouch for.
func (rv *rangeVerifier) holdForVouchers(s *step) {
	if len(s.awaitedVouchers) == 0 {
		return
	}
	open := maps.Clone(s.awaitedVouchers)
	next := &vouchHold{refusal: s.vouchedRefusal, chain: s.commit.ID, awaited: open}
	if rv.vouchHold != nil {
		next = &vouchHold{refusal: rv.vouchHold.refusal, chain: rv.vouchHold.chain, awaited: open, saved: rv.vouchHold.saved}
		maps.Copy(open, rv.vouchHold.awaited)
	} else {
		next.saved = rv.save()
	}
	rv.vouchHold = next
}

// confirmVoucher removes an accepted commit from the vouching commits that rv.vouchHold awaits. It
// clears rv.vouchHold when no more commits are awaited.
func (rv *rangeVerifier) confirmVoucher(id Hash) {
	p := rv.vouchHold
	if p == nil || !p.awaited[id] {
		return
	}
	left := maps.Clone(p.awaited) // a saved state may share the original map
	delete(left, id)
	if rv.vouchHold = nil; len(left) > 0 {
		rv.vouchHold = &vouchHold{refusal: p.refusal, chain: p.chain, awaited: left, saved: p.saved}
	}
}

// rollBackVouched restores the state from before the provisionally accepted commits. It returns the
// original refusal of the first vouched-for commit, and the mainline commit that the refusal
// concerns.
func (rv *rangeVerifier) rollBackVouched(stopped error) (Hash, error) {
	p := rv.vouchHold
	detail := p.refusal.detail
	if r, refused := errors.AsType[*refusalError](stopped); refused {
		detail = fmt.Sprintf("%s; a later commit vouches for it, but verification stops at commit %s: %s", detail, r.commit.Short(), r.detail)
	}
	awaits := rv.awaits
	rv.restore(p.saved)
	rv.awaits = awaits
	return p.chain, &refusalError{commit: p.refusal.commit, reason: p.refusal.reason, detail: detail}
}

// save returns a snapshot of the verifier's state, which can be passed to rv.restore.
func (rv *rangeVerifier) save() *rangeVerifier {
	saved := *rv
	saved.units, saved.approved, saved.counted = maps.Clone(rv.units), maps.Clone(rv.approved), maps.Clone(rv.counted)
	saved.commits, saved.passed = slices.Clip(rv.commits), maps.Clone(rv.passed)
	saved.reapproved, saved.policies = maps.Clone(rv.reapproved), slices.Clip(rv.policies)
	return &saved
}

// restore returns to a snapshot. It keeps the cache of side branches, and discards the signature
// results.
func (rv *rangeVerifier) restore(saved *rangeVerifier) {
	rv.signatures.reset()
	signatures, sides := rv.signatures, rv.sides
	*rv = *saved
	rv.signatures, rv.sides = signatures, sides
	rv.history.environment = firstEnvironment(rv.environments)
}
