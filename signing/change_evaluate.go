package signing

import (
	"cmp"
	"maps"
	"slices"
)

// changeList returns the unit's waiting changes.
func (u unitState) changeList() *changeList {
	return &changeList{approved: unitContent{u.tree, u.environment}, changes: u.changes}
}

// lastChanged returns Unit.Changed with its default. It is zero for an unknown unit.
func (u unitState) lastChanged() Hash { return cmp.Or(u.changed, u.revision) }

// cleanSince returns Unit.CleanSince with its default. It is zero for an unknown unit.
func (u unitState) cleanSince() Hash { return cmp.Or(u.clean, u.revision) }

// evaluateUnit returns the state of a unit at the mainline commit, and whether that commit becomes
// its approved revision.
func (s *step) evaluateUnit(name string, trust *Trust) (unitState, bool, error) {
	rv, state := s.verifier, s.verifier.units[name]
	at, here, err := s.layout.locate(s.surface, name)
	if err != nil {
		return state, false, err
	}
	scoped := trust.In(at.environment)
	cause, err := s.findFault(at, state, here)
	if err != nil {
		return state, false, err
	}
	unit := s.reader(name)
	if err := s.trackChanges(unit, &state, contentOf(at, here), scoped); err != nil {
		return state, false, err
	}
	if at.isInvalid() {
		return unitState{blocked: s.block(at, state, here, cause), changes: state.changes}, false, nil
	}
	since := state.since
	if since.IsZero() || state.waits != here.id || state.changed == s.commit.ID {
		since = s.commit.ID
	}
	differing, fault, err := rv.history.differences(at, rv.opts.Sections, state, here)
	if err != nil {
		return state, false, err
	}
	state.blocked = s.block(at, state, here, cmp.Or(fault, cause))
	if len(differing) == 0 { // no difference, except perhaps empty folders
		state.changes, state.vouched, state.since, state.waits, state.promoting = nil, nil, Hash{}, Hash{}, nil
		return state, false, nil
	}
	s.inheritKeys(at, &state)
	tags := s.unitMatcher(at, state, since, differingPaths(differing), trust)
	if err := tags.apply(); err != nil {
		return state, false, err
	}
	list := tags.list
	state.changes = list.changes
	used := list.assignSigners(differing, scoped)
	if forge := list.commonForge(); forge.Signer != "" {
		if err := s.addImageTagApprovals(at, scoped, state, differing, func(string) Approval { return forge }); err != nil {
			return state, false, err
		}
	}
	next, approved, err := s.conclude(at, scoped, state, here, since, differing)
	if approved {
		next.signers = distinct(slices.Concat(next.signers, used))
		next.markUnconfirmed(scoped, state)
		next.keepEarlierKeys(state)
		next.clean, next.history = state.clean, state.history
		next.review = list.review()
		if state.changed != next.revision {
			next.changed = state.changed
		}
	}
	return next, approved, err
}

func differingPaths(differing []difference) []string {
	paths := make([]string, len(differing))
	for i, d := range differing {
		paths[i] = d.path
	}
	return paths
}

// unitMatcher returns the tagMatcher for a unit's waiting changes. The parameter "differing" lists the paths that differ
// from the approved content.
func (s *step) unitMatcher(at site, state unitState, since Hash, differing []string, trust *Trust) *tagMatcher {
	unit, scoped, list := s.reader(at.unit), trust.In(at.environment), state.changeList()
	parts := list.parts()
	m := &tagMatcher{step: s, list: list, scope: at, since: since, contentAt: unit.contentAt, heads: &unit}
	m.signer = func(o *tagOffer) (Approval, bool) { return o.signer(s.verifier, trust) }
	m.eligible = func(who Approval) bool {
		may := func(path string) bool { return rightsTo(scoped, path).counts(who.Signer) }
		return slices.ContainsFunc(differing, may) || slices.ContainsFunc(parts, func(p ChangePart) bool { return slices.ContainsFunc(p.Paths, may) })
	}
	// Combining examines every recent tag. Skip that for a direct push that needs none, such as a bot's.
	needsNoTag := !s.revisit && len(s.commit.Parents) == 1 && allApproved(parts, scoped)
	if trust.CombineApprovals && !needsNoTag {
		m.history = state.history
		m.commitSigner = func(c *Commit) Approval { return s.verifier.approvingSigner(c, trust) }
	}
	return m
}

// trackChanges adds the step's change of a unit to state.changes. The parameter "now" is the unit's
// content after the step.
func (s *step) trackChanges(unit unitReader, state *unitState, now unitContent, trust *Trust) error {
	rv, list := s.verifier, state.changeList()
	before, err := unit.contentAt(rv.commit)
	if err != nil {
		return err
	}
	changedUnverified := before != list.newest()
	if changedUnverified {
		if err := s.addUnverifiedChange(unit, list, before); err != nil {
			return err
		}
		state.changed = rv.commit
	}
	if changedUnverified || rv.anchor { // the anchor's history was not verified
		state.clean = rv.commit
		state.history = nil
	}
	parts, err := s.partsOf(unit, *state, before, now)
	if err != nil {
		return err
	}
	changes := now != before
	mergesUnapproved := len(s.commit.Parents) > 1 && !allApproved(parts, trust)
	replacesWaiting := changes && len(list.changes) > 0
	isNew := changes && state.cleanSince().IsZero()
	if mergesUnapproved || replacesWaiting || isNew {
		state.clean = s.commit.ID
	}
	if changes {
		c := Change{Commit: s.commit.ID, Parent: rv.commit, After: state.lastChanged(), Tree: now.tree, Environment: now.environment, Parts: parts}
		if !trust.CombineApprovals {
			state.history = nil
		} else if state.history, err = state.history.with(c, list, unit, trust); err != nil {
			return err
		}
		cancels := list.index(now) >= 0
		list.add(c)
		if !cancels && rv.rules.marksReverted {
			if err := list.markReverted(unit, trust); err != nil {
				return err
			}
		}
		state.changed, state.clean = s.commit.ID, state.cleanSince()
	}
	// The first commit's signer has approved the anchor's files only together with that commit.
	approvesAnchor := rv.isNewCluster() && len(list.changes) == 2 && len(list.changes[0].Parts[0].Signers) > 0
	if approvesAnchor {
		list.join(0, 2, list.parts())
	}
	state.proposed = nil
	state.changes = list.changes
	if len(list.changes) == 0 {
		state.changes = nil
	}
	return nil
}

// isNewCluster reports whether the accepted commit is the anchor, and no unit has a state yet.
func (rv *rangeVerifier) isNewCluster() bool { return rv.anchor && len(rv.units) == 0 }

// addUnverifiedChange adds a change that no verified commit made. It leads to the unit's content in
// the accepted commit. That content comes from an anchor, or a new policy has changed which files
// belong to the unit.
//
// The first commit of a new cluster approves the files of the anchor, which the operator chose.
func (s *step) addUnverifiedChange(unit unitReader, list *changeList, content unitContent) error {
	rv := s.verifier
	part := ChangePart{Commit: rv.commit, Ignored: IgnoredUnknown}
	first := s.mainline()
	isFirstCommit := first != nil && rv.isNewCluster()
	if isFirstCommit && rv.isMeantForBranch(first.commit) {
		changes, complete, err := unit.compare([]unitContent{content, {}}, same)
		if err != nil {
			return err
		}
		if part = first.part(nil); complete {
			part.Paths = pathsOf(changes)
		}
	}
	list.add(Change{Commit: rv.commit, Tree: content.tree, Environment: content.environment, Parts: []ChangePart{part}})
	return nil
}

// partsOf returns the parts of the step's change of a unit, between two contents. If the contents
// are equal, the parts belong to merged commits without an effect.
func (s *step) partsOf(unit unitReader, state unitState, before, now unitContent) ([]ChangePart, error) {
	var shares []*share
	for _, e := range s.edits {
		made, err := s.shareOf(e, unit)
		if err != nil {
			return nil, err
		}
		if made != nil {
			shares = append(shares, made)
		}
	}
	if before == now {
		return groupParts(shares), nil
	}
	merge := len(s.commit.Parents) > 1 && !s.verifier.trust.FirstParent
	changes, complete, err := unit.compare([]unitContent{now, before}, same)
	if err != nil {
		return nil, err
	}
	var changed []string
	if complete {
		changed = pathsOf(changes)
	}
	hasUnknownPaths := !complete || slices.ContainsFunc(shares, func(made *share) bool { return len(made.part.Paths) == 0 })
	if merge && !hasUnknownPaths && s.verifier.trust.CombineApprovals {
		if parts, err := s.combinedParts(unit, state, shares, changed); parts != nil || err != nil {
			return parts, err
		}
	}
	var unseen []string
	if !hasUnknownPaths { // otherwise the part without paths stands for them
		unseen = unexplained(changes, shares)
	}
	parts := groupParts(shares)
	if merge {
		if parts, err = s.mergeParts(unit, state, before, shares, changed); err != nil {
			return nil, err
		}
	}
	mayHideChanges := merge && hasUnknownPaths
	if len(unseen) > 0 || len(parts) == 0 || mayHideChanges {
		parts = append(parts, ChangePart{Commit: s.commit.ID, Paths: unseen, Ignored: IgnoredUnseen})
	}
	return parts, nil
}

// adoptPending converts the waiting content of each unit from the rules before RulesChanges to one
// Change. It keeps only the approvals that count under the new rules as well: tags and trailers on
// the branch, and the signature of a commit that made the whole change.
func (rv *rangeVerifier) adoptPending() error {
	for _, name := range slices.Sorted(maps.Keys(rv.units)) {
		state := rv.units[name]
		if len(state.vouched) == 0 || len(state.changes) > 0 {
			continue
		}
		unit := unitReader{history: rv.history, site: rv.layout().site(name), sections: rv.opts.Sections}
		since := cmp.Or(state.since, rv.commit)
		contents, err := unit.contentsOf(since)
		if err != nil {
			return err
		}
		c := Change{Commit: since, Tree: contents[0].tree, Environment: contents[0].environment}
		part := ChangePart{Commit: since, Paths: slices.Sorted(maps.Keys(state.vouched)), Ignored: IgnoredUnknown}
		if parents := rv.history.nodes[since].parents; len(parents) == 1 && contents[1] == state.changeList().approved {
			c.Parent, c.After, part.Ignored = parents[0], state.revision, ""
			if len(state.proposed) > 0 {
				part.Forge = state.proposed[0].By
			}
		}
		for _, a := range state.vouched[part.Paths[0]].signers {
			isCommitSignature := a.Tree.IsZero()
			signedWholeChange := isCommitSignature && a.Commit == since && part.Ignored == ""
			approvedOnBranch := !isCommitSignature && len(state.proposed) == 0
			omits := func(path string) bool { return !slices.Contains(state.vouched[path].signers, a) }
			if (signedWholeChange || approvedOnBranch) && !slices.ContainsFunc(part.Paths, omits) {
				part.Signers = append(part.Signers, a)
			}
		}
		state.vouched = maps.Clone(state.vouched)
		for path, v := range state.vouched {
			state.vouched[path] = vouch{content: v.content, signers: part.Signers}
		}
		c.Parts = []ChangePart{part}
		state.changes, state.proposed, state.changed, state.clean = []Change{c}, nil, since, since
		rv.units[name] = state
	}
	return nil
}
