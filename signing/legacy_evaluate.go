package signing

import (
	"cmp"
	"maps"
	"slices"
)

// evaluateVouchedUnit is the unitEvaluator of the legacy rules.
func (s *legacyStep) evaluateVouchedUnit(name string, trust *Trust) (unitState, bool, error) {
	state := s.verifier.units[name]
	at, here, err := s.layout.locate(s.surface, name)
	if err != nil {
		return state, false, err
	}
	trust = trust.In(at.environment)
	cause, err := s.findFault(at, state, here)
	if err != nil {
		return state, false, err
	}
	if at.isInvalid() {
		invalid := unitState{blocked: s.block(at, state, here, cause), proposed: state.proposed}
		invalid.proposed = s.applyProposals(at, invalid, nil)
		return invalid, false, nil
	}
	if name == ClusterUnit && s.surface.hasOwnClusterFile() != s.verifier.surface.hasOwnClusterFile() {
		state.vouched, state.since = nil, Hash{} // the approvals so far are for the other file
	}
	since := state.since
	if since.IsZero() || state.waits != here.id {
		since = s.commit.ID
	}
	differing, fault, err := s.vouchedDifferences(at, trust, state, here)
	if err != nil {
		return state, false, err
	}
	state.blocked = s.block(at, state, here, cmp.Or(fault, cause))
	if state.proposed, err = s.addUntrackedPaths(at, state, differing); err != nil {
		return state, false, err
	}
	state.proposed = s.applyProposals(at, state, differing)
	if len(differing) == 0 { // no difference, except perhaps empty folders
		state.vouched, state.since, state.waits, state.promoting = nil, Hash{}, Hash{}, nil
		return state, false, nil
	}
	forgeOf := func(path string) Approval {
		if n := slices.IndexFunc(state.proposed, func(p Proposal) bool { return p.Path == path && !p.Edited }); n >= 0 {
			return state.proposed[n].By
		}
		return Approval{}
	}
	if err := s.addImageTagApprovals(at, trust, state, differing, forgeOf); err != nil {
		return state, false, err
	}
	if err := s.addUnitApprovals(at, trust, here, since, differing, len(state.proposed) > 0); err != nil {
		return state, false, err
	}
	return s.conclude(at, trust, state, here, since, differing)
}

// vouchedDifferences is like history.differences, and adds the approvals so far.
func (s *legacyStep) vouchedDifferences(at site, trust *Trust, state unitState, here version) ([]difference, blockCause, error) {
	rv := s.verifier
	var sections SectionReader
	if rv.opts.Guards(trust) {
		sections = rv.opts.Sections
	}
	all, fault, err := rv.history.differences(at, sections, state, here)
	for i := range all {
		d := &all[i]
		if before := state.vouched[d.path]; before.content == d.now {
			for _, a := range before.signers {
				if a.Tree.IsZero() || a.Tree == wholeUnit(here) {
					d.signers = append(d.signers, a)
				}
			}
		}
		if !s.isWithheld(at, d.path) {
			d.signers = append(d.signers, s.vouches[s.commit.ID].of(d.path, d.now)...)
			d.signers = append(d.signers, s.anchorSigners...)
		}
		d.signers = oneOfEach(d.signers)
	}
	return all, fault, err
}

// addUnitApprovals finds the trailers and tags that approve the whole unit, and adds those
// approvals to each differing path. It skips tags that add no new approver. If the unit is
// proposed, a tag on a pull request's head can count too.
func (s *legacyStep) addUnitApprovals(at site, trust *Trust, here version, since Hash, differing []difference, proposed bool) error {
	rv := s.verifier
	trailers := slices.DeleteFunc(slices.Clone(s.trailers), func(c trailerApproval) bool { return !at.inScope(c.unit) })
	tags, err := rv.tags.forUnit(rv.history, at)
	if err != nil {
		return err
	}
	offers := slices.Concat(tags, s.mergeTags)
	offers = slices.DeleteFunc(offers, func(o *tagOffer) bool { return !at.inScope(o.scope) })
	if len(trailers) == 0 && len(offers) == 0 {
		return nil
	}
	covered, err := rv.newApprovalWindow(at, here, since, s.commit.ID)
	if err != nil {
		return err
	}
	add := func(who Approval) {
		who.Tree = wholeUnit(here)
		for i := range differing {
			differing[i].signers = oneOfEach(append(differing[i].signers, who))
		}
	}
	for _, c := range trailers {
		counts, err := covered.accepts(c.named)
		if err != nil {
			return err
		}
		if counts {
			add(c.who)
		}
	}
	for _, o := range offers {
		counts, err := covered.accepts(o.tag.Object)
		if err != nil {
			return err
		}
		if !counts && !proposed {
			continue
		}
		who, valid := o.signer(rv, trust)
		if !valid || !trust.addsApprover(who, differing) {
			continue
		}
		if !counts {
			if counts, err = covered.approvesHead(o, since); err != nil {
				return err
			}
		}
		if counts {
			add(who)
			s.countTag(o)
		}
	}
	return nil
}

// ownSectionVouches records, in the map "held", the approvals that a commit's signature gives to
// the guarded sections of cluster.yaml that the commit itself changes.
func (s *legacyStep) ownSectionVouches(held vouches, c *Commit, who Approval) error {
	rv := s.verifier
	bases := []surface{{}}
	switch {
	case rv.trust.FirstParent && len(c.Parents) > 1:
		bases = []surface{rv.surface}
	case len(c.Parents) > 0:
		bases = make([]surface, len(c.Parents))
		for i, parent := range c.Parents {
			var err error
			if bases[i], err = rv.history.surface(parent); err != nil {
				return err
			}
		}
	}
	own, err := rv.history.surface(c.ID)
	if err != nil {
		return err
	}
	edited, err := s.editedSections(held, own, bases, who)
	maps.Copy(held, edited)
	return err
}

// editedSections returns a vouch (a list of approvals) for each guarded section of cluster.yaml
// that differs from all bases. The signer's approval is included only if the edit starts from
// approved content, or from content that the same signer has approved. Otherwise a small edit would
// also approve lines that someone else wrote.
func (s *legacyStep) editedSections(held vouches, own surface, bases []surface, who Approval) (vouches, error) {
	rv := s.verifier
	state := rv.units[ClusterUnit]
	blobs := []Hash{state.tree}
	for _, at := range slices.Concat([]surface{own}, bases) {
		blobs = append(blobs, at[surfaceCluster].deployable(ClusterUnit).id)
	}
	files := make([]*clusterSections, len(blobs))
	for i, blob := range blobs {
		var err error
		if files[i], err = rv.history.sectionsOf(blob, rv.opts.Sections); err != nil {
			return nil, err
		}
	}
	approved, after, before := files[0], files[1], files[2:]
	isSigner := func(a Approval) bool { return a.Signer == who.Signer && rv.trust.stillValid(a) }
	edited := vouches{}
	for _, path := range after.changedFrom(before[0]) {
		now := after.at(path)
		if slices.ContainsFunc(before, func(c *clusterSections) bool { return c.at(path) == now }) {
			continue
		}
		signers := rv.trust.vouchers(who)
		for _, base := range before {
			was, waiting := base.at(path), state.vouched[path]
			baseApproved := was == approved.at(path)
			signedInStep := slices.ContainsFunc(held.of(path, was), isSigner)
			signedEarlier := waiting.content == was && slices.ContainsFunc(waiting.signers, isSigner)
			if !baseApproved && !signedInStep && !signedEarlier {
				signers = nil
			}
		}
		edited[path] = []vouch{{content: now, signers: signers}}
	}
	return edited, nil
}
