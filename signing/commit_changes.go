package signing

import (
	"cmp"
	"fmt"
	"slices"
)

// change is a path that a commit changed, with its new version.
type change struct {
	path string
	area area
	unit string // "" if the path belongs to no unit
	now  version
	was  version // in the first of the compared commits that has the path
	// added marks a path that may be the destination of a moved file: it exists in the commit, but not in
	// every compared commit. For a merge, it is enough that one side lacks the path, because git applies
	// that side's edits of a file under the new name that the other side gave it.
	added bool
}

// ownChanges returns the changes that a commit itself made. For an ordinary commit, that is the
// difference from its parent. For a merge, it is the difference from the result of threeWay. For a
// root commit, it is every path.
func (h *history) ownChanges(c *Commit) ([]change, error) {
	surfaces, settled, err := h.comparedWith(c.ID, c.Parents)
	if err != nil {
		return nil, err
	}
	return h.changes(surfaces, settled)
}

// comparedWith returns the surface of a commit, followed by the surfaces that determine the commit's
// own changes. The function "settled" reports whether the commit has left a path alone.
func (h *history) comparedWith(commit Hash, parents []Hash) (surfaces []surface, settled func([]version) bool, err error) {
	own, err := h.surface(commit)
	if err != nil {
		return nil, nil, err
	}
	surfaces = []surface{own}
	for _, parent := range parents {
		s, err := h.surface(parent)
		if err != nil {
			return nil, nil, fmt.Errorf("parent %s: %w", parent.Short(), err)
		}
		surfaces = append(surfaces, s)
	}
	if len(parents) == 0 {
		surfaces = append(surfaces, surface{})
	}
	if len(parents) < 2 || !slices.ContainsFunc(surfaces, func(s surface) bool { return s != own }) {
		return surfaces, same, nil
	}
	shape := mergeShape{parents: len(parents)}
	for i := 1; i < len(parents); i++ {
		bases, err := h.baseSurfaces(parents[:i], parents[i])
		if err != nil {
			return nil, nil, err
		}
		shape.bases = append(shape.bases, len(bases))
		surfaces = append(surfaces, bases...)
	}
	return surfaces, shape.isAutomatic, nil
}

// baseSurfaces returns the top-level entries (the surface) of each merge base that mergeBases
// finds. For unrelated histories it returns one empty surface.
func (h *history) baseSurfaces(others []Hash, one Hash) ([]surface, error) {
	bases, err := h.mergeBases(others, one)
	if err != nil {
		return nil, err
	}
	if len(bases) == 0 {
		return []surface{{}}, nil
	}
	surfaces := make([]surface, len(bases))
	for i, base := range bases {
		if surfaces[i], err = h.surface(base); err != nil {
			return nil, fmt.Errorf("merge base %s: %w", base.Short(), err)
		}
	}
	return surfaces, nil
}

// changes compares the trees of several commits, given their top-level entries. It returns the
// paths for which the function "settled" returns false. The first element of surfaces holds the new
// versions.
func (h *history) changes(surfaces []surface, settled func([]version) bool) ([]change, error) {
	var changes []change
	c := comparison{read: h.tree, settled: settled}
	err := c.walk(surfacePaths(withoutSettledClusterFile(surfaces, settled), settled), func(path string, versions []version) error {
		in, unit := areaOf(path)
		added := !versions[0].id.IsZero() && slices.Contains(versions[1:], version{})
		changes = append(changes, change{path: path, area: in, unit: unit, now: versions[0], was: cmp.Or(versions[1:]...), added: added})
		return nil
	})
	return changes, err
}
