package rig

import (
	"context"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// mainThreadExits is the environment variable that makes the test binary end its main thread. The
// other threads run until standard input is closed.
const mainThreadExits = "RIG_MAIN_THREAD_EXITS"

// Package initialization is the only code that is certain to run on the main thread.
var _ = endMainThread()

func endMainThread() bool {
	if os.Getenv(mainThreadExits) == "" {
		return false
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	_, _, errno := syscall.Syscall(syscall.SYS_EXIT, 0, 0, 0)
	return errno == 0
}

func TestExitedWaitsForAllThreads(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
	cmd.Env = append(os.Environ(), mainThreadExits+"=1", "GOGC=off")
	stdin := Must[io.WriteCloser](t)(cmd.StdinPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer stdin.Close()
	pid := cmd.Process.Pid
	Eventually(t, edgeExitTimeout, "the main thread to exit", func(context.Context) (bool, string) { return processState(pid) == 'Z', "running" })
	if exited(pid) {
		t.Error("a process with running threads counts as exited")
	}
	stdin.Close()
	Eventually(t, edgeExitTimeout, "the process to exit", func(context.Context) (bool, string) { return exited(pid), "running" })
}
