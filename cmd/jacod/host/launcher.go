package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// minRestartDelay and maxRestartDelay bound the backoff between starts of the edge. The backoff
	// is reset after the edge has run for stableRuntime.
	minRestartDelay = time.Second
	maxRestartDelay = 30 * time.Second
	stableRuntime   = time.Minute
	// stopTimeout is how long Replace waits for the old edge to exit.
	stopTimeout = 15 * time.Second
)

// Launcher supervises the edge on machines where no service manager does (edge.start in
// jacod.yaml). It starts the edge as a detached process, restarts it after it exits, and replaces
// an edge of a different version.
type Launcher struct {
	program string   // path of the running executable
	args    []string // arguments for the edge
	version string
	output  io.Writer
	clock   func() time.Time
	logger  *slog.Logger

	mu           sync.Mutex // guards the fields below
	running      bool
	started      time.Time
	restartDelay time.Duration
}

// NewLauncher returns a Launcher for the edge with the given configuration file. An empty
// configFile selects the default file.
func NewLauncher(configFile, version string, clock func() time.Time, logger *slog.Logger) (*Launcher, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the jacod executable: %w", err)
	}
	l := &Launcher{program: program, args: []string{EdgeCommand}, version: version, output: os.Stderr, clock: clock, logger: logger, restartDelay: minRestartDelay}
	if configFile != "" {
		l.args = append(l.args, "--config", configFile)
	}
	return l, nil
}

// EdgeCommand is the subcommand that runs the edge.
const EdgeCommand = "edge"

// Ensure starts the edge, unless this Launcher's edge is still running or the restart delay has not
// passed. It does not wait for the edge to become ready.
func (l *Launcher) Ensure(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock()
	if l.running || !l.started.IsZero() && now.Sub(l.started) < l.restartDelay {
		return
	}
	l.started = now
	// The edge must outlive both ctx and this process.
	command := exec.CommandContext(context.WithoutCancel(ctx), l.program, l.args...)
	command.Stdout, command.Stderr = l.output, l.output
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := command.Start(); err != nil {
		l.restartDelay = wait.Backoff{Max: maxRestartDelay}.After(l.restartDelay)
		l.logger.Error("cannot start the edge", "program", l.program, "error", err)
		return
	}
	l.running = true
	l.logger.Info("edge started", "pid", command.Process.Pid)
	// The goroutine runs until the edge or this process exits.
	go l.reap(command)
}

// reap waits for the edge to exit and updates the restart delay.
func (l *Launcher) reap(command *exec.Cmd) {
	err := command.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = false
	if l.clock().Sub(l.started) >= stableRuntime {
		l.restartDelay = minRestartDelay
	} else {
		l.restartDelay = wait.Backoff{Max: maxRestartDelay}.After(l.restartDelay)
	}
	l.logger.Warn("the edge exited", "pid", command.Process.Pid, "error", err)
}

// errNotOurEdge is returned for a process that is not the edge of this node.
var errNotOurEdge = errors.New("is not this node's edge")

// Replace stops the edge with the given pid, so that the next call of Ensure starts this jacod's
// version. The parameter other is the old edge's version, for the log. The firewall rules that
// isolate containers stay in the kernel while no edge runs.
func (l *Launcher) Replace(ctx context.Context, pid int, other string) error {
	// A pidfd keeps referring to the same process even if the pid is reused.
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	defer func() { _ = unix.Close(process) }()
	if err := l.checkIsEdge(pid); err != nil {
		return err
	}
	l.logger.Info("replacing an edge of another version", "pid", pid, "version", other, "by", l.version)
	if err := unix.PidfdSendSignal(process, unix.SIGTERM, nil, 0); err != nil {
		return fmt.Errorf("stop process %d: %w", pid, err)
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for {
		polled := []unix.PollFd{{Fd: int32(process), Events: unix.POLLIN}} // readable once the process has exited; see pidfd_open(2)
		n, err := unix.Poll(polled, 0)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for process %d: %w", pid, err)
		}
		if n > 0 {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.started, l.restartDelay = time.Time{}, minRestartDelay // start the replacement without delay
			return nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("process %d did not exit within %s of SIGTERM", pid, stopTimeout)
		}
	}
}

// checkIsEdge returns an error unless the process has the same arguments that Ensure would use. The
// program's path is not compared.
func (l *Launcher) checkIsEdge(pid int) error {
	line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	if err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	args := bytes.Split(bytes.TrimSuffix(line, []byte{0}), []byte{0})
	if !slices.EqualFunc(args[1:], l.args, func(have []byte, want string) bool { return string(have) == want }) {
		return fmt.Errorf("process %d %w: %q", pid, errNotOurEdge, bytes.Join(args, []byte(" ")))
	}
	return nil
}
