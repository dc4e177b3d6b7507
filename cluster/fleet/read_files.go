package fleet

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// WithoutReadFiles removes the files that a deployment reads in any environment from a list of paths in the repository.
// An invalid deployment counts as a reader of all its files, because the compiler stops early.
func (t *Tree) WithoutReadFiles(files []string) []string {
	drafts, _ := t.AllDrafts() // an invalid tree has no drafts
	for _, draft := range drafts {
		if !slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(file, draft.Path()+"/") }) {
			continue
		}
		read := map[string]bool{}
		_, err := draft.compileWatched(read)
		isInvalid := err != nil && !draft.OnlyIfRunning
		files = slices.DeleteFunc(files, func(file string) bool { return read[file] || isInvalid && draft.has(file) })
	}
	return files
}

// has reports whether a path in the repository is one of the draft's files.
func (d Draft) has(file string) bool {
	name, isInFolder := strings.CutPrefix(file, d.Path()+"/")
	_, err := fs.Stat(d.files, name)
	return isInFolder && err == nil
}

// compileWatched is like Compile, and adds the paths of the files that it reads to read. An environment's file also
// adds the shared file that it replaces.
func (d Draft) compileWatched(read map[string]bool) (*desired.Deployment, error) {
	d.files = watchedFS{FS: d.files, onRead: func(name string) {
		replaced := strings.TrimPrefix(name, desired.EnvironmentPath(d.Environment, "")+"/")
		read[path.Join(d.Path(), name)] = true
		read[path.Join(d.Path(), replaced)] = true
	}}
	return d.Compile()
}

// watchedFS calls onRead for each file whose content is read.
type watchedFS struct {
	fs.FS
	onRead func(name string)
}

// ReadFile implements fs.ReadFileFS.
func (w watchedFS) ReadFile(name string) ([]byte, error) {
	w.onRead(name)
	return fs.ReadFile(w.FS, name)
}
