package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

const (
	// minListenRetryDelay and maxListenRetryDelay bound the backoff for opening a port.
	minListenRetryDelay = 250 * time.Millisecond
	maxListenRetryDelay = 5 * time.Second
)

// waitReporter shows the operator what this process is waiting for. It logs each wait once, and
// lists all current waits in the systemd unit's status.
type waitReporter struct {
	logger *slog.Logger
	notify func(ctx context.Context, state ...string) error

	mu      sync.Mutex        // guards the field below, and orders the notifications
	reasons map[string]string // reasons, by awaited resource
}

func newWaitReporter(logger *slog.Logger) *waitReporter {
	return &waitReporter{logger: logger, notify: host.Notify, reasons: map[string]string{}}
}

// set records why the process is waiting for a resource. An empty reason ends the wait.
func (w *waitReporter) set(ctx context.Context, what, why string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, waited := w.reasons[what]
	if before == why {
		return
	}
	if why == "" {
		delete(w.reasons, what)
		w.logger.Info("the port is now open", "for", what)
	} else {
		w.reasons[what] = why
		if !waited {
			w.logger.Warn("cannot open a port; retrying", "for", what, "reason", why)
		}
	}
	if err := w.notify(ctx, "STATUS="+strings.Join(w.reasonsLocked(), "; ")); err != nil {
		w.logger.Debug("cannot notify systemd", "error", err)
	}
}

func (w *waitReporter) reasonsLocked() []string {
	var all []string
	for _, what := range slices.Sorted(maps.Keys(w.reasons)) {
		all = append(all, "waiting: "+w.reasons[what])
	}
	return all
}

// isTemporaryListenError reports whether a listen error may be temporary: another process has the
// port, or the address is not assigned yet.
func isTemporaryListenError(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

// open retries the function listen until it succeeds, fails permanently, or ctx is done.
func (w *waitReporter) open(ctx context.Context, what string, listen func(context.Context) (net.Listener, error)) (net.Listener, error) {
	backoff := wait.Backoff{Min: minListenRetryDelay, Max: maxListenRetryDelay}
	for {
		listener, err := listen(ctx)
		if err == nil {
			w.set(ctx, what, "")
			return listener, nil
		}
		if !isTemporaryListenError(err) {
			return nil, err
		}
		w.set(ctx, what, err.Error())
		if !wait.Sleep(ctx, backoff.Next()) {
			return nil, ctx.Err()
		}
	}
}

// listen returns a function that opens the port for a setting in jacod.yaml.
func (d *Node) listen(setting, address string) func(context.Context) (net.Listener, error) {
	return func(ctx context.Context) (net.Listener, error) {
		listener, err := d.machine.Listen(ctx, address)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", setting, err)
		}
		return listener, nil
	}
}

// releasePort closes a port so that it can be opened again at once. Close is not enough for that: a child process
// that has not called exec yet holds a copy of the socket, which would keep listening.
func releasePort(port net.Listener) {
	defer port.Close()
	socket, ok := port.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = syscall.Shutdown(int(fd), syscall.SHUT_RD) // after an error, only a child can keep the port
		})
	}
}
