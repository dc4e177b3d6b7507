package gitsync

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// evaluate calls the Judge with the signed approval tags. A tag may be signed by a key that only the
// head's policy lists, or only the policy of a trust change that waits for it.
func (s *Syncer) evaluate(ctx context.Context, state *runState, src signing.Source, head signing.Hash) (*Evaluation, error) {
	commits := []signing.Hash{head}
	for {
		if err := s.selectTags(src, state, commits); err != nil {
			return nil, err
		}
		e, err := s.judge.Evaluate(ctx, src, head, state.selected.approvals)
		if err != nil || e.WaitsFor == nil || len(state.selected.ignored) == 0 || slices.Contains(commits, e.WaitsFor.Revision) {
			return e, err
		}
		commits = append(commits, e.WaitsFor.Revision)
	}
}

// reselectTags selects the tags again after a claim, which may have changed the policy in force. It
// reports whether that added approval tags, which need another evaluation.
func (s *Syncer) reselectTags(src signing.Source, state *runState, head signing.Hash, e *Evaluation) (added bool, err error) {
	used := map[signing.Hash]bool{}
	for _, id := range state.selected.approvals {
		used[id] = true
	}
	commits := []signing.Hash{head}
	if e.WaitsFor != nil {
		commits = append(commits, e.WaitsFor.Revision)
	}
	if err := s.selectTags(src, state, commits); err != nil {
		return false, err
	}
	return slices.ContainsFunc(state.selected.approvals, func(id signing.Hash) bool { return !used[id] }), nil
}

// selectTags verifies the signatures of the fetched tags, under the policy in force and the policies
// of the given commits. It stores the result in state.selected, and updates the warnings.
func (s *Syncer) selectTags(src signing.Source, state *runState, commits []signing.Hash) error {
	var selected tagSelection
	if len(state.tags) > 0 {
		policies, err := s.judge.Policies(src, commits)
		if err != nil {
			return err
		}
		if selected, err = state.filter.apply(src, state.tags, policies); err != nil {
			return err
		}
	}
	state.selected = selected
	s.update(func() { s.soft.NearLimits = selected.nearLimits })
	return nil
}
