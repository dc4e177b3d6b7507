package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// release holds a version and the paths of its jacod and jaco executables.
type release struct{ version, jacod, jaco string }

// builtReleases caches the results of buildRelease by commit. The suite's tests run sequentially.
var builtReleases = map[string]release{}

// buildRelease builds a released commit, once for all tests. A build takes a minute or more of CPU
// time, so with -short it skips the test unless the commit is the previous release.
func buildRelease(t *testing.T, commit string) release {
	t.Helper()
	skipOlderIfShort(t, commit)
	if _, found := builtReleases[commit]; !found {
		// The suite runner removes its directory of binaries at the end.
		dir := rig.Must[string](t)(os.MkdirTemp(os.Getenv(rig.BinEnv), "release-"))
		bin := rig.Must[string](t)(rig.BuildRelease(t.Context(), commit, dir))
		builtReleases[commit] = release{commit, filepath.Join(bin, "jacod"), filepath.Join(bin, "jaco")}
	}
	return builtReleases[commit]
}

// skipOlderIfShort skips the test with -short, unless the commit is the previous release.
func skipOlderIfShort(t *testing.T, commit string) {
	t.Helper()
	if commit != rig.PreviousRelease {
		stage.Full(t)
	}
}

// presentRelease returns the current code as a release.
func presentRelease(t *testing.T) release {
	return release{"v1.1.0", rig.Must[string](t)(rig.Bin("jacod-new")), rig.Must[string](t)(rig.Bin("jaco"))}
}
