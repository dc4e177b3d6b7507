package postgresha

import (
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const image = "postgres-ha:1"

// pythonPackages are Patroni and the packages that it imports.
var pythonPackages = []string{"patroni", "etcd", "dateutil", "dns", "pkg_resources", "psutil", "psycopg2", "six.py", "urllib3", "yaml"}

// newImage returns the equivalent of the example's Dockerfile. It copies the machine's packages, so it needs no registry.
func newImage(t *testing.T) rig.Image {
	if _, err := exec.LookPath("patroni"); err != nil {
		t.Fatalf("%v; install Patroni with build/deps.sh test-all", err)
	}
	img := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), image))
	bin := img.Env["PATH"]
	programs := []string{"/usr/bin/python3", "/usr/bin/etcd", "/usr/bin/etcdctl", "/usr/bin/cat", "/usr/bin/grep", "/usr/bin/rm", "/usr/bin/sleep", "/usr/bin/env"}
	for _, name := range []string{"pg_basebackup", "pg_controldata", "pg_ctl", "pg_rewind", "pg_waldump", "../lib/libpqwalreceiver.so"} {
		programs = append(programs, filepath.Join(bin, name))
	}
	trees := rig.Must[[]string](t)(filepath.Glob("/usr/lib/python3.*"))
	for _, name := range pythonPackages {
		trees = append(trees, rig.Must[[]string](t)(filepath.Glob("/usr/lib/python3/dist-packages/"+name+"*"))...)
	}
	for _, tree := range trees {
		err := filepath.WalkDir(tree, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
			case entry.IsDir() && (entry.Name() == "__pycache__" || strings.HasPrefix(entry.Name(), "config-")):
				return fs.SkipDir
			case strings.HasSuffix(path, ".so"):
				programs = append(programs, path)
			case entry.Type().IsRegular():
				img.Copies[path] = path
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	maps.Copy(img.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), programs...)))
	img.Copies["/usr/bin/patroni"] = "/usr/bin/patroni"
	img.Binary, img.Env["PATH"] = "/usr/bin/env", bin+":/usr/bin:/bin" // env runs the command
	img.Dirs = []string{"/tmp", "/var/lib/postgresql"}
	return img
}
