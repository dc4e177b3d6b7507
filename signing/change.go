package signing

import (
	"cmp"
	"slices"
)

// Under RulesChanges, an approval states "this unit, from content A to content B". A unit whose
// content on the branch is not approved stores the list of changes that lead there from its approved
// content. The content is approved once each change has its approvals, or once the signers of all
// changes are enough for the whole difference. docs/reference/approval-rules.md has the rules.

// Change leads a unit from the content of the previous change, or from its approved content, to
// other content. It is the effect of one mainline commit, or of several that one tag approved.
type Change struct {
	// Commit is the mainline commit that completed the change.
	Commit Hash `json:"commit"`
	// Parent is the mainline commit before the change. It is zero if no verified commit made the
	// change, as after a reanchor.
	Parent Hash `json:"parent,omitzero"`
	// LastParent is the mainline commit before Commit. It is set only if several commits made the
	// change, and equals Commit if no verified commit made the last part.
	LastParent Hash `json:"last_parent,omitzero"`
	// After is the value that Unit.Changed had before the change, or zero if it is unknown.
	After Hash `json:"after,omitzero"`
	// Tree and Environment describe the resulting content, as in Unit.
	Tree        Hash   `json:"tree"`
	Environment string `json:"environment,omitempty"`
	// RevertedBy is a later mainline commit that reverts this change exactly, while keeping the changes in between.
	RevertedBy Hash `json:"reverted_by,omitzero"`
	// Parts is never empty.
	Parts []ChangePart `json:"parts"`
}

// ChangePart is the share of one signer in a Change. It is approved whole or not at all.
type ChangePart struct {
	// Commit is the first commit that contributed to the part.
	Commit Hash `json:"commit"`
	// Paths lists the changed paths, sorted. It is empty if they are unknown or too many. Only
	// approvals of all of the unit's changes count for such a part.
	Paths []string `json:"paths,omitempty"`
	// Signers holds the commit's signature if that counts, and the tags that cover the part.
	Signers []Approval `json:"signers,omitempty"`
	// Forge is set if a forge signed the commit.
	Forge Approval `json:"forge,omitzero"`
	// Moves is set if the commit may have moved a file into the unit.
	Moves bool `json:"moves,omitempty"`
	// Renames is the unit that the files came from, if the commit removed that unit and no other files.
	Renames string `json:"renames,omitempty"`
	// Ignored is the reason why the commit's signature does not approve the part. It is empty if the
	// signature counts, or if the only reason is that a forge signed the commit.
	Ignored Ignored `json:"ignored,omitempty"`
}

// Limits of the changes that a unit stores. Beyond them, the changes are summarized.
const (
	maxChangeParts  = 200
	maxNamedCommits = 10
)

// changeList holds the waiting changes of a unit. Its contents are distinct, and are numbered from 0
// for the approved content to len(changes) for the content on the branch. The methods never modify
// a slice in place, because saved states share them.
type changeList struct {
	approved unitContent
	changes  []Change
}

func (c Change) content() unitContent { return unitContent{c.Tree, c.Environment} }

// lastParent returns LastParent with its default.
func (c Change) lastParent() Hash { return cmp.Or(c.LastParent, c.Parent) }

// newest returns the content that the changes lead to.
func (l *changeList) newest() unitContent {
	if len(l.changes) == 0 {
		return l.approved
	}
	return l.changes[len(l.changes)-1].content()
}

// index returns the number of a content, or -1.
func (l *changeList) index(content unitContent) int {
	if content == l.approved {
		return 0
	}
	if at := slices.IndexFunc(l.changes, func(c Change) bool { return c.content() == content }); at >= 0 {
		return at + 1
	}
	return -1
}

// add appends a change. A change that returns to earlier content cancels the changes since instead.
func (l *changeList) add(c Change) {
	if at := l.index(c.content()); at >= 0 {
		l.changes = l.changes[:at:at]
		return
	}
	l.changes = append(slices.Clip(l.changes), c)
	parts, paths := l.parts(), 0
	for _, part := range parts {
		paths += len(part.Paths)
	}
	if len(parts) > maxChangeParts || paths > maxUnitPaths {
		l.summarize()
	}
}

// summarize replaces the changes with one change of bounded size. It keeps the signers of all
// changes, and the first commits whose signatures do not count.
func (l *changeList) summarize() {
	common := l.commonSigners()
	parts := []ChangePart{{Commit: l.changes[len(l.changes)-1].Commit, Signers: common, Ignored: IgnoredUnknown}}
	for _, part := range l.parts() {
		if part.Ignored != "" && part.Ignored != IgnoredUnknown && len(parts) <= maxNamedCommits {
			parts = append(parts, ChangePart{Commit: part.Commit, Signers: common, Ignored: part.Ignored})
		}
	}
	l.join(0, len(l.changes), parts)
}

// join replaces the changes between two contents with one change that has the given parts.
func (l *changeList) join(from, to int, parts []ChangePart) {
	joined := l.changes[to-1]
	if to-from > 1 {
		joined.LastParent = cmp.Or(joined.lastParent(), joined.Commit)
		joined.RevertedBy = Hash{}
	}
	joined.Parent, joined.After, joined.Parts = l.changes[from].Parent, l.changes[from].After, parts
	l.changes = slices.Concat(l.changes[:from], []Change{joined}, l.changes[to:])
}

// approve records that a signer approves the change between two contents. It reports whether that
// is new.
//
// The changes in between become one change, because the signer did not see the contents between
// them. Otherwise a revert to such a content would keep the approval.
func (l *changeList) approve(from, to int, s statement) bool {
	parts, added := partsOf(l.changes[from:to]), false
	for i := range parts {
		if !slices.ContainsFunc(parts[i].Signers, s.who.sameKey) {
			parts[i].Signers, added = append(slices.Clip(parts[i].Signers), s.who), true
			if s.moves && !parts[i].Moves { // one commit may remove a file that another commit adds
				parts[i].Moves, parts[i].Renames = true, s.renames
			}
		}
	}
	if added {
		l.join(from, to, parts)
	}
	return added
}

// sameKey reports whether one signer made both approvals with the same key.
func (a Approval) sameKey(b Approval) bool { return a.Signer == b.Signer && a.Key == b.Key }

// parts returns the parts of all changes, oldest first.
func (l *changeList) parts() []ChangePart { return partsOf(l.changes) }

func partsOf(changes []Change) []ChangePart {
	var parts []ChangePart
	for _, c := range changes {
		parts = append(parts, c.Parts...)
	}
	return parts
}

// commonSigners returns the approvals of the keys that have signed every part. Two keys of one
// signer do not add up, because either of them may be revoked later.
func (l *changeList) commonSigners() []Approval {
	parts := l.parts()
	if len(parts) == 0 {
		return nil
	}
	common := oneOfEach(parts[len(parts)-1].Signers)
	for _, part := range parts {
		common = slices.DeleteFunc(common, func(a Approval) bool { return !slices.ContainsFunc(part.Signers, a.sameKey) })
	}
	if len(common) == 0 {
		return nil // the stored form must not depend on whether approvals were removed
	}
	return common
}

// review returns the signers of all changes.
func (l *changeList) review() *ChangeReview {
	signers, moves := signerNames(l.commonSigners()), slices.DeleteFunc(l.parts(), func(p ChangePart) bool { return !p.Moves })
	switch {
	case len(moves) == 0:
		return &ChangeReview{Signers: signers}
	case slices.ContainsFunc(moves, func(p ChangePart) bool { return p.Renames == "" || p.Renames != moves[0].Renames }):
		return &ChangeReview{}
	}
	return &ChangeReview{Renamed: moves[0].Renames, Renamers: signers}
}

// commonForge returns a forge's signature if that forge signed every part, and zero otherwise.
func (l *changeList) commonForge() Approval {
	var forge Approval
	for i, part := range l.parts() {
		if i > 0 && part.Forge.Key != forge.Key {
			return Approval{}
		}
		forge = part.Forge
	}
	return forge
}

// approvedUnder reports whether the part has enough approvals for each of its paths.
func (p ChangePart) approvedUnder(t *Trust) bool {
	return len(p.Paths) > 0 && !slices.ContainsFunc(p.Paths, func(path string) bool { return !t.satisfied(path, p.Signers) })
}

// allApproved reports whether each of the parts has enough approvals.
func allApproved(parts []ChangePart, t *Trust) bool {
	return !slices.ContainsFunc(parts, func(p ChangePart) bool { return !p.approvedUnder(t) })
}

// assignSigners sets the approvals of each path that differs from the approved content. If every
// needed part is approved, a path has the signers of the last part that changed it. Otherwise it has only
// the signers of all parts. The result holds all approvals that the content then rests on.
func (l *changeList) assignSigners(differing []difference, t *Trust) (used []Approval) {
	parts, last := l.neededParts(t), map[string][]Approval{}
	if allApproved(parts, t) {
		for _, part := range parts {
			for _, path := range part.Paths {
				last[path] = part.Signers
				used = append(used, t.validApprovals(path, part.Signers)...)
			}
		}
	}
	common := l.commonSigners()
	for i := range differing {
		signers, found := last[differing[i].path]
		if !found {
			signers = common
		}
		differing[i].signers = slices.Clip(signers)
	}
	return distinct(used)
}
