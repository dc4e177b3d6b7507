package postgresha

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const image = "postgres-ha:1"

// pythonPackages are Patroni and the packages that it imports.
var pythonPackages = []string{
	"patroni", "etcd", "dateutil", "dns", "pkg_resources", "psutil", "psycopg2", "six.py", "urllib3", "yaml",
	"cdiff", "click", "prettytable", "wcwidth", "ydiff",
}

// newImage returns the equivalent of the example's Dockerfile. It copies the machine's packages, so it needs no registry.
func newImage(t *testing.T) rig.Image {
	if _, err := exec.LookPath("patroni"); err != nil {
		t.Fatalf("%v; install Patroni with build/deps.sh test-all", err)
	}
	img := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), image))
	bin := img.Env["PATH"]
	var programs []string
	for _, name := range []string{"etcd", "etcdctl", "cat", "env", "grep", "mkdir", "mktemp", "mv", "rm", "sleep",
		"sync"} {
		programs = append(programs, "/usr/bin/"+name)
	}
	for _, name := range []string{"pg_basebackup", "pg_controldata", "pg_ctl", "pg_rewind", "pg_waldump", "../lib/libpqwalreceiver.so"} {
		programs = append(programs, filepath.Join(bin, name))
	}
	maps.Copy(img.Copies, stage.PythonFiles(t, pythonPackages...))
	maps.Copy(img.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), programs...)))
	img.Copies["/usr/bin/patroni"] = "/usr/bin/patroni"
	img.Copies["/usr/bin/patronictl"] = "/usr/bin/patronictl"
	addLocale(t, &img)
	img.Binary, img.Env["PATH"] = "/usr/bin/env", bin+":/usr/local/bin:/usr/bin:/bin" // env runs the command
	img.Dirs = []string{"/tmp", "/var/lib/postgresql"}
	return img
}

// addLocale builds and selects the Dockerfile's locale.
func addLocale(t *testing.T, img *rig.Image) {
	const folder = "/usr/lib/locale"
	root := t.TempDir()
	if err := os.MkdirAll(root+folder, 0o700); err != nil {
		t.Fatal(err)
	}
	args := strings.Fields(find(t, dockerfile, `localedef (.*) \\`))
	if out, err := exec.CommandContext(t.Context(), "localedef", append(args, "--prefix", root)...).CombinedOutput(); err != nil {
		t.Fatalf("localedef: %v: %s; install the locales with build/deps.sh test-all", err, out)
	}
	img.Copies[folder+"/locale-archive"] = root + folder + "/locale-archive"
	img.Env["LANG"] = find(t, dockerfile, `ENV LANG=(.*)`)
}
