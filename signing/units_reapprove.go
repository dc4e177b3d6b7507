package signing

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A change of the trust policy can leave an approved unit outdated or suspect (see Trust.Judge).
// Signers clear that state with a reapproval: a tag or a trailer that approves the unit's unchanged
// content again. A reapproval replaces Unit.Signers and Unit.Grounds. The unit's revision and tree
// stay the same, so nothing is redeployed.

// approved returns the part of the unit that Trust.Judge reads.
func (u *unitState) approved() Unit {
	return Unit{Revision: u.revision, Tree: u.tree, At: u.at, Signers: u.signers, Grounds: u.grounds}
}

// current reports whether the unit's content on the branch is its approved content, with no pending
// or blocked change.
func (u *unitState) current() bool {
	return !u.tree.IsZero() && len(u.vouched) == 0 && u.blocked == nil
}

// anyCompromised reports whether one of the approvals, given at that time, used a compromised key.
func (t *Trust) anyCompromised(approvals []Approval, at time.Time) bool {
	return slices.ContainsFunc(approvals, func(a Approval) bool { return t.compromised(a.Key, at) != nil })
}

// reapprovalPaths lists the paths that need enough approvals for a reapproval to succeed, with
// their approvals so far. A path's earlier approvals still count, unless any of them used a
// compromised key.
func (t *Trust) reapprovalPaths(h *history, unit site, state unitState, standing Standing) ([]difference, error) {
	var paths []difference
	grounds := firstPaths(state.grounds)
	anywhere := slices.ContainsFunc(earlierKeys(state.grounds), func(g Ground) bool {
		// The key's lines can be in any file, unless the grounds of its paths are still there.
		return t.anyCompromised(g.Approvals, g.At) &&
			!slices.ContainsFunc(grounds, func(kept Ground) bool { return t.anyCompromised(state.approvalsOf(kept)) })
	})
	for _, g := range grounds {
		approvals, at := state.approvalsOf(g)
		if anywhere || t.anyCompromised(approvals, at) {
			approvals = nil
		} else if g.confirmed() {
			continue
		}
		for _, path := range g.Paths {
			paths = append(paths, difference{path: path, signers: slices.Concat(approvals, state.reapprovals)})
		}
	}
	if len(grounds) > 0 && (!standing.Suspect || countPaths(grounds) < maxGroundPaths) {
		return paths, nil
	}
	// The stored grounds may not cover every path of the unit. Add the other paths, whose approvers
	// are unknown.
	content := version{mode: ModeTree, id: state.tree}
	if unit.unit == ClusterUnit {
		content.mode = ModeFile
	}
	unit.running = false // there is no baseline
	_, err := h.eachDifference(unit, Hash{}, content, func(path string, _ version) error {
		if groundOf(grounds, path) == nil {
			paths = append(paths, difference{path: path, signers: slices.Clip(state.reapprovals)})
		}
		return nil
	})
	return paths, err
}

// reapproveUnits applies the step's reapprovals and stores the new unit states in the map
// "results". It returns the units that are now fully reapproved.
func (s *step) reapproveUnits(trust *Trust, results map[string]unitState) ([]string, error) {
	names, err := s.reapprovalCandidates()
	if err != nil {
		return nil, err
	}
	var reapproved []string
	for _, name := range names {
		state, found := results[name]
		if !found {
			if state, found = s.verifier.units[name]; !found {
				continue
			}
		}
		if s.trust != nil {
			state.reapprovals = nil // these approvals were given under the previous policy; tags are counted again
		}
		state, done, err := s.reapprove(name, trust, state)
		if err != nil {
			return nil, err
		}
		results[name] = state
		if done {
			reapproved = append(reapproved, name)
		}
	}
	return reapproved, nil
}

// reapprovalCandidates returns the units for which the step may bring a reapproval, sorted.
func (s *step) reapprovalCandidates() ([]string, error) {
	rv := s.verifier
	if s.revisit || s.trust != nil {
		return slices.Sorted(maps.Keys(rv.units)), nil
	}
	if err := rv.tags.load(rv.history); err != nil {
		return nil, err
	}
	var names []string
	for _, c := range s.trailers {
		names = append(names, c.unit)
	}
	for _, o := range s.mergeTags {
		names = append(names, o.scope)
	}
	for _, id := range s.members {
		for _, o := range rv.tags.objects[id] {
			names = append(names, o.scope)
		}
	}
	for i, scope := range names {
		folder, environment := SplitQualifiedName(scope)
		names[i] = UnitName(s.layout.pinned, folder, environment)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// reapprove applies the step's approval tags and trailers to a unit that is outdated or suspect. It
// reports whether the unit is now fully reapproved. An approval must name the unit explicitly. The
// scope "all" does not count, because its signer may not know that the unit is affected.
func (s *step) reapprove(name string, trust *Trust, state unitState) (unitState, bool, error) {
	rv := s.verifier
	if err := rv.tags.load(rv.history); err != nil || !state.current() {
		return state, false, err
	}
	at, err := s.reapprovalSite(name, state)
	if err != nil {
		return state, false, err
	}
	trust = trust.In(at.environment)
	tags, err := rv.tags.forUnit(rv.history, at)
	if err != nil {
		return state, false, err
	}
	offers := slices.DeleteFunc(slices.Concat(tags, s.mergeTags), func(o *tagOffer) bool { return !at.isNamedBy(o.scope) })
	trailers := slices.DeleteFunc(slices.Clone(s.trailers), func(c trailerApproval) bool { return !at.isNamedBy(c.unit) })
	if len(offers)+len(trailers) == 0 {
		return state, false, nil
	}
	standing := trust.Judge(name, state.approved())
	if standing == (Standing{}) {
		return state, false, nil
	}
	paths, err := trust.reapprovalPaths(rv.history, at, state, standing)
	if err != nil {
		return state, false, err
	}
	add := func(who Approval, named Hash) (bool, error) {
		if !trust.stillValid(who) || !trust.addsApprover(who, trust.unsatisfied(paths)) {
			return false, nil
		}
		if counts, err := s.namesCurrentContent(named, at, state, standing); err != nil || !counts {
			return false, err
		}
		who.Tree = state.tree
		state.reapprovals = append(slices.Clip(state.reapprovals), who)
		for i := range paths {
			paths[i].signers = append(paths[i].signers, who)
		}
		return true, nil
	}
	for _, c := range trailers {
		if _, err := add(c.who, c.named); err != nil {
			return state, false, err
		}
	}
	for _, o := range offers {
		who, valid := o.signer(rv, trust)
		partial := rv.rules.reapprovalNeedsWholeUnit && approvesOneChange(o, state)
		if !valid || partial {
			continue
		}
		added, err := add(who, o.tag.Object)
		if err != nil {
			return state, false, err
		}
		if added {
			s.countTag(o)
		}
	}
	if len(state.reapprovals) == 0 || len(trust.unsatisfied(paths)) > 0 {
		return state, false, nil
	}
	renewed := unitState{revision: state.revision, tree: state.tree, folder: state.folder, environment: state.environment, at: rv.opts.Now.UTC()}
	renewed.promotion, renewed.changed, renewed.clean = state.promotion, state.changed, state.clean
	renewed.history = state.history
	for _, d := range paths {
		good := trust.countingApprovals(d.path, d.signers)
		renewed.signers = append(renewed.signers, good...)
		renewed.addGround(d.path, signerNames(good))
	}
	renewed.signers = distinct(renewed.signers)
	renewed.keepGrounds(state, paths)
	return renewed, true, nil
}

// approvesOneChange reports whether a tag is about one change of a unit, and not about all of its
// content: the tag names a base or other reviewed content, has the name that status prints for a change, or has approved the
// unit's revision.
func approvesOneChange(o *tagOffer, state unitState) bool {
	_, number, _ := strings.Cut(o.tag.Name, "/"+o.tag.Object.Short()+"-")
	_, notPrinted := strconv.Atoi(number)
	hasPrintedName := notPrinted == nil
	hasBase := len(messageValues(o.tag, BaseTrailer)) > 0
	from, to, reviewed := reviewedChange(o)
	reviewedPart := reviewed && (from != Content{}.String() || to != Content{state.tree, state.environment}.String())
	alreadyUsed := slices.ContainsFunc(state.signers, func(a Approval) bool { return a.Commit == o.id })
	return hasPrintedName || hasBase || reviewedPart || alreadyUsed
}

// reapprovalSite returns the site of a unit, given its state after the step.
func (s *step) reapprovalSite(name string, state unitState) (site, error) {
	l := s.layout
	l.units = map[string]unitState{name: state}
	if len(l.pinned) == 0 {
		return l.site(name), nil
	}
	at, _, err := l.locate(s.surface, name)
	return at, err
}

// unsatisfied returns the paths that have too few approvals.
func (t *Trust) unsatisfied(paths []difference) []difference {
	return slices.DeleteFunc(slices.Clone(paths), func(d difference) bool {
		return t.satisfied(d.path, d.signers)
	})
}

// namesCurrentContent reports whether a reapproval that points to the given commit counts. The
// commit must:
//   - be on the branch, and not older than the unit's revision;
//   - hold the unit's current content;
//   - be the newest commit or hold the trust.yaml in force, if the unit is suspect. That proves that
//     the approval was signed after the key was revoked.
func (s *step) namesCurrentContent(named Hash, unit site, state unitState, standing Standing) (bool, error) {
	h := s.verifier.history
	found := !s.verifier.rules.reapprovalNeedsFirstParent && slices.Contains(s.members, named)
	for id, n := s.commit.ID, 0; !found && n < approvalReach; n++ {
		if found = id == named; found || id == state.revision {
			break
		}
		node, err := h.node(id)
		if isSourceError(err) {
			return false, err
		}
		if err != nil || len(node.parents) == 0 {
			break
		}
		id = node.parents[0]
	}
	if !found {
		return false, nil
	}
	here, err := unit.read(h, s.surface)
	if err != nil {
		return false, err
	}
	there, err := h.unitAt(named, unit)
	if err != nil && (isSourceError(err) || !isBadObject(err)) {
		return false, err
	}
	if err != nil || there != here {
		return false, nil
	}
	at, err := h.surface(named)
	needsPolicyInForce := standing.Suspect && named != s.commit.ID
	if err != nil || !needsPolicyInForce {
		return err == nil, err
	}
	inForce := s.surface
	if s.policy != nil {
		inForce, err = h.surface(s.policy.InForce)
	}
	return at[surfaceTrust] == inForce[surfaceTrust], err
}
