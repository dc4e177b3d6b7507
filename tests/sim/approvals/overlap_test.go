package approvals

import "slices"

// neighbours is a line and the next line of its file.
type neighbours [2]line

// neighboursIn returns all pairs of adjacent lines.
func neighboursIn(c content) []neighbours {
	var pairs []neighbours
	lines := c.withHeadings()
	for i := 1; i < len(lines); i++ {
		if lines[i-1].path == lines[i].path {
			pairs = append(pairs, neighbours{lines[i-1], lines[i]})
		}
	}
	return pairs
}

func (n neighbours) adjacentIn(c content) bool {
	for _, l := range n {
		if !c[l] && !l.isHeading() {
			return false
		}
	}
	for l := range c {
		if compareLines(n[0], l) < 0 && compareLines(l, n[1]) < 0 {
			return false
		}
	}
	return c.hasPrefix(n[0].path)
}

// apart reports whether two series of edits of the base merge cleanly. In each file that both series
// change, a line that neither changes must separate their edits. The file must exist throughout, and no text
// may appear in two places, because a diff could then align the lines in several ways. Only one
// series may change the guarded section of cluster.yaml.
func apart(base content, ours, theirs []edit) bool {
	if slices.ContainsFunc(ours, edit.guarded) && slices.ContainsFunc(theirs, edit.guarded) {
		return false
	}
	for _, path := range commonFiles(ours, theirs) {
		if !keepsFile(base, slices.Concat(ours, theirs), path) || !keepsFile(base, theirs, path) {
			return false
		}
		const oursSide, theirsSide = 1, 2
		all, sides := base.filter(func(l line) bool { return l.path == path }), map[line]int{}
		for side, edits := range map[int][]edit{oursSide: ours, theirsSide: theirs} {
			for _, e := range edits {
				if e.path == path {
					all[e.line], sides[e.line] = true, sides[e.line]|side
				}
			}
		}
		texts, sinceUnchanged := map[string]bool{}, 0
		for _, l := range all.withHeadings() {
			if sinceUnchanged |= sides[l]; sides[l] == 0 {
				sinceUnchanged = 0
			}
			if sinceUnchanged == oursSide|theirsSide || texts[l.text()] {
				return false
			}
			texts[l.text()] = true
		}
	}
	return true
}

// commonFiles returns the paths that both series of edits change.
func commonFiles(ours, theirs []edit) []string {
	var paths []string
	for _, a := range ours {
		if !slices.Contains(paths, a.path) && slices.ContainsFunc(theirs, func(b edit) bool { return a.path == b.path }) {
			paths = append(paths, a.path)
		}
	}
	return paths
}

// keepsFile reports whether a file exists in the base and after each of the edits. The edits of one commit
// must list additions first.
func keepsFile(base content, edits []edit, path string) bool {
	file := base.filter(func(l line) bool { return l.path == path })
	for _, e := range edits {
		if e.path == path && len(file) > 0 {
			file = file.apply(e)
		}
	}
	return len(file) > 0
}

// additionsFirst returns the diff between two contents, with the additions before the removals.
func additionsFirst(from, to content) []edit {
	edits := diff(from, to)
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(edits), func(e edit) bool { return !e.added }),
		slices.DeleteFunc(edits, func(e edit) bool { return e.added }))
}
