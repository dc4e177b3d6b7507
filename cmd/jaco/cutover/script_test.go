package cutover

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// fakeJaco represents a cluster that has accepted the branch main of the repository $REMOTE. The git host does not
// respond to it, and only the deployment "shop" is healthy.
const fakeJaco = `#!/bin/sh
accepted=$(git -C "$REMOTE" rev-parse main)
case "$*" in
"status plan --exit-code") git diff --quiet "$accepted" -- deployments ;;
"status sync -o json") printf '{\n  "accepted": "%s",\n  "claim": 1\n}\n' "$accepted" ;;
"status shop --exit-code") ;;
"status "*) exit 3 ;;
esac
`

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startScript runs cutover.sh in a clone, with a fake jaco and docker. It returns the script's output.
func startScript(t *testing.T, git *rig.Git, remote, clone string, plan *Plan) *bufio.Reader {
	bin := t.TempDir()
	check(t, os.WriteFile(filepath.Join(bin, "jaco"), []byte(fakeJaco), 0o700))
	check(t, os.WriteFile(filepath.Join(bin, "docker"), []byte("#!/bin/sh\n"), 0o700))
	check(t, os.WriteFile(filepath.Join(clone, "cutover.sh"), rig.Must[[]byte](t)(plan.Script()), 0o600))
	cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(clone, "cutover.sh"))
	cmd.Env = append(git.Env(), "REMOTE="+remote, "PATH="+bin+":"+os.Getenv("PATH"))
	out := rig.Must[io.ReadCloser](t)(cmd.StdoutPipe())
	cmd.Stderr = cmd.Stdout
	check(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	return bufio.NewReader(out)
}

// TestScriptAdvisesPull runs the command that the waiting script prints, and checks that the cutover then completes.
func TestScriptAdvisesPull(t *testing.T) {
	for name, hasOwnCommit := range map[string]bool{"behind": false, "diverged": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, git := t.Context(), rig.StartGit(t)
			key := rig.Must[*rig.Key](t)(git.NewSSHKey(ctx, "alice", "ed25519"))
			commit := func(repo *rig.Repo, file string) {
				rig.Must[string](t)(repo.CommitFiles(ctx, map[string]string{file: "text"}, rig.CommitOptions{Message: file, Key: key}))
			}
			remote := filepath.Join(t.TempDir(), "fleet.git")
			check(t, git.InitBare(ctx, remote))
			laptop := rig.Must[*rig.Repo](t)(git.Clone(ctx, remote, ""))
			commit(laptop, "README.md")
			check(t, laptop.Push(ctx))
			node := rig.Must[*rig.Repo](t)(git.Clone(ctx, remote, ""))
			check(t, node.SignWith(ctx, key))
			rig.Must[string](t)(node.Git(ctx, "config", "commit.gpgsign", "false"))
			commit(laptop, "deployments/shop/password")
			check(t, laptop.Push(ctx))
			if hasOwnCommit {
				commit(node, "deployments/blog/compose.yaml")
			}
			check(t, node.Write(map[string]string{"README.md": "an uncommitted edit"}))

			out := startScript(t, git, remote, node.Dir, new(Plan))
			line := rig.Must[string](t)(out.ReadString('\n'))
			_, remedy, found := strings.Cut(line, "run this there: ")
			if !found {
				t.Fatalf("the script advises no command: %s", line)
			}
			rig.Must[string](t)(node.Shell(ctx, remedy))
			if hasOwnCommit {
				if line := rig.Must[string](t)(out.ReadString('\n')); !strings.Contains(line, "commit and push them") {
					t.Fatalf("before the push, the script prints: %s", line)
				}
				rig.Must[string](t)(node.Shell(ctx, "git cat-file commit HEAD | grep -q ^gpgsig && git push"))
			}
			if rest := string(rig.Must[[]byte](t)(io.ReadAll(out))); !strings.Contains(rest, "The cutover is complete") {
				t.Errorf("after the remedy, the script prints:\n%s", rest)
			}
		})
	}
}

func TestCheckDoesNotNeedTheGitHost(t *testing.T) {
	for deployment, want := range map[string]string{"shop": "The cutover is complete", "blog": "The cutover has failed its check"} {
		t.Run(deployment, func(t *testing.T) {
			t.Parallel()
			ctx, git := t.Context(), rig.StartGit(t)
			remote := filepath.Join(t.TempDir(), "fleet.git")
			check(t, git.InitBare(ctx, remote))
			node := rig.Must[*rig.Repo](t)(git.Clone(ctx, remote, ""))
			rig.Must[string](t)(node.CommitFiles(ctx, map[string]string{"README.md": "text"}, rig.CommitOptions{Message: "Start"}))
			check(t, node.Push(ctx))
			out := startScript(t, git, remote, node.Dir, &Plan{Awaited: []string{deployment}})
			if printed := string(rig.Must[[]byte](t)(io.ReadAll(out))); !strings.Contains(printed, want) {
				t.Errorf("the script prints:\n%s\nwant %q", printed, want)
			}
		})
	}
}
