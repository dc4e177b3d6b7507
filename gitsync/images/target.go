package images

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const deployments = "deployments"

// Target is a deployment's folder, and one of its environments if it has any.
type Target struct {
	Folder, Environment string
}

// String returns the name that users write: shop or shop@prod.
func (t Target) String() string { return signing.QualifiedName(t.Folder, t.Environment) }

// file returns the path of the file to which the bot writes the target's tags.
func (t Target) file() string {
	if t.Environment == "" {
		return path.Join(deployments, t.Folder, desired.ImagesFile)
	}
	return path.Join(deployments, t.Folder, desired.EnvironmentPath(t.Environment, desired.ImagesFile))
}

// snapshot is the content of the repository at one commit.
type snapshot struct {
	src    signing.Source
	commit *signing.Commit
	files  fs.FS
	// trust is the policy in force. It is nil if the history has no valid trust.yaml, and trustErr
	// then holds the reason. A dry run works without a trust policy.
	trust    *signing.Trust
	trustErr error
	// isPolicyUnverified is set if trust is the branch's trust.yaml, which may lack approvals.
	isPolicyUnverified bool
	// cluster is nil if no cluster that follows the branch has answered.
	cluster *ClusterState
}

// at returns the content of another commit, under the same policy.
func (s *snapshot) at(id signing.Hash) (*snapshot, error) {
	other, err := readSnapshot(s.src, id, s.trust)
	if err != nil {
		return nil, err
	}
	other.trustErr = s.trustErr
	other.isPolicyUnverified = s.isPolicyUnverified
	other.cluster = s.cluster
	return other, nil
}

func readSnapshot(src signing.Source, id signing.Hash, trust *signing.Trust) (*snapshot, error) {
	commit, err := signing.ReadCommit(src, id)
	if err != nil {
		return nil, fmt.Errorf("read the repository: %w", err)
	}
	return &snapshot{src: src, commit: commit, files: signing.NewTreeFS(src, commit.Tree), trust: trust}, nil
}

// findEntry returns the entry at a path of a tree. Its ID is zero if the path does not exist.
func findEntry(src signing.Source, tree signing.Hash, name string) (signing.TreeEntry, error) {
	entry := signing.TreeEntry{Mode: signing.ModeTree, ID: tree}
	for part := range strings.SplitSeq(name, "/") {
		if entry.Mode != signing.ModeTree {
			return signing.TreeEntry{}, nil
		}
		entries, err := signing.ReadTree(src, entry.ID)
		i := slices.IndexFunc(entries, func(e signing.TreeEntry) bool { return e.Name == part })
		if i < 0 {
			return signing.TreeEntry{}, err
		}
		entry = entries[i]
	}
	return entry, nil
}

// folder returns the tree of a deployment's folder, or zero if there is no such folder.
func (s *snapshot) folder(name string) (signing.Hash, error) {
	entry, err := findEntry(s.src, s.commit.Tree, deployments+"/"+name)
	if entry.Mode != signing.ModeTree {
		return signing.Hash{}, err
	}
	return entry.ID, nil
}

// targets returns one target for each environment of a folder, or one target without an
// environment. It returns nil if the folder does not exist.
func (s *snapshot) targets(folder string) ([]Target, error) {
	tree, err := s.folder(folder)
	if tree.IsZero() {
		return nil, err
	}
	var environments []string
	if s.trust != nil {
		if environments, err = s.trust.EnvironmentsOf(s.src, tree); err != nil {
			return nil, err
		}
	}
	if len(environments) == 0 {
		return []Target{{Folder: folder}}, nil
	}
	targets := make([]Target, len(environments))
	for i, environment := range environments {
		targets[i] = Target{folder, environment}
	}
	return targets, nil
}

// checkTarget returns an error that lists the valid names if the target does not exist.
func (s *snapshot) checkTarget(t Target) error {
	targets, err := s.targets(t.Folder)
	switch {
	case err != nil || slices.Contains(targets, t):
		return err
	case len(targets) == 0:
		return fmt.Errorf("commit %s has no folder %s/%s", s.commit.ID.Short(), deployments, t.Folder)
	case targets[0].Environment == "" && s.trust != nil && s.trust.Declares(t.Environment):
		return fmt.Errorf("%s has no environments; create %s, or write only %[1]s for the deployment in a cluster's first environment",
			t.Folder, path.Dir(t.file()))
	case targets[0].Environment == "":
		return fmt.Errorf("%s has no environments; declare %s under environments in trust.yaml, and create %s", t.Folder, t.Environment, path.Dir(t.file()))
	}
	names := make([]string, len(targets))
	for i, valid := range targets {
		names[i] = valid.String()
	}
	if t.Environment != "" && s.trust.Declares(t.Environment) {
		return fmt.Errorf("%s has environments; name one of %s, or create %s", t.Folder, strings.Join(names, ", "), path.Dir(t.file()))
	}
	return fmt.Errorf("%s has environments; name one of %s", t.Folder, strings.Join(names, ", "))
}

// variables returns the x-jaco-update settings of all of the target's services.
func (s *snapshot) variables(t Target) ([]desired.ImageUpdate, error) {
	prefix := path.Join(deployments, t.Folder)
	files, err := fs.Sub(s.files, prefix)
	if err != nil {
		return nil, err
	}
	return desired.ImageVariables(files, t.Folder, prefix, t.Environment)
}

// countUntracked returns the number of the target's services without x-jaco-update. It is 0 if the files are invalid.
func (s *snapshot) countUntracked(t Target) (count int) {
	prefix := path.Join(deployments, t.Folder)
	files, err := fs.Sub(s.files, prefix)
	if err != nil {
		return 0
	}
	sources, _ := desired.ImageSources(files, t.Folder, prefix, t.Environment)
	for _, source := range sources {
		if !source.Updated {
			count++
		}
	}
	return count
}

// text returns the content of the target's file, or "" if the file does not exist.
func (s *snapshot) text(t Target) (string, error) {
	data, err := fs.ReadFile(s.files, t.file())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read %s: %w", t.file(), err)
	}
	return string(data), nil
}
