package rig

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// wireGuardSockets is the directory in which userspace WireGuard creates one socket per interface.
// All network namespaces on the machine share it.
const wireGuardSockets = "/var/run/wireguard"

// maxInterfaceName is the maximum length of an interface name: IFNAMSIZ minus the terminating NUL.
const maxInterfaceName = 15

// wireGuardPrefix returns the prefix of the mesh interface names of all rigs whose ID starts with
// id. It starts with "w" because, with "j", some IDs would produce a name that jacod reserves for
// bridges and rejects.
func wireGuardPrefix(id string) string {
	return "w" + strings.ReplaceAll(strings.TrimPrefix(id, idPrefix), "-", "")
}

// wireGuardName returns the name of a node's mesh interface. The run ID and the rig ID have six
// characters each, which leaves room for a two-digit node number.
func wireGuardName(id string, number int) string {
	name := wireGuardPrefix(id) + strconv.Itoa(number)
	return name[:min(len(name), maxInterfaceName)]
}

// removeWireGuardSockets removes the sockets that killed edges left behind.
func removeWireGuardSockets(prefix string) error {
	files, err := filepath.Glob(filepath.Join(wireGuardSockets, prefix+"*.sock"))
	if err != nil {
		return fmt.Errorf("find WireGuard sockets: %w", err)
	}
	for _, file := range files {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove WireGuard socket: %w", err)
		}
	}
	return nil
}

// EdgeSocket returns the path of the edge's socket.
func (d *Daemon) EdgeSocket() string { return filepath.Join(filepath.Dir(d.ConfigFile), "edge.sock") }

// EdgePID returns the PID of the edge that uses this daemon's configuration file, or 0 if no such
// edge is running.
func (d *Daemon) EdgePID() (int, error) {
	pids, err := d.Node.group.pids()
	if err != nil {
		return 0, err
	}
	for _, pid := range pids {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil {
			continue // the process has exited
		}
		args := strings.Split(string(line), "\x00")
		if len(args) > 1 && args[1] == "edge" && slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, d.ConfigFile) }) {
			return pid, nil
		}
	}
	return 0, nil
}

// WaitEdge waits for an edge whose PID differs from before, and returns the new PID. Pass 0 to wait
// for the first edge.
func (d *Daemon) WaitEdge(ctx context.Context, before int) (pid int, err error) {
	err = WaitFor(ctx, "a new edge process on "+d.Node.Name, func(context.Context) (bool, string) {
		pid, err = d.EdgePID()
		return err == nil && pid != 0 && pid != before, fmt.Sprintf("process %d, %v", pid, err)
	}, d)
	return pid, err
}

// StartEdge starts the edge directly, as the service manager does while jacod is down. No edge may
// be running yet.
func (d *Daemon) StartEdge(ctx context.Context) (*Proc, error) {
	return d.Node.Start(ctx, ProcConfig{Name: "edge", Path: d.jacod, Args: []string{"edge", "--config", d.ConfigFile}, Env: d.environment()})
}

// KillEdge sends SIGKILL to the edge, if one is running, and waits for it to exit. A running jacod
// then starts a new edge.
func (d *Daemon) KillEdge(ctx context.Context) error { return d.stopEdgeWith(ctx, syscall.SIGKILL) }

// StopEdge is like KillEdge, but sends SIGTERM.
func (d *Daemon) StopEdge(ctx context.Context) error { return d.stopEdgeWith(ctx, syscall.SIGTERM) }

// PauseEdge suspends only the edge, with SIGSTOP, until ResumeEdge is called.
func (d *Daemon) PauseEdge(context.Context) error { return d.signalEdge(syscall.SIGSTOP) }

// ResumeEdge continues a paused edge.
func (d *Daemon) ResumeEdge(context.Context) error { return d.signalEdge(syscall.SIGCONT) }

func (d *Daemon) signalEdge(sig syscall.Signal) error {
	pid, err := d.EdgePID()
	if err != nil {
		return err
	}
	if pid == 0 {
		return fmt.Errorf("signal the edge on %s: not running", d.Node.Name)
	}
	if err := syscall.Kill(pid, sig); err != nil {
		return fmt.Errorf("signal the edge on %s: %w", d.Node.Name, err)
	}
	return nil
}

// edgeExitTimeout limits the wait for the edge to exit.
const edgeExitTimeout = 15 * time.Second

func (d *Daemon) stopEdgeWith(ctx context.Context, sig syscall.Signal) error {
	pid, err := d.EdgePID()
	if err != nil || pid == 0 {
		return err
	}
	if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("stop the edge on %s: %w", d.Node.Name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, edgeExitTimeout)
	defer cancel()
	// The edge is usually not a child of this process, so poll its state. Its parent reaps it.
	return WaitFor(ctx, "the edge to exit on "+d.Node.Name, func(context.Context) (bool, string) {
		return exited(pid), fmt.Sprintf("process state %q", processState(pid))
	}, d)
}

// exited reports whether all threads of a process have exited. A process is a zombie as soon as its
// main thread exits, but it holds its locks and sockets until its last thread exits.
func exited(pid int) bool {
	if !zombie(pid) {
		return false
	}
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // fails if the process was reaped
	return len(threads) <= 1
}

// CleanUpEdge runs "jacod edge cleanup" and returns its output. Operators run this command when
// they retire a node, to undo the edge's changes to the host.
func (d *Daemon) CleanUpEdge(ctx context.Context) (string, error) {
	cmd := d.Node.NetNS.Command(ctx, d.jacod, "edge", "cleanup", "--config", d.ConfigFile)
	cmd.Env = d.environment()
	return output(cmd)
}
