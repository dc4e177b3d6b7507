package signing

import (
	"fmt"
	"slices"
	"strings"
)

// commitChange is a change and the commit that made it.
type commitChange struct {
	commit Hash
	change change
}

// recordTarget adds the changes of commit c to s.untargeted, unless a Deploy-Target trailer for
// this branch covers them. The parameter "by" is the commit to read the trailer from: c itself, or
// the commit that vouches for c. It is nil if a forge signed c, because a forge signs any message
// that is entered in its web interface.
func (s *legacyStep) recordTarget(c, by *Commit, changes []change) {
	rv := s.verifier
	if !rv.trust.RequireTarget {
		return
	}
	if by != nil && rv.targetsBranch(by) {
		s.targeted = s.targeted || c.ID == s.commit.ID
		return
	}
	for _, change := range changes {
		s.untargeted = append(s.untargeted, commitChange{commit: c.ID, change: change})
	}
}

// checkTarget enforces require_target: it refuses changes that were not signed for this branch. A
// git signature does not cover a branch name, so an attacker could otherwise fast-forward the
// branch to commits that were signed for another purpose.
//
// A Deploy-Target trailer on the mainline commit covers that commit and everything that it merges.
// The same trailer on a side branch commit covers only that commit's changes. An approval tag
// covers its unit.
func (s *legacyStep) checkTarget() error {
	if s.targeted {
		return nil
	}
	for _, n := range s.untargeted {
		tagged, err := s.isTargeted(n)
		if err != nil {
			return err
		}
		if !tagged {
			return &refusalError{commit: n.commit, reason: ReasonNoTarget, detail: fmt.Sprintf(
				"the commit changes %s, but has neither a signed `Deploy-Target: %s` trailer nor an approval tag (require_target in trust.yaml)", showPath(n.change.path), s.verifier.opts.Branch)}
		}
	}
	return nil
}

// isTargeted reports whether an approval tag lets the change enter the history.
func (s *legacyStep) isTargeted(n commitChange) (bool, error) {
	switch rv := s.verifier; {
	case n.change.area == areaTrust:
		return s.targetedByTag(n, site{unit: TrustUnit})
	case len(rv.trust.Environments) > 0:
		return s.targetedInEnvironments(n)
	}
	return s.targetedByTag(n, site{unit: n.change.unit})
}

// targetedByTag reports whether an approval tag for the site covers the change. The tag's signer
// must be allowed to approve the change. The tag must point to the commit that made the change, or
// to a descendant of that commit within the step.
func (s *legacyStep) targetedByTag(n commitChange, at site) (bool, error) {
	rv, c := s.verifier, n.change
	offers, err := s.targetOffers(at)
	if err != nil {
		return false, err
	}
	for _, o := range offers {
		if !s.ancestorsInStep(o.tag.Object)[n.commit] {
			continue
		}
		who, valid := o.signer(rv, rv.trust)
		if !valid {
			continue
		}
		approvesPolicy := c.area == areaTrust && rv.trust.isRoot(who.Signer)
		approvesFile := c.area != areaTrust && rv.trust.In(at.environment).mayApprove(c.path, who.Signer)
		if approvesPolicy || approvesFile {
			s.countTag(o)
			return true, nil
		}
	}
	return false, nil
}

// targetOffers returns the unit's approval tags that point to a member of the step, sorted by id.
func (s *legacyStep) targetOffers(at site) ([]*tagOffer, error) {
	key := strings.Join(at.scopes(), " ")
	if found, known := s.targets[key]; known {
		return found, nil
	}
	offers, err := s.verifier.tags.forUnit(s.verifier.history, at)
	if err != nil {
		return nil, err
	}
	var found []*tagOffer
	for _, o := range slices.Concat(offers, s.mergeTags) {
		if at.inScope(o.scope) && slices.Contains(s.members, o.tag.Object) {
			found = append(found, o)
		}
	}
	if s.targets == nil {
		s.targets = make(map[string][]*tagOffer)
	}
	s.targets[key] = sortOffers(found)
	return found, nil
}

// ancestorsInStep returns the given member and its ancestors within the step.
func (s *legacyStep) ancestorsInStep(id Hash) map[Hash]bool {
	if found, known := s.ancestors[id]; known {
		return found
	}
	inside := make(map[Hash]bool, len(s.members))
	for _, member := range s.members {
		inside[member] = true
	}
	found := make(map[Hash]bool)
	for stack := []Hash{id}; len(stack) > 0; {
		at := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if inside[at] && !found[at] {
			found[at] = true
			stack = append(stack, s.verifier.history.nodes[at].parents...)
		}
	}
	if s.ancestors == nil {
		s.ancestors = make(map[Hash]map[Hash]bool)
	}
	s.ancestors[id] = found
	return found
}
