package fleet

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// Tree is a state of the repository that may be unapproved, such as the working tree.
type Tree struct {
	// Written is the tree's own trust.yaml. It is not necessarily in force; see Branch.Policy.
	Written *signing.Trust

	source signing.Source
	root   signing.Hash
}

// OpenTree reads the git tree with the given id. It returns an error if the tree has no valid trust.yaml.
func OpenTree(src signing.Source, root signing.Hash) (*Tree, error) {
	trust, err := signing.LoadTreeTrust(src, root)
	if err != nil {
		return nil, err
	}
	return &Tree{Written: trust, source: src, root: root}, nil
}

// OpenCommit is like OpenTree for the tree of a commit.
func OpenCommit(src signing.Source, id signing.Hash) (*Tree, error) {
	commit, err := signing.ReadCommit(src, id)
	if err != nil {
		return nil, err
	}
	return OpenTree(src, commit.Tree)
}

// With returns another git tree, whose folders are read under the same policy.
func (t *Tree) With(src signing.Source, root signing.Hash) *Tree {
	return &Tree{Written: t.Written, source: src, root: root}
}

// Drafts returns the deployments that a cluster with the given environments has in the tree, by name.
func (t *Tree) Drafts(environments []string) (map[string]Draft, error) {
	at, computed, err := t.Written.PositionOfTree(t.source, t.root, environments)
	if err != nil {
		return nil, err
	}
	drafts := map[string]Draft{}
	for name, unit := range at.Units {
		if name == signing.ClusterUnit {
			continue
		}
		files := signing.NewTreeFS(computed.Over(t.source), unit.Tree)
		draft := NewDraft(files, name, cmp.Or(unit.Folder, name), unit.Environment)
		draft.Tree = unit.Tree
		draft.Granted = t.Written.UnitPrivileges(at, name)
		drafts[name] = draft
	}
	if len(environments) == 0 {
		return drafts, nil
	}
	folders, err := signing.UnitsOfTree(t.source, t.root)
	for name, folder := range folders {
		if _, found := drafts[name]; !found && name != signing.ClusterUnit {
			draft := NewDraft(signing.NewTreeFS(t.source, folder.Tree), name, name, "")
			draft.Tree = folder.Tree
			draft.Granted = t.Written.UnitPrivileges(at, name)
			draft.OnlyIfRunning = true
			drafts[name] = draft
		}
	}
	return drafts, err
}

// AllDrafts returns the deployments of every declared environment, by the names that users write.
func (t *Tree) AllDrafts() (map[string]Draft, error) {
	all := map[string]Draft{}
	for _, environments := range singleEnvironments(t.Written) {
		drafts, err := t.Drafts(environments)
		if err != nil {
			return nil, err
		}
		for _, draft := range drafts {
			name := draft.String()
			if draft.OnlyIfRunning {
				name = signing.QualifiedName(draft.Folder, environments[0])
			}
			all[name] = draft
		}
	}
	return all, nil
}

// singleEnvironments returns the environments of one assumed cluster for each environment that a policy declares.
func singleEnvironments(trust *signing.Trust) [][]string {
	if len(trust.Environments) == 0 {
		return [][]string{nil}
	}
	return slices.Collect(slices.Chunk(trust.Environments, 1))
}
