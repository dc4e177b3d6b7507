package signing

import "slices"

// combinedParts is like mergeParts for a merge that only combines the merged commits with the branch, and so needs no
// approval of its own. For any other merge it returns nil.
func (s *step) combinedParts(unit unitReader, state unitState, shares []*share, changed []string) ([]ChangePart, error) {
	if combines, err := s.forkedFrom().combines(s.commit.ID, unit, state.history.endingAt(state.lastChanged())); !combines || err != nil {
		return nil, err
	}
	shares = slices.DeleteFunc(slices.Clone(shares), func(made *share) bool { return len(made.edit.commit.Parents) > 1 })
	shown, _ := changedPaths(groupParts(shares))
	if slices.ContainsFunc(changed, func(path string) bool { return !hasPath(shown, path) }) {
		return nil, nil
	}
	return s.withMergerApproval(shares)
}

// combines reports whether a mainline merge applies exactly the merged commits' edits of a unit, and whether their
// signatures count after the changes in the unit's history.
//
// The merged commits must form one line. That line may merge the branch at any point, as "git pull" and a forge's
// update button do. Each of those merges must apply the edits so far, too.
func (f *forks) combines(merge Hash, unit unitReader, history unitHistory) (bool, error) {
	merges, base := f.lineOf(merge)
	if base.IsZero() {
		return false, nil
	}
	for _, m := range merges {
		contents, err := unit.contentsAt(base, m.side, m.branch, m.commit)
		if err != nil {
			return false, sourceErrorOf(err)
		}
		from, to, before, after := contents[0], contents[1], contents[2], contents[3]
		fork := base
		base = m.branch
		if from == to && before == after {
			continue
		}
		p := newProposal(unit, from, to)
		if merged, why, err := p.appliedTo(before); why != "" || err != nil || merged != after {
			return false, err
		}
		missed, err := f.missedBy(fork)
		if err != nil {
			return false, sourceErrorOf(err)
		}
		if why, err := p.check(history.sinceFork(missed)); why != "" || err != nil {
			return false, err
		}
	}
	return true, nil
}

// branchMerge is a merge of an accepted commit, which is "branch", with a commit of the step.
type branchMerge struct{ commit, side, branch Hash }

// lineOf returns the merges that lead to a mainline merge, oldest first, and the accepted commit at which their line
// forks. That commit is zero if the step's commits do not form one line.
func (f *forks) lineOf(merge Hash) (merges []branchMerge, fork Hash) {
	id := merge
	for f.members[id] {
		switch parents := f.history.nodes[id].parents; {
		case len(parents) == 1:
			id = parents[0]
		case len(parents) == 2 && f.members[parents[0]] != f.members[parents[1]]:
			side := count(f.members[parents[1]])
			merges = append(merges, branchMerge{commit: id, side: parents[side], branch: parents[1-side]})
			id = parents[side]
		default:
			return nil, Hash{}
		}
	}
	slices.Reverse(merges)
	return merges, id
}
