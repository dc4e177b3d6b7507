package signing

import "slices"

// maxRevertAttempts limits the runs of waiting changes that one change is compared with.
const maxRevertAttempts = 32

// markReverted sets Change.RevertedBy for the consecutive unapproved changes that the list's newest change reverts exactly.
func (l *changeList) markReverted(unit unitReader, t *Trust) error {
	revert := l.changes[len(l.changes)-1]
	paths, known := changedPaths(revert.Parts)
	mayBeReverted := func(c Change) bool {
		own, ownKnown := changedPaths(c.Parts)
		sameFiles := known && ownKnown && !slices.ContainsFunc(own, func(path string) bool { return !hasPath(paths, path) })
		return sameFiles && !c.Parent.IsZero() && !allApproved(c.Parts, t)
	}
	merger, attempts := newContentMerger(unit), 0
	for last := len(l.changes) - 2; last >= 0; last-- {
		for first := last; first >= 0 && attempts < maxRevertAttempts && mayBeReverted(l.changes[first]); first-- {
			attempts++
			contents, err := unit.contentsAt(l.changes[last].Commit, revert.Parent, l.changes[first].Parent)
			if err != nil {
				return sourceErrorOf(err)
			}
			result, why, err := merger.merge(contents[0], contents[1], contents[2])
			if err != nil {
				return err
			}
			if why == "" && result == revert.content() {
				l.changes = slices.Clone(l.changes)
				for i := first; i <= last; i++ {
					l.changes[i].RevertedBy = revert.Commit
				}
				return nil
			}
		}
	}
	return nil
}

// neededParts returns the parts that must be approved for the newest content to run. It omits the unapproved changes that a later
// change in the list reverts, because the approval of the revert stands for them.
//
// From such a change to its revert, only the approvals of people count. A bot may have acted on the reverted lines, for
// example by taking a digest from the registry that they name.
func (l *changeList) neededParts(t *Trust) []ChangePart {
	var parts []ChangePart
	lastRevert := -1
	for i, c := range l.changes {
		revert := slices.IndexFunc(l.changes[i+1:], func(later Change) bool { return later.Commit == c.RevertedBy })
		if revert >= 0 && !allApproved(c.Parts, t) {
			lastRevert = max(lastRevert, i+1+revert)
			continue
		}
		for _, part := range c.Parts {
			if i <= lastRevert {
				part.Signers = slices.DeleteFunc(slices.Clone(part.Signers), func(a Approval) bool { return !t.isPerson(a.Signer) })
			}
			parts = append(parts, part)
		}
	}
	return parts
}

func (t *Trust) isPerson(name string) bool {
	s := t.signer(name)
	return s != nil && s.Class == Person
}
