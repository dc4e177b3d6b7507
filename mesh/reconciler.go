package mesh

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// repairDelay is how long a repair loop waits after it is notified of an external change, so
	// that a command with several steps is repaired once. The delay counts towards the 250 ms
	// within which a flushed firewall must be restored.
	repairDelay = 5 * time.Millisecond
	// maxRepairDelay caps the delay before a repair. The delay starts at repairDelay, and doubles
	// after each notification that needed no repair, because a busy host may generate many
	// notifications about unrelated changes.
	maxRepairDelay = 100 * time.Millisecond
	// repairDelayResetInterval is how long there must be no notification before the delay returns
	// to repairDelay.
	repairDelayResetInterval = time.Second
	// watchRetryDelay is the time before a failed watch is restarted.
	watchRetryDelay = time.Second
)

// reconciler keeps one part of the host's network (WireGuard, the firewall or the bridges) in its
// most recently requested configuration.
type reconciler[C any] struct {
	name    string
	timeout time.Duration // timeout of one call to the function set
	set     func(ctx context.Context, config C) (repaired bool, err error)
	watch   func(ctx context.Context, changed func()) error

	mu     sync.Mutex // guards the fields below; held while the function set runs
	wanted *C         // nil until the first apply
	failed bool       // the last attempt to apply the configuration failed
}

// apply makes config the desired configuration and applies it.
func (f *reconciler[C]) apply(ctx context.Context, config C) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wanted = &config
	_, err := f.setLocked(ctx)
	return err
}

// reapply applies the desired configuration again. The result repaired is true if the configuration
// had drifted. The result recovered is true if this attempt succeeded and the previous attempt had
// failed.
func (f *reconciler[C]) reapply(ctx context.Context) (repaired, recovered bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.wanted == nil {
		return false, false, nil
	}
	failed := f.failed
	repaired, err = f.setLocked(ctx)
	return repaired, failed && err == nil, err
}

func (f *reconciler[C]) setLocked(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	repaired, err := f.set(ctx, *f.wanted)
	f.failed = err != nil
	return repaired, err
}

// repairLoop returns a function that reverts external changes until its context is done. It runs
// independently of syncHost, so repairs do not wait for other reconcilers.
func (f *reconciler[C]) repairLoop(m *Mesh) func(context.Context) {
	return func(ctx context.Context) {
		wakeup := make(chan struct{}, 1)
		var group errgroup.Group
		group.Go(func() error {
			f.watchChanges(ctx, m, wakeup)
			return nil
		})
		pause, lastPass := repairDelay, time.Now()
		for {
			select {
			case <-ctx.Done():
				_ = group.Wait() // always nil
				return
			case <-wakeup:
			}
			if time.Since(lastPass) > repairDelayResetInterval {
				pause = repairDelay
			}
			if !wait.Sleep(ctx, pause) {
				continue
			}
			select { // this pass also covers notifications that arrived during the delay
			case <-wakeup:
			default:
			}
			repaired, recovered, err := f.reapply(ctx)
			lastPass = time.Now()
			switch {
			case ctx.Err() != nil:
			case err != nil, recovered:
				wait.Wake(m.repairResult)
				pause = repairDelay
			case repaired:
				pause = repairDelay
			default:
				pause = wait.Backoff{Max: maxRepairDelay}.After(pause)
			}
			if err != nil && ctx.Err() == nil {
				m.deps.Logger.Warn("cannot undo a change that another program made to the network configuration", "facility", f.name, "error", err)
			}
		}
	}
}

// watchChanges signals the channel on every external change. If the watch fails, watchChanges
// restarts the watch and signals the channel, because changes may have been missed in between.
func (f *reconciler[C]) watchChanges(ctx context.Context, m *Mesh, wakeup chan struct{}) {
	for {
		err := f.watch(ctx, func() { wait.Wake(wakeup) })
		if ctx.Err() != nil {
			return
		}
		m.deps.Logger.Warn("cannot watch for changes; retrying", "facility", f.name, "error", err)
		if !wait.Sleep(ctx, watchRetryDelay) {
			return
		}
		wait.Wake(wakeup)
	}
}
