package signing

import "slices"

// With Trust.CombineApprovals, an approval of the change from content A to B also counts for a change from C to
// D, if D is the clean three-way merge of B and C. This file has the conditions. combine_tags.go applies them to
// the tag of a pull request, and combine_merges.go to the signatures of merged commits.

// proposal is an approved change from one content to another, made apart from the branch.
type proposal struct {
	from, to unitContent
	unit     unitReader
	merger   *contentMerger
	routes   *restrictionReader
}

func newProposal(unit unitReader, from, to unitContent) *proposal {
	return &proposal{from: from, to: to, unit: unit, merger: newContentMerger(unit), routes: newRestrictionReader(unit)}
}

// appliedTo returns a content with the proposal's edits, or the reason why they do not apply.
func (p *proposal) appliedTo(content unitContent) (unitContent, Ignored, error) {
	merged, why, err := p.merger.merge(p.from, content, p.to)
	if why != "" || err != nil {
		return unitContent{}, why, err
	}
	if conflict, err := p.routes.conflict(p.from, content, p.to); conflict || err != nil {
		return unitContent{}, IgnoredRestriction, err
	}
	return merged, "", nil
}

// check returns the reason why the proposal does not count after the given changes of the branch, or "". They
// must be a result of unitHistory.sinceFork.
//
// No content since the fork may overlap the proposal, even if it was reverted, or be a result of the proposal. So an
// approval counts once, without a record of used approvals.
func (p *proposal) check(sinceFork unitHistory) (Ignored, error) {
	if len(sinceFork) == 0 {
		return IgnoredOldBase, nil
	}
	var contents []unitContent
	for _, past := range sinceFork {
		content, err := p.unit.contentAt(past.Commit)
		if err != nil {
			return IgnoredOldBase, sourceErrorOf(err)
		}
		contents = append(contents, content)
	}
	baseWasOnBranch := contents[0] == p.from
	if !baseWasOnBranch || sinceFork[0].Abandoned {
		return IgnoredBase, nil
	}
	for _, content := range contents {
		result, why, err := p.appliedTo(content)
		if why != "" || err != nil {
			return why, err
		}
		if wasUsed := slices.Contains(contents, result); wasUsed {
			return IgnoredOverlap, nil
		}
	}
	return "", nil
}
