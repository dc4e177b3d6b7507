package host

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// testLauncher returns a Launcher whose edge is a shell script. The script records its pid and then
// runs script.
func testLauncher(t *testing.T, script string) (l *Launcher, started func() []int) {
	t.Helper()
	dir := t.TempDir()
	path, pids := filepath.Join(dir, "edge.sh"), filepath.Join(dir, "pids")
	check(t, os.WriteFile(path, []byte("echo $$ >>"+pids+"\n"+script+"\n"), 0o600))
	l = &Launcher{
		program: "/bin/sh", args: []string{path, EdgeCommand}, output: io.Discard, clock: time.Now, restartDelay: minRestartDelay,
		logger: slog.New(slog.DiscardHandler),
	}
	started = func() []int {
		data, err := os.ReadFile(pids)
		if err != nil {
			return nil
		}
		var all []int
		for text := range strings.FieldsSeq(string(data)) {
			pid, err := strconv.Atoi(text)
			check(t, err)
			all = append(all, pid)
		}
		return all
	}
	t.Cleanup(func() {
		for _, pid := range started() {
			if l.checkIsEdge(pid) == nil {
				check(t, syscall.Kill(pid, syscall.SIGKILL))
			}
		}
	})
	return l, started
}

func (l *Launcher) runs() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running
}

// The edge is started only once, runs in its own session, and survives the cancellation of the
// context.
func TestLaunchedEdgeOutlivesItsLauncher(t *testing.T) {
	l, started := testLauncher(t, "read forever </dev/zero; sleep 60")
	ctx, cancel := context.WithCancel(t.Context())
	for range 3 {
		l.Ensure(ctx)
	}
	until(t, "the process", func() bool { return len(started()) == 1 })
	pid := started()[0]
	session, err := unix.Getsid(pid)
	check(t, err)
	if session != pid {
		t.Errorf("the edge is in session %d, want one of its own", session)
	}
	cancel()
	if err := l.checkIsEdge(pid); err != nil || !l.runs() {
		t.Errorf("after its context ended the edge is gone: %v", err)
	}
	if n := len(started()); n != 1 {
		t.Errorf("%d processes were started", n)
	}
}

// An edge that exits immediately is restarted with a growing delay, up to maxRestartDelay.
func TestLauncherBacksOff(t *testing.T) {
	l, started := testLauncher(t, "exit 1")
	var mu sync.Mutex
	now := time.Now()
	l.clock = func() time.Time { mu.Lock(); defer mu.Unlock(); return now }
	pass := func(d time.Duration) { mu.Lock(); defer mu.Unlock(); now = now.Add(d) }
	ended := func(n int) {
		t.Helper()
		until(t, "the process to exit", func() bool { return len(started()) == n && !l.runs() })
	}
	l.Ensure(t.Context())
	ended(1)
	pass(minRestartDelay)
	l.Ensure(t.Context()) // too early: the delay has doubled
	if n := len(started()); n != 1 || l.runs() {
		t.Errorf("%d processes were started at once", n)
	}
	pass(minRestartDelay)
	l.Ensure(t.Context())
	ended(2)
	if l.restartDelay != 4*minRestartDelay {
		t.Errorf("the third start is delayed by %s, want %s", l.restartDelay, 4*minRestartDelay)
	}
	l.program = "/nonexistent"
	for range 10 {
		pass(maxRestartDelay)
		l.Ensure(t.Context())
	}
	if l.restartDelay != maxRestartDelay || l.runs() {
		t.Errorf("the delay for a missing program is %s, want %s", l.restartDelay, maxRestartDelay)
	}
}

// Replace stops this node's edge and refuses to signal any other process.
func TestReplaceStopsOnlyOurEdge(t *testing.T) {
	l, started := testLauncher(t, "trap 'exit 0' TERM; while :; do sleep 0.01; done")
	l.Ensure(t.Context())
	until(t, "the process", func() bool { return len(started()) == 1 })
	old := started()[0]

	other := exec.CommandContext(t.Context(), "sleep", "60")
	check(t, other.Start())
	if err := l.Replace(t.Context(), other.Process.Pid, "v0"); !errors.Is(err, errNotOurEdge) {
		t.Errorf("another process: %v, want %v", err, errNotOurEdge)
	}
	if err := l.Replace(t.Context(), os.Getpid(), "v0"); !errors.Is(err, errNotOurEdge) {
		t.Errorf("this process: %v, want %v", err, errNotOurEdge)
	}
	check(t, other.Process.Signal(syscall.Signal(0)))
	check(t, other.Process.Kill())
	if err := other.Wait(); err == nil {
		t.Error("the other process exited without being killed")
	}
	if err := l.Replace(t.Context(), other.Process.Pid, "v0"); err == nil {
		t.Error("a process that is gone was replaced")
	}

	check(t, l.Replace(t.Context(), old, "v0"))
	until(t, "the old edge to exit", func() bool { return !l.runs() })
	l.Ensure(t.Context()) // starts without delay
	until(t, "the new edge", func() bool { return len(started()) == 2 })
}
