package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestReadmeInstallsTheCLI(t *testing.T) {
	if testing.Short() {
		t.Skip("on purpose: -short; links the CLI")
	}
	line := regexp.MustCompile(`(?m)^go install .*$`).Find(rig.Must[[]byte](t)(os.ReadFile("../../README.md")))
	bin := t.TempDir()
	command := exec.CommandContext(t.Context(), "sh", "-c", string(line)+" && "+filepath.Join(bin, "jaco")+" version")
	command.Dir = "../.."
	command.Env = append(os.Environ(), "GOBIN="+bin)
	if out, err := command.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", line, err, out)
	}
}
