package agent

import (
	"cmp"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
)

// An embedded database, such as SQLite, does not change into its directory, but keeps its file open. A program may open
// that file late, so an update does not wait for it. It fails if a file of that name is open outside of the mount instead.

// dataFileOf returns a data file among the files that a container has open for writing, or "". The file is in the given
// mount, unless that is zero.
func dataFileOf(c *engine.Container, written []string, in engine.Mount) string {
	files := slices.DeleteFunc(slices.Clone(written), func(file string) bool {
		mount := mountOfPath(c, file)
		isData := mount.Writable && !slices.Contains([]string{".log", ".pid", ".lock"}, path.Ext(file))
		return !isData || mount != cmp.Or(in, mount) || namesakeOf(c, written, file, mount) != ""
	})
	if len(files) == 0 {
		return ""
	}
	return slices.Min(files) // app.db sorts before app.db-wal
}

// namesakeOf returns a written file that has the base name of the given file, but is not in the given mount, or "".
func namesakeOf(c *engine.Container, written []string, file string, mount engine.Mount) string {
	for _, other := range written {
		if path.Base(other) == path.Base(file) && mountOfPath(c, other) != mount {
			return other
		}
	}
	return ""
}

// movedFile returns the file that the new container writes in place of its predecessor's data file, or "".
func (u *directoryUpdate) movedFile(lister engine.ProcessLister) string {
	if u.File == "" {
		return ""
	}
	written := lister.WrittenFiles(u.container)
	if slices.Contains(written, u.File) {
		return ""
	}
	return namesakeOf(u.container, written, u.File, u.Mount)
}
