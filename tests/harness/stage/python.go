package stage

import (
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// PythonFiles returns the entries of rig.Image.Copies for Debian's /usr/bin/python3, with the named modules of its
// packages.
func PythonFiles(t *testing.T, modules ...string) map[string]string {
	t.Helper()
	trees := rig.Must[[]string](t)(filepath.Glob("/usr/lib/python3.*"))
	for _, name := range modules {
		trees = append(trees, rig.Must[[]string](t)(filepath.Glob("/usr/lib/python3/dist-packages/"+name+"*"))...)
	}
	files := map[string]string{}
	programs := []string{"/usr/bin/python3"}
	add := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir() && (entry.Name() == "__pycache__" || strings.HasPrefix(entry.Name(), "config-")):
			return fs.SkipDir
		case strings.HasSuffix(path, ".so"):
			programs = append(programs, path)
		case entry.Type().IsRegular():
			files[path] = path
		}
		return err
	}
	for _, tree := range trees {
		if err := filepath.WalkDir(tree, add); err != nil {
			t.Fatal(err)
		}
	}
	maps.Copy(files, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), programs...)))
	return files
}
