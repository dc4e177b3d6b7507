package postgresha

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	example    = "examples/postgres-ha"
	dockerfile = example + "/Dockerfile"
)

func inRepository(t *testing.T, name string) string {
	return filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), name)
}

// find returns the first group of a pattern's first match in a file of the repository.
func find(t *testing.T, name, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(rig.Must[[]byte](t)(os.ReadFile(inRepository(t, name))))
	if match == nil {
		t.Fatalf("%s has no match for %s", name, pattern)
	}
	return string(match[1])
}

// pg_restore refuses the dump of a newer major version.
func TestVersionMatchesTheOtherExamples(t *testing.T) {
	want := find(t, "examples/app/compose.yaml", `image: postgres:(\d+)`)
	for _, pattern := range []string{` postgresql-(\d+)`, `PATH=/usr/lib/postgresql/(\d+)`} {
		if got := find(t, dockerfile, pattern); got != want {
			t.Errorf("the Dockerfile has version %s in %s, want %s", got, pattern, want)
		}
	}
}

// The first member of etcd is not healthy until a second node has pulled the image.
func TestEtcdWaitsAsLongAsTheGuide(t *testing.T) {
	period := rig.Must[time.Duration](t)(time.ParseDuration(find(t, example+"/compose.yaml", `(?s)\n  etcd:.*?start_period: (\w+)`)))
	wait := rig.Must[time.Duration](t)(time.ParseDuration(find(t, page, `--wait --timeout (\w+)`)))
	if period < wait {
		t.Errorf("etcd's start_period is %s, but the guide waits %s for the first start", period, wait)
	}
}
