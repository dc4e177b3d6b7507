package plan

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// patchTree holds the files of a clone, and the edits of a patch. It never writes to the clone.
type patchTree struct {
	dir      string
	original []dryrun.File
	files    map[string]dryrun.File // with the edits, by path
}

func newPatchTree(dir string, files []dryrun.File) *patchTree {
	t := &patchTree{dir: dir, original: files, files: map[string]dryrun.File{}}
	for _, f := range files {
		t.files[f.Path] = f
	}
	return t
}

// requireCommits returns an error if HEAD is behind one of the commits. It ignores empty hashes.
func (t *patchTree) requireCommits(ctx context.Context, hashes []string) error {
	clone := worktree.Tree{Dir: t.dir}
	for _, hash := range hashes {
		if hash == "" {
			continue
		}
		id, err := signing.ParseHash(hash)
		if err != nil {
			return fmt.Errorf("the cluster names no valid commit: %w", err)
		}
		if clone.IsBehind(ctx, id) {
			return cli.WithHint(fmt.Errorf("no patch: this clone is behind the cluster: HEAD does not contain commit %s", id.Short()),
				"Run `git pull`, or merge the cluster's branch into yours, and try again.")
		}
	}
	return nil
}

func (t *patchTree) write(path string, data []byte) {
	t.files[path] = dryrun.File{Path: path, Mode: cmp.Or(t.files[path].Mode, dryrun.Plain), Data: data}
}

// folder returns the regular files below a folder.
func (t *patchTree) folder(prefix string) composeedit.Files {
	edited := worktree.Tree{Files: slices.Collect(maps.Values(t.files))}
	return edited.Folder(prefix)
}

// open returns the edited files as a tree.
func (t *patchTree) open() (*fleet.Tree, error) {
	return cli.OpenFiles(slices.Collect(maps.Values(t.files)))
}

// drafts returns the deployments of a cluster with the given environments, as the edited files define them.
func (t *patchTree) drafts(environments []string) (map[string]fleet.Draft, error) {
	tree, err := t.open()
	if err != nil {
		return nil, err
	}
	return tree.Drafts(environments)
}

// changed returns the sorted paths of the edited files.
func (t *patchTree) changed() (paths []string) {
	before := newPatchTree(t.dir, t.original).files
	for path, f := range t.files {
		if !bytes.Equal(before[path].Data, f.Data) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// changes returns the edits.
func (t *patchTree) changes() (changes []cli.FileChange) {
	before := newPatchTree(t.dir, t.original).files
	for _, path := range t.changed() {
		_, exists := before[path]
		changes = append(changes, cli.FileChange{Path: path, Data: t.files[path].Data, IsNew: !exists})
	}
	return changes
}

// check returns the effects of the edits; see worktree.Edit for the parameters.
func (t *patchTree) check(ctx context.Context, cluster *worktree.Cluster, allows func(worktree.Effect) bool) (*worktree.Result, error) {
	e := worktree.Edit{Allows: allows, Advice: "Make the edit manually, in a file that only its environment reads.", Cluster: cluster}
	e.Changes = t.changes()
	clone := worktree.Tree{Dir: t.dir, Files: t.original}
	return clone.Check(ctx, e)
}

// diff returns the edits in the format of git diff.
func (t *patchTree) diff(ctx context.Context) []byte {
	prefix, _ := (&cli.Clone{Dir: t.dir}).Output(ctx, "rev-parse", "--show-prefix") // empty outside of a repository
	before := newPatchTree(t.dir, t.original).files
	var patch bytes.Buffer
	for _, path := range t.changed() {
		from, to := quotePatchPath("a/"+prefix+path), quotePatchPath("b/"+prefix+path)
		fmt.Fprintf(&patch, "diff --git %s %s\n", from, to)
		old, exists := before[path]
		if !exists {
			from = "/dev/null"
			patch.WriteString("new file mode 100644\n")
		}
		_, rest, _ := bytes.Cut(diff.Diff(from, old.Data, to, t.files[path].Data), []byte("\n")) // the first line is not git's
		patch.Write(rest)
	}
	return patch.Bytes()
}

func quotePatchPath(path string) string {
	if strings.ContainsAny(path, " \t\n\"\\") {
		return strconv.Quote(path)
	}
	return path
}

func (t *patchTree) isCurrentDirectory() bool {
	here, err := os.Stat(".")
	root, rootErr := os.Stat(t.dir)
	return err == nil && rootErr == nil && os.SameFile(here, root)
}

// pathOf returns a path of the repository as the user would type it in the current directory.
func (t *patchTree) pathOf(path string) string {
	if t.isCurrentDirectory() {
		return path
	}
	return filepath.Join(t.dir, path)
}
