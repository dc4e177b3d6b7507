package signing

import (
	"maps"
	"slices"
)

// PositionOfTree returns the units that a cluster with the pinned environments has in a tree, as if
// all were approved. It sets only Unit.Tree, Unit.Folder and Unit.Environment. The second result
// holds the computed trees, which callers need in order to read the units (see Objects.Over).
func (t *Trust) PositionOfTree(src Source, tree Hash, pinned []string) (Position, Objects, error) {
	p := Position{Units: map[string]Unit{}, Environments: pinned}
	r := t.newReviewer(src, p, Options{})
	s, err := r.surface(tree)
	if err != nil {
		return Position{}, nil, err
	}
	names := map[string]bool{ClusterUnit: true}
	if err := r.layout.addAllUnits(names, s); err != nil {
		return Position{}, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		at, here, err := r.layout.locate(s, name)
		if err != nil {
			return Position{}, nil, err
		}
		if here = here.deployable(name); here.id.IsZero() || at.nameProblem != notBlocked || at.problem.kind != notBlocked {
			continue
		}
		u := Unit{Tree: here.id}
		u.Folder, u.Environment = at.origin()
		p.Units[name] = u
	}
	return p, r.history.computed, nil
}
