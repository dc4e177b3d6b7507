package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// condaDatabases has MySQL and the newest PostgreSQL; see build/deps.sh.
const condaDatabases = "/usr/local/lib/jaco-databases/bin"

// server is a real database server. Its commands get the variables that its container would have.
type server struct {
	t     *testing.T
	kind  desired.Database
	home  string
	env   []string
	shell []string // replaces /bin/sh in a Command
}

func newServer(t *testing.T, kind desired.Database, path string, shell, variables []string) *server {
	// The path of t.TempDir is too long for a socket, and is closed to other users.
	home := rig.Must[string](t)(os.MkdirTemp("", "dump")) //nolint:usetesting // see above
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	if err := os.Chmod(home, 0o777); err != nil {
		t.Fatal(err)
	}
	env := append([]string{"HOME=" + home, "PATH=" + path}, variables...)
	return &server{t: t, kind: kind, home: home, env: env, shell: shell}
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip(gotest.OnPurpose + "starts several database servers")
	}
}

func (s *server) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = s.home
	cmd.Env = s.env
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

// start runs a server until the test ends, and waits until a shell command succeeds.
func (s *server) start(script, isReady string) {
	cmd := s.command(s.t.Context(), "/bin/sh", "-c", "exec "+script+" >server.log 2>&1")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() }) // the server exits because of the signal
	rig.Eventually(s.t, 5*time.Minute, "the server to start", func(context.Context) (bool, string) {
		_, _, status := s.try("", "/bin/sh", "-c", isReady)
		log, _ := os.ReadFile(filepath.Join(s.home, "server.log"))
		return status == 0, string(log)
	})
}

func (s *server) try(input string, args ...string) (stdout, stderr string, status int) {
	var out, problems bytes.Buffer
	cmd := s.command(s.t.Context(), args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &problems
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		s.t.Fatal(err)
	}
	return out.String(), problems.String(), cmd.ProcessState.ExitCode()
}

// run runs a shell command that must succeed.
func (s *server) run(script, input string) string {
	s.t.Helper()
	out, problems, status := s.try(input, "/bin/sh", "-ec", script)
	if status != 0 {
		s.t.Fatalf("%s: exit status %d\n%s", script, status, problems)
	}
	return out
}

func (s *server) tryCommand(c Command, input string) (stdout, stderr string, status int) {
	return s.try(input, append(append([]string{}, s.shell...), c.Args[1:]...)...)
}

func (s *server) dump() string {
	s.t.Helper()
	out, problems, status := s.tryCommand(DumpCommand(&desired.VolumeBackup{Database: s.kind}), "")
	if status != 0 {
		s.t.Fatalf("the dump exits with %d:\n%s", status, problems)
	}
	return out
}

func (s *server) wantDumpFailure(want string) {
	s.t.Helper()
	_, problems, status := s.tryCommand(DumpCommand(&desired.VolumeBackup{Database: s.kind}), "")
	if status == 0 || !strings.Contains(problems, want) {
		s.t.Errorf("the dump exits with %d, want a failure with %q:\n%s", status, want, problems)
	}
}

// tryLoad loads a dump into a volume that has no command of its own.
func (s *server) tryLoad(dump string) (stderr string, status int) {
	s.t.Helper()
	command, found := LoadCommand([]byte(dump[:DumpHeadSize]), nil)
	if !found {
		s.t.Fatalf("no command loads %q", dump[:DumpHeadSize])
	}
	_, stderr, status = s.tryCommand(command, dump)
	return stderr, status
}

func (s *server) load(dump string) {
	s.t.Helper()
	if problems, status := s.tryLoad(dump); status != 0 {
		s.t.Fatalf("the load exits with %d:\n%s", status, problems)
	}
}

func (s *server) wantLoadFailure(dump, want string) {
	s.t.Helper()
	if problems, status := s.tryLoad(dump); status == 0 || !strings.Contains(problems, want) {
		s.t.Errorf("the load exits with %d, want a failure with %q:\n%s", status, want, problems)
	}
}

// want compares the words that a client prints for some statements.
func (s *server) want(client, statements, want string) {
	s.t.Helper()
	if got := strings.Join(strings.Fields(s.run(client, statements)), " "); got != want {
		s.t.Errorf("%s\ngot  %q\nwant %q", statements, got, want)
	}
}

// wantNoLogin checks that a dump fails with a wrong password, and does not print that password.
func (s *server) wantNoLogin(variable string) {
	s.t.Helper()
	wrong := *s
	wrong.env = append(append([]string{}, s.env...), variable+"=hunter2")
	command := DumpCommand(&desired.VolumeBackup{Database: s.kind})
	_, problems, status := wrong.tryCommand(command, "")
	isExplained := strings.Contains(problems, variable) && !strings.Contains(problems, "hunter2")
	if !command.LackedLogin(status) || !isExplained {
		s.t.Errorf("with a wrong password, the dump exits with %d:\n%s", status, problems)
	}
}
