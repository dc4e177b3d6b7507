package signing

import "slices"

// maxUnitHistory limits the length of Unit.History.
const maxUnitHistory = 200

// PastChange is a mainline commit that changed a unit.
type PastChange struct {
	Commit Hash `json:"commit"`
	// Abandoned is set if the resulting content had waiting lines that were later replaced or cancelled. An approval
	// that is based on this content does not combine, because its signer may have relied on those lines.
	Abandoned bool `json:"abandoned,omitempty"`
}

// unitHistory lists all recent changes of a unit on the mainline, approved or not, oldest first. The methods never
// modify it in place, because saved states share it.
type unitHistory []PastChange

func (h unitHistory) index(commit Hash) int {
	return slices.IndexFunc(h, func(p PastChange) bool { return p.Commit == commit })
}

// upTo returns the history up to and including a commit, or nothing if the commit is not in it.
func (h unitHistory) upTo(commit Hash) unitHistory { return h[:h.index(commit)+1] }

// sinceFork returns the history from the last change that a commit contains. The parameter "missed" holds the
// mainline commits that it does not contain. The result is empty if the fork is older than the history.
func (h unitHistory) sinceFork(missed map[Hash]bool) unitHistory {
	first := slices.IndexFunc(h, func(p PastChange) bool { return missed[p.Commit] })
	switch {
	case first > 0:
		return h[first-1:]
	case first < 0 && len(h) > 0:
		return h[len(h)-1:]
	}
	return nil
}

// endingAt returns the history if it ends with the given last change of the unit, which may be zero. Otherwise changes
// are missing, and the history starts again.
func (h unitHistory) endingAt(last Hash) unitHistory {
	switch {
	case last.IsZero():
		return nil
	case len(h) == 0 || h[len(h)-1].Commit != last:
		return unitHistory{{Commit: last}}
	}
	return h
}

// with returns the history after a change. The list holds the changes that waited before it.
func (h unitHistory) with(c Change, waiting *changeList, unit unitReader, t *Trust) (unitHistory, error) {
	h = h.endingAt(c.After)
	h = slices.Clone(h[max(0, len(h)+1-maxUnitHistory):])
	if at := waiting.firstReplacedBy(c, t); at >= 0 {
		kept, err := waiting.keptBy(c, unit)
		if err != nil {
			return nil, err
		}
		for i := h.index(waiting.changes[at].After) + 1; i < len(h) && !kept; i++ {
			h[i].Abandoned = true
		}
	}
	return append(h, PastChange{Commit: c.Commit}), nil
}

// keptBy reports whether c overlaps none of the lines that the waiting changes have edited.
func (l *changeList) keptBy(c Change, unit unitReader) (bool, error) {
	start := l.changes[0].Parent
	if cancels := l.index(c.content()) >= 0; cancels || start.IsZero() {
		return false, nil
	}
	contents, err := unit.contentsAt(c.Parent, c.Commit, start)
	if err != nil {
		return false, sourceErrorOf(err)
	}
	_, why, err := newContentMerger(unit).merge(contents[0], contents[1], contents[2])
	return why == "" && err == nil, err
}

// firstReplacedBy returns the index of the first waiting change that c cancels or may replace, or -1. One change may
// replace another if they share a file, unless both are approved.
func (l *changeList) firstReplacedBy(c Change, t *Trust) int {
	paths, known := changedPaths(c.Parts)
	approved, returnsTo := allApproved(c.Parts, t), l.index(c.content())
	for i, earlier := range l.changes {
		earlierPaths, earlierKnown := changedPaths(earlier.Parts)
		sharesFile := !known || !earlierKnown || slices.ContainsFunc(earlierPaths, func(path string) bool { return hasPath(paths, path) })
		bothApproved := approved && allApproved(earlier.Parts, t)
		if i == returnsTo || sharesFile && !bothApproved {
			return i
		}
	}
	return -1
}

// changedPaths returns the paths of the parts, sorted, and whether they are all known.
func changedPaths(parts []ChangePart) (paths []string, known bool) {
	for _, p := range parts {
		if len(p.Paths) == 0 {
			return nil, false
		}
		paths = append(paths, p.Paths...)
	}
	slices.Sort(paths)
	return slices.Compact(paths), true
}

func hasPath(sorted []string, path string) bool {
	_, found := slices.BinarySearch(sorted, path)
	return found
}
