package cluster_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestCopyAdviceNeverOverwrites runs the printed command on a missing, an empty and a filled directory.
func TestCopyAdviceNeverOverwrites(t *testing.T) {
	for setup, want := range map[string]string{"true": "copy", "mkdir db": "copy", "mkdir db && printf real > db/file": "real"} {
		dir := t.TempDir()
		command := strings.Split(cluster.CopyAdvice(filepath.Join(dir, "db"), "n1"), "`")[1]
		sh := exec.CommandContext(t.Context(), "sh", "-c", setup+" && mkdir db.new && printf copy > db.new/file && "+command)
		sh.Dir = dir
		out, _ := sh.CombinedOutput()
		if got, err := os.ReadFile(filepath.Join(dir, "db", "file")); string(got) != want {
			t.Errorf("after %q: the file has %q (%v), want %q\n%s", setup, got, err, want, out)
		}
	}
}
