package signing

import (
	"fmt"
	"maps"
	"slices"
)

// A commit without a good signature stops the branch, and where nobody may rewrite that, it
// stays there. So a root signer may vouch for it in a commit on top, by the trailer
// "Vouch-For: <full hash>": his signature covers the commit that he names, and counts in the
// place of its own.

const vouchTrailer = "Vouch-For"

// voucher is a root signer's word for a commit, and the commit of the line that has it.
type voucher struct {
	who Approval
	in  *Commit
}

// signer returns who signed a commit of the step or, where that does not count, who vouches
// for it.
func (s *step) signer(id Hash) (Approval, *voucher, error) {
	who, err := s.judge.signer(id)
	if _, refused := asRefusal(err); !refused {
		return who, nil, err
	}
	by, failed := s.voucherOf(id)
	switch {
	case failed != nil:
		return Approval{}, nil, failed
	case by == nil:
		return Approval{}, nil, err
	}
	return by.who, by, nil
}

// voucherOf looks for one in the line's commit that brings the commit in, and in those on
// top. While a trust change waits for root it counts for nothing: that comes first.
func (s *step) voucherOf(id Hash) (*voucher, error) {
	j := s.judge
	if j.vouched == nil {
		j.vouched = make(map[Hash][]*Commit)
		for _, ahead := range j.ahead {
			c, err := j.history.commit(ahead)
			if err != nil {
				if isSourceError(err) {
					return nil, err
				}
				break // the line is judged up to here at most
			}
			for _, value := range c.Trailers(vouchTrailer) {
				if named, err := ParseHash(value); err == nil {
					j.vouched[named] = append(j.vouched[named], c)
				}
			}
		}
	}
	for _, c := range j.vouched[id] {
		if j.hold != nil || c.ID == id || !slices.Contains(j.ahead, c.ID) {
			continue
		}
		if who, err := j.trust.signature(c.Payload, c.Signature, j.opts.Now); err == nil && j.trust.isRoot(who.Signer) {
			who.Commit = c.ID
			return &voucher{who, c}, nil
		}
	}
	return nil, nil
}

// rely notes that a member of the step rests on a voucher's word. Nobody vouches for a change
// of the policy.
func (s *step) rely(c *Commit, by *voucher, changes []change) error {
	doubt := s.doubtOf(c.ID)
	if slices.ContainsFunc(changes, func(change change) bool { return change.area == areaTrust }) {
		return doubt
	}
	if by.in.ID != s.commit.ID {
		if s.promised == nil {
			s.promised, s.doubt = make(map[Hash]bool), doubt
		}
		s.promised[by.in.ID] = true
	}
	return nil
}

// doubtOf says why a commit needs somebody to vouch for it.
func (s *step) doubtOf(id Hash) *refusalError {
	_, err := s.judge.signer(id)
	if err == nil {
		err = refuse(ReasonMerge, "a forge signed it, and it is no clean merge")
	}
	r, _ := asRefusal(blame(id, err))
	return r
}

// promise is what was taken in on the word of commits that are still to come. A position
// never lies between the two: whoever judges the line up to there must find the same.
type promise struct {
	refusal *refusalError // of the first commit that was vouched for
	chain   Hash
	open    map[Hash]bool // those commits
	saved   *judge        // the position before it
}

// openPromise remembers the position before a step that rests on a word to come.
func (j *judge) openPromise(s *step) {
	if len(s.promised) == 0 {
		return
	}
	open := maps.Clone(s.promised)
	next := &promise{refusal: s.doubt, chain: s.commit.ID, open: open}
	if j.promise != nil {
		next = &promise{refusal: j.promise.refusal, chain: j.promise.chain, open: open, saved: j.promise.saved}
		maps.Copy(open, j.promise.open)
	} else {
		next.saved = j.save()
	}
	j.promise = next
}

// keepPromise notes that a commit was accepted.
func (j *judge) keepPromise(id Hash) {
	p := j.promise
	if p == nil || !p.open[id] {
		return
	}
	left := maps.Clone(p.open) // a position that was saved meanwhile has the other one
	delete(left, id)
	if j.promise = nil; len(left) > 0 {
		j.promise = &promise{refusal: p.refusal, chain: p.chain, open: left, saved: p.saved}
	}
}

// breakPromise goes back to before what rests on a word that is not accepted.
func (j *judge) breakPromise(stopped error) (Hash, error) {
	p := j.promise
	detail := p.refusal.detail
	if r, refused := asRefusal(stopped); refused {
		detail = fmt.Sprintf("%s; who vouches for it does so behind %s, which is refused: %s", detail, r.commit.Short(), r.detail)
	}
	awaits := j.awaits
	j.restore(p.saved)
	j.awaits = awaits
	return p.chain, &refusalError{commit: p.refusal.commit, reason: p.refusal.reason, detail: detail}
}

// save returns a copy of the judgement to go back to.
func (j *judge) save() *judge {
	saved := *j
	saved.units, saved.approved, saved.counted = maps.Clone(j.units), maps.Clone(j.approved), maps.Clone(j.counted)
	saved.commits, saved.passed = slices.Clip(j.commits), maps.Clone(j.passed)
	saved.reapproved = maps.Clone(j.reapproved)
	return &saved
}

// restore goes back to it. What was found out of the history stays known.
func (j *judge) restore(saved *judge) {
	j.signatures.forget()
	signatures, sides := j.signatures, j.sides
	*j = *saved
	j.signatures, j.sides = signatures, sides
}
