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

	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

const (
	// portFirst and portLast bound the backoff for opening a port.
	portFirst = 250 * time.Millisecond
	portLast  = 5 * time.Second
)

// waits shows the operator what this process is waiting for. It logs each wait once, and lists all
// current waits in the systemd unit's status.
type waits struct {
	logger *slog.Logger
	notify func(ctx context.Context, state ...string) error

	mu  sync.Mutex        // guards the field below, and orders the notifications
	now map[string]string // reasons, by awaited resource
}

func newWaits(logger *slog.Logger) *waits {
	return &waits{logger: logger, notify: host.Notify, now: map[string]string{}}
}

// set records why the process is waiting for a resource. An empty reason ends the wait.
func (w *waits) set(ctx context.Context, what, why string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, waited := w.now[what]
	if before == why {
		return
	}
	if why == "" {
		delete(w.now, what)
		w.logger.Info("goes on: what was waited for is there", "for", what)
	} else {
		w.now[what] = why
		if !waited {
			w.logger.Warn("waits, and tries again by itself", "for", what, "reason", why)
		}
	}
	if err := w.notify(ctx, "STATUS="+strings.Join(w.reasonsLocked(), "; ")); err != nil {
		w.logger.Debug("cannot notify systemd", "error", err)
	}
}

func (w *waits) reasonsLocked() []string {
	var all []string
	for _, what := range slices.Sorted(maps.Keys(w.now)) {
		all = append(all, "waits: "+w.now[what])
	}
	return all
}

// portMayCome reports whether a listen error may be temporary: another process has the port, or the
// address is not assigned yet.
func portMayCome(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

// open calls listen until it succeeds, fails permanently, or ctx ends.
func (w *waits) open(ctx context.Context, what string, listen func(context.Context) (net.Listener, error)) (net.Listener, error) {
	for wait := portFirst; ; wait = min(2*wait, portLast) {
		listener, err := listen(ctx)
		if err == nil {
			w.set(ctx, what, "")
			return listener, nil
		}
		if !portMayCome(err) {
			return nil, err
		}
		w.set(ctx, what, err.Error())
		if !pause(ctx, wait) {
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
