// Package worktree edits the user's clone of the fleet repository.
//
// A command reads the files from a Tree, and states its changes and their scope in an Edit. Tree.Apply compiles the
// deployments before and after the changes, and writes nothing if a service outside of the scope would change.
package worktree

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// Tree holds the files of a clone as git would stage them. They can differ from the files on disk, for example in their
// line endings.
type Tree struct {
	Dir   string
	Files []dryrun.File
	// Unreadable is the error of Open. Such a tree reads its files from disk, and cannot tell the effects of an edit.
	Unreadable error
}

// Open reads the clone whose root is dir. It returns a tree even with an error.
func Open(ctx context.Context, dir string) (*Tree, error) {
	files, err := cli.ReadTree(ctx, dir)
	return &Tree{Dir: dir, Files: files, Unreadable: err}, err
}

// ReadFile returns the content of a file. It reads a file from disk if git ignores it, or if it does not affect a cluster.
func (t *Tree) ReadFile(name string) ([]byte, error) {
	if at := slices.IndexFunc(t.Files, func(f dryrun.File) bool { return f.Path == name }); at >= 0 {
		return slices.Clone(t.Files[at].Data), nil
	}
	return os.ReadFile(filepath.Join(t.Dir, name))
}

// Folder returns the regular files below a folder, by their paths in that folder.
func (t *Tree) Folder(prefix string) composeedit.Files {
	files := composeedit.Files{}
	for _, f := range t.Files {
		if name, found := strings.CutPrefix(f.Path, prefix+"/"); found && f.Mode != dryrun.Symlink {
			files[name] = f.Data
		}
	}
	return files
}

// FolderChanges returns the changes that give a folder the given files, sorted by path. The removals come last.
func (t *Tree) FolderChanges(prefix string, files composeedit.Files) (changes []cli.FileChange) {
	original := t.Folder(prefix)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if old, existed := original[name]; !existed || !bytes.Equal(old, files[name]) {
			changes = append(changes, cli.FileChange{Path: path.Join(prefix, name), Data: files[name], IsNew: !existed})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(original)) {
		if _, isKept := files[name]; !isKept {
			changes = append(changes, cli.FileChange{Path: path.Join(prefix, name), Remove: true})
		}
	}
	return changes
}

// with returns the files after the changes.
func (t *Tree) with(changes []cli.FileChange) []dryrun.File {
	files := map[string]dryrun.File{}
	for _, f := range t.Files {
		files[f.Path] = f
	}
	for _, c := range changes {
		if c.Remove {
			delete(files, c.Path)
		} else if dryrun.Relevant(c.Path) {
			files[c.Path] = dryrun.File{Path: c.Path, Mode: cmp.Or(files[c.Path].Mode, dryrun.Plain), Data: c.Data}
		}
	}
	return slices.Collect(maps.Values(files))
}
