package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// With these arguments, the test binary acts as the installed jacod and as its guard.
const (
	asInstalled = "as-installed"
	asDetached  = "as-detached"
	asGuard     = "as-guard"
	// hangTimeEnv is the environment variable that shortens the guard's timeout. Otherwise the timeout
	// is a minute, so that the guard does not stop a program that is only slow to exit.
	hangTimeEnv = "JACO_TEST_HANG_TIME"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 4 {
		if run := map[string]func(dataDir, version string) error{asInstalled: runInstalled, asDetached: runDetached, asGuard: runGuard}[os.Args[1]]; run != nil {
			if err := run(os.Args[2], os.Args[3]); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
			os.Exit(0)
		}
	}
	os.Exit(m.Run())
}

func runInstalled(dataDir, version string) error {
	p, err := ThisProcess(dataDir, version, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	p.Guard = func(version string) error {
		return StartGuard(context.Background(), "/proc/self/exe", asDetached, dataDir, version)
	}
	p.Enter()
	_, err = os.Stdout.WriteString("installed\n")
	return err
}

func runDetached(dataDir, version string) error {
	return Detach("/proc/self/exe", asGuard, dataDir, version)
}

func runGuard(dataDir, version string) error {
	hangTime, err := time.ParseDuration(cmp.Or(os.Getenv(hangTimeEnv), "1m"))
	if err != nil {
		return err
	}
	return NewStore(dataDir, atomicfile.Disk{}).guard(guardedFile, version, hangTime)
}

// start runs the installed binary until it exits, as a service manager would, and returns its
// output.
func start(t *testing.T, dataDir string) (output string, failed error) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "out") // a file, because the guard would keep a pipe open
	file, err := os.Create(out)
	check(t, err)
	defer file.Close()
	command := exec.CommandContext(t.Context(), "/proc/self/exe", asInstalled, dataDir, "v1")
	command.Stdout = file
	failed = command.Run()
	data, err := os.ReadFile(out)
	check(t, err)
	return strings.TrimSpace(string(data)), failed
}

// putOnTrial stores program as version and starts its trial.
func putOnTrial(t *testing.T, version, program string) (dataDir string, store *Store) {
	t.Helper()
	dataDir = t.TempDir()
	store = NewStore(dataDir, atomicfile.Disk{})
	check(t, os.MkdirAll(filepath.Dir(store.Program(version)), 0o700))
	check(t, os.WriteFile(store.Program(version), []byte(program), 0o700))
	_, err := store.Change(func(c *Choice) {
		c.Ask(version, "v1")
		c.Try(version, "")
	})
	check(t, err)
	return dataDir, store
}

func TestProgramIsFine(t *testing.T) {
	dataDir, store := putOnTrial(t, "v2", "#!/bin/sh\necho $0 $1 $JACOD_INSTALLED\n")
	_, err := store.Change((*Choice).Settle)
	check(t, err)
	for range 2 * maxStarts {
		output, failed := start(t, dataDir)
		if want := store.Program("v2") + " " + asInstalled + " v1 /"; failed != nil || !strings.HasPrefix(output, want) {
			t.Fatalf("output is %q, want %q: %v", output, want, failed)
		}
	}
}

func TestProgramExits(t *testing.T) {
	dataDir, store := putOnTrial(t, "v2", "#!/bin/sh\nexit 3\n")
	for range maxStarts {
		if output, failed := start(t, dataDir); output != "" || failed == nil {
			t.Fatalf("on trial: %q, %v", output, failed)
		}
	}
	checkRolledBack(t, dataDir, store, "exited 4 times")
}

func TestProgramCannotBeStarted(t *testing.T) {
	dataDir, store := putOnTrial(t, "v2", "\x7fELF and nothing else")
	checkRolledBack(t, dataDir, store, "exec format error")
}

func TestProgramHangs(t *testing.T) {
	t.Setenv(hangTimeEnv, "300ms")
	dataDir, store := putOnTrial(t, "v2", "#!/bin/sh\nexec sleep 1000\n")
	if output, failed := start(t, dataDir); output != "" || failed == nil || !strings.Contains(failed.Error(), "terminated") {
		t.Fatalf("the hanging program was not killed: %q, %v", output, failed)
	}
	checkRolledBack(t, dataDir, store, "did not pass its trial within 300ms")
}

// checkRolledBack checks that the installed binary runs and that v2 was rolled back for the given
// reason.
func checkRolledBack(t *testing.T, dataDir string, store *Store, reason string) {
	t.Helper()
	for range 2 {
		if output, failed := start(t, dataDir); output != "installed" || failed != nil {
			t.Fatalf("the installed program does not run: %q, %v", output, failed)
		}
	}
	choice, err := store.Load()
	if err != nil || choice.GivenUp == nil || choice.GivenUp.Version != "v2" || !strings.Contains(choice.GivenUp.Reason, reason) {
		t.Errorf("the stored choice is %+v, %+v, %v; want %q", choice, choice.GivenUp, err, reason)
	}
}

// The installed binary runs if choice.json is damaged or too new.
func TestChoiceIsDamaged(t *testing.T) {
	dataDir, store := putOnTrial(t, "v2", "#!/bin/sh\nexit 3\n")
	for _, text := range []string{"", "{", `{"version":99,"chosen":"v2"}`} {
		check(t, os.WriteFile(filepath.Join(store.directory, choiceFile), []byte(text), 0o600))
		if output, failed := start(t, dataDir); output != "installed" || failed != nil {
			t.Errorf("with %q: %q, %v", text, output, failed)
		}
	}
}

func TestCheckProgram(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jacod")
	for _, test := range []struct{ program, want string }{
		{`case "$2" in --format) echo 6;; --choice) echo 1;; *) echo jacod v2;; esac`, ""},
		{`case "$2" in --format) echo 5;; --choice) echo 1;; *) echo jacod v2;; esac`, "reads data up to format 5, but this node's data has format 6"},
		{`case "$2" in --format) echo 6;; --choice) echo unknown flag >&2; exit 1;; *) echo jacod v2;; esac`, "does not support upgrades by commit"},
		{`echo jacod v3`, `the downloaded binary reports "jacod v3"`},
		{`echo broken >&2; exit 1`, "exit status 1: broken"},
	} {
		check(t, os.WriteFile(path, []byte("#!/bin/sh\n"+test.program+"\n"), 0o700))
		err := CheckProgram(t.Context(), path, "v2", 6)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.program, err, test.want)
		}
	}
}
