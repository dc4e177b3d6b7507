package rig

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// toolFolders are searched before the PATH. build/deps.sh installs the programs of conda-forge in the first, and Debian
// keeps Docker Compose 2 in the second.
var toolFolders = []string{"/usr/local/lib/jaco-tools/bin", "/usr/libexec/docker/cli-plugins"}

// Tool returns the path of a program that is not in every Debian release. It skips the test if the program is missing.
func Tool(t *testing.T, name string) string {
	t.Helper()
	for _, folder := range append(toolFolders, "") {
		if path, err := exec.LookPath(filepath.Join(folder, name)); err == nil {
			return path
		}
	}
	t.Skipf("on purpose: %s is not installed; build/deps.sh test-all installs it from conda-forge if micromamba exists", name)
	return ""
}
