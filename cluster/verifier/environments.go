package verifier

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// checkEnvironments validates the environments that a new cluster pins, against the anchor's policy.
func checkEnvironments(trust *signing.Trust, environments []string) error {
	for i, name := range environments {
		if slices.Contains(environments[:i], name) {
			return fmt.Errorf("duplicate --environment %s", name)
		}
		if !trust.Declares(name) {
			return fmt.Errorf("trust.yaml does not declare the environment %q: add `environments: [%s]` to trust.yaml, and use that commit or a later commit as the anchor",
				name, strings.Join(environments, ", "))
		}
	}
	return nil
}

// WithComputedTrees returns a Source that reads from a repository, and also provides the trees of
// units in environments. Earlier verifications computed those trees, so only the cluster has them.
func (v *Verifier) WithComputedTrees(repository signing.Source) signing.Source {
	if len(v.Record().Position.Environments) == 0 {
		return repository
	}
	return treeFallback{repository, v.config.Objects}
}

// treeFallback reads a tree from the cluster's objects if the repository lacks it.
type treeFallback struct{ repository, stored signing.Source }

// Object implements signing.Source.
func (f treeFallback) Object(id signing.Hash) (signing.Object, error) {
	object, err := f.repository.Object(id)
	if errors.Is(err, signing.ErrNotFound) {
		if tree, failed := f.stored.Object(id); failed == nil && tree.Type == signing.TreeObject {
			return tree, nil
		}
	}
	return object, err
}

// checkComputedTrees returns an error that wraps signing.ErrNotFound if the leader left a computed
// tree of an approved unit out of the evidence. The node could verify the claim without the tree,
// but could not mount the unit's files, or compile the unit after a restart.
func (e *Evaluation) checkComputedTrees(stored signing.Source) error {
	for _, name := range e.Verdict.Approved {
		tree := e.Verdict.Position.Units[name].Tree
		if _, computed := e.Verdict.Computed[tree]; !computed {
			continue
		}
		entries, err := signing.ReadTree(stored, tree)
		for _, entry := range entries {
			if _, computed := e.Verdict.Computed[entry.ID]; computed && err == nil {
				_, err = signing.ReadTree(stored, entry.ID)
			}
		}
		if err != nil {
			return fmt.Errorf("content of %s: %w", name, err)
		}
	}
	return nil
}
