package rig

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// toolFolders are searched before the PATH. build/deps.sh installs the programs of conda-forge in the first, and Debian
// keeps Docker Compose 2 in the second.
var toolFolders = []string{"/usr/local/lib/jaco-tools/bin", "/usr/libexec/docker/cli-plugins"}

// Tool returns the path of a program that build/deps.sh installs. If the program is missing, Tool skips the test.
// That skip fails a run in CI, unless the program needs micromamba and this machine lacks it.
func Tool(t *testing.T, name string) string {
	t.Helper()
	for _, folder := range append(toolFolders, "") {
		if path, err := exec.LookPath(filepath.Join(folder, name)); err == nil {
			return path
		}
	}
	_, err := exec.LookPath("micromamba")
	t.Skip(gotest.MissingReason(name, err == nil))
	return ""
}
