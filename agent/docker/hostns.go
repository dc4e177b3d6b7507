package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// errNamespace is returned when the daemon may not enter the engine's mount namespace.
var errNamespace = errors.New("cannot enter the engine's mount namespace")

// enginePID returns the PID of the process that listens on the engine's socket. With socket
// activation, that is the init process (PID 1). enginePID also returns 1 if the listener is
// unknown.
func (e *Engine) enginePID(ctx context.Context) (int, error) {
	const initPID = 1
	path, local := strings.CutPrefix(e.api().DaemonHost(), "unix://")
	if !local {
		return initPID, nil
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return 0, translate(err)
	}
	defer conn.Close()
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	pid := initPID
	err = raw.Control(func(fd uintptr) {
		if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil && peer.Pid > 0 {
			pid = int(peer.Pid)
		}
	})
	return pid, err
}

// inEngineNamespace calls f on a thread that sees the same files and mounts as the engine. jacod
// itself sees different mounts, because its systemd unit gives it a separate mount namespace.
func inEngineNamespace[T any](ctx context.Context, e *Engine, f func() (T, error)) (result T, err error) {
	pid, err := e.enginePID(ctx)
	if err != nil {
		return result, err
	}
	return onNewThread(ctx, func() (result T, err error) {
		if err := enterMountNamespace(pid); err != nil {
			return result, fmt.Errorf("%w: %w", errNamespace, err)
		}
		return f()
	})
}

// onNewThread calls f on a thread that is destroyed afterwards. It returns when ctx is done even if
// f is still blocked, for example in a system call on an unreachable network file system.
func onNewThread[T any](ctx context.Context, f func() (T, error)) (result T, err error) {
	type outcome struct {
		result T
		err    error
	}
	done := make(chan outcome, 1)
	var run func(locked chan<- struct{})
	run = func(locked chan<- struct{}) {
		runtime.LockOSThread() // never unlocked, so the thread exits with this goroutine
		close(locked)
		if unix.Gettid() == unix.Getpid() {
			// This is the main thread, which must not run f: it cannot be destroyed, and /proc/self
			// shows its namespaces. Keep it locked until a new goroutine has locked another thread.
			defer runtime.UnlockOSThread()
			next := make(chan struct{})
			go run(next)
			<-next
			return
		}
		result, err := f()
		done <- outcome{result, err}
	}
	go run(make(chan struct{}))
	select {
	case o := <-done:
		return o.result, o.err
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

// enterMountNamespace moves the calling thread into the mount namespace of a process.
func enterMountNamespace(pid int) error {
	target, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer target.Close()
	wanted, err := target.Stat()
	if err != nil {
		return err
	}
	if own, err := os.Stat("/proc/thread-self/ns/mnt"); err == nil && os.SameFile(own, wanted) {
		return nil
	}
	// setns refuses a thread that shares its root and working directory with other threads.
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	return os.NewSyscallError("setns", unix.Setns(int(target.Fd()), unix.CLONE_NEWNS))
}
