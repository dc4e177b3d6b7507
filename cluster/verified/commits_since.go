package verified

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// minCommitPrefix is the length of the shortest abbreviated hash that CommitsSince accepts.
const minCommitPrefix = 7

// BranchCommit is an accepted commit of the branch.
type BranchCommit struct {
	ID      string
	Subject string // first line of the commit message
	// Supersedes is set if the commit changes an image tag that the first commit of the list had
	// set for the deployment.
	Supersedes bool
}

// CommitsSince returns the commit with the given hash prefix, followed by its descendants up to the
// view's accepted commit. It follows only first parents, and returns nil if the commit is not among
// the newest RecentCommits accepted commits.
func CommitsSince(s *cluster.Snapshot, view *View, prefix, deployment string) []BranchCommit {
	if view == nil || len(prefix) < minCommitPrefix {
		return nil
	}
	commits := firstParents(s.CurrentObjects(), view.Commit, strings.ToLower(prefix))
	file := path.Join("deployments", deployment, desired.ImagesFile)
	if a := view.Deployments[deployment]; a != nil && a.Environment != "" {
		file = path.Join("deployments", a.Folder, desired.EnvironmentPath(a.Environment, desired.ImagesFile))
	}
	src := s.CurrentObjects()
	if len(commits) > 0 && !hasTrees(s, commits[0]) {
		src = s.Evidence()
	}
	var (
		list  []BranchCommit
		first imageChange
	)
	for i, c := range commits {
		change := readImageChange(src, c, file)
		if i == 0 {
			// A build whose images are unchanged edits only a comment, and may stand for any variable.
			first, first.unknown = change, change.edited && len(change.variables) == 0
		}
		list = append(list, BranchCommit{ID: c.ID.String(), Subject: cluster.TextOf(c).Subject, Supersedes: i > 0 && change.overlaps(first)})
	}
	return list
}

// hasTrees reports whether the state still has the root trees of a commit and of its first parent.
func hasTrees(s *cluster.Snapshot, c *signing.Commit) bool {
	if len(c.Parents) > 0 {
		if parent, err := signing.ReadCommit(s.CurrentObjects(), c.Parents[0]); err == nil && !s.HasObject(parent.Tree) {
			return false
		}
	}
	return s.HasObject(c.Tree)
}

// firstParents returns the commits from the commit with the given prefix to head, oldest first.
func firstParents(src signing.Source, head signing.Hash, prefix string) []*signing.Commit {
	var commits []*signing.Commit
	for id := head; len(commits) < cluster.RecentCommits; {
		commit, err := signing.ReadCommit(src, id)
		if err != nil { // the state has no commits from before the anchor
			return nil
		}
		commits = append(commits, commit)
		if strings.HasPrefix(id.String(), prefix) {
			slices.Reverse(commits)
			return commits
		}
		if len(commit.Parents) == 0 {
			return nil
		}
		id = commit.Parents[0]
	}
	return nil
}

// imageChange describes how a commit changes a desired.ImagesFile.
type imageChange struct {
	edited    bool
	variables []string // the variables that have a new value
	// unknown is set if the file has changed but its content is not in the state. Nodes receive
	// only the files of approved revisions.
	unknown bool
}

// overlaps reports whether both changes may affect the same variable.
func (c imageChange) overlaps(other imageChange) bool {
	if !c.unknown && len(c.variables) == 0 || !other.unknown && len(other.variables) == 0 {
		return false
	}
	return c.unknown || other.unknown || slices.ContainsFunc(c.variables, func(v string) bool { return slices.Contains(other.variables, v) })
}

func readImageChange(src signing.Source, c *signing.Commit, file string) imageChange {
	if len(c.Parents) == 0 {
		return imageChange{}
	}
	parent, err := signing.ReadCommit(src, c.Parents[0])
	if err != nil {
		return imageChange{}
	}
	before, beforeErr := findBlob(src, parent.Tree, file)
	after, afterErr := findBlob(src, c.Tree, file)
	if errors.Join(beforeErr, afterErr) != nil || before == after { // the state may lack the trees of unchanged folders
		return imageChange{}
	}
	old, beforeErr := fs.ReadFile(signing.NewTreeFS(src, parent.Tree), file)
	text, afterErr := fs.ReadFile(signing.NewTreeFS(src, c.Tree), file)
	if beforeErr != nil && !before.IsZero() || afterErr != nil {
		return imageChange{edited: true, unknown: true}
	}
	change := imageChange{edited: true}
	oldTags := desired.ImageTags(string(old))
	for variable, tag := range desired.ImageTags(string(text)) {
		if tag != oldTags[variable] {
			change.variables = append(change.variables, variable)
		}
	}
	return change
}

// findBlob returns the id of the entry at a path of a tree, or zero if there is no such entry.
func findBlob(src signing.Source, id signing.Hash, file string) (signing.Hash, error) {
	for name := range strings.SplitSeq(file, "/") {
		entries, err := signing.ReadTree(src, id)
		i := slices.IndexFunc(entries, func(e signing.TreeEntry) bool { return e.Name == name })
		if i < 0 {
			return signing.Hash{}, err
		}
		id = entries[i].ID
	}
	return id, nil
}
