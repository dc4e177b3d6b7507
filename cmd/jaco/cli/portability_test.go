package cli

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// TestPlanReadsWhatGitWouldCommit uses a clone with the settings of Git for Windows: CRLF line
// endings, no executable bits and no symbolic links.
func TestPlanReadsWhatGitWouldCommit(t *testing.T) {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	origin, clone := t.TempDir(), filepath.Join(t.TempDir(), "my fleet")
	git := func(dir string, args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", dir, "-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	write := func(dir, name, content string, mode fs.FileMode) {
		t.Helper()
		path := filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, []byte(content), mode))
		check(t, os.Chmod(path, mode))
	}
	write(origin, "trust.yaml", "version: 1\n", 0o644)
	write(origin, "deployments/web/compose.yaml", "services:\n  web: {image: web}\n", 0o644)
	write(origin, "deployments/web/start.sh", "#!/bin/sh\n", 0o755)
	write(origin, "deployments/web/old.txt", "old\n", 0o644)
	write(origin, "deployments/web/logo.bin", "\x00\r\n", 0o644)
	check(t, os.Symlink("start.sh", filepath.Join(origin, "deployments/web/link")))
	git(origin, "init", "-q")
	git(origin, "add", ".")
	git(origin, "commit", "-qm", "first")
	git(origin, "clone", "-q", "-c", "core.autocrlf=true", "-c", "core.symlinks=false", ".", clone)
	git(clone, "config", "core.fileMode", "false")
	write(clone, "deployments/web/start.sh", "#!/bin/sh\r\nexec web\r\n", 0o644)
	write(clone, "deployments/web/größe.txt", "new\r\n", 0o755)
	write(clone, "deployments/web/.DS_Store", "ignored", 0o644)
	write(clone, ".git/info/exclude", ".DS_Store\n", 0o644)
	check(t, os.Remove(filepath.Join(clone, "deployments/web/old.txt")))

	state := func() string {
		return git(clone, "ls-files", "--stage") + git(clone, "count-objects", "-v")
	}
	before := state()
	files, err := ReadTree(t.Context(), clone)
	check(t, err)
	if diff := cmp.Diff(before, state()); diff != "" {
		t.Errorf("the plan changed the repository:\n%s", diff)
	}
	tree, err := dryrun.NewTree(files)
	check(t, err)
	git(clone, "add", "--all")
	if want := git(clone, "write-tree"); tree.Root.String() != want {
		t.Errorf("the plan has tree %s, but git commits %s; files: %q", tree.Root, want, files)
	}
}

func TestMissingSocketExplainsRemoteAccess(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	present := filepath.Join(t.TempDir(), "jaco.sock")
	check(t, os.WriteFile(present, nil, 0o600))
	for _, test := range []struct {
		goos, socket string
		explicit     bool
		want         string
	}{
		{"linux", present, false, "<nil>"},
		{"linux", present + ".missing", false, "the socket does not exist\nTo read from a cluster, set JACO_SERVER"},
		{"darwin", present + ".missing", false, "only on Linux\nTo read from a cluster, set JACO_SERVER"},
		{"windows", present + ".missing", false, "only on Linux\nTo read from a cluster, set JACO_SERVER"},
		{"darwin", present, true, "<nil>"},
	} {
		global := Flags{Socket: test.socket, Changed: func(string) bool { return test.explicit }}
		if got := fmt.Sprint(global.checkSocket(test.goos)); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestTokenFileFromWindows(t *testing.T) {
	token, err := rpc.NewToken(strings.NewReader(strings.Repeat("x", 100)), cluster.TokenRead, [32]byte{1}, [32]byte{})
	check(t, err)
	line := "\ufeff" + token.Text() + "\r\n"
	var utf16 []byte
	for _, r := range line {
		utf16 = binary.LittleEndian.AppendUint16(utf16, uint16(r))
	}
	for name, content := range map[string][]byte{"utf8": []byte(line), "utf16": utf16} {
		path := filepath.Join(t.TempDir(), name)
		check(t, os.WriteFile(path, content, 0o600))
		if got, err := ReadToken(path, nil, cluster.TokenRead); err != nil || got != token {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
