package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// The bounds of the backoff between attempts to reconnect to the engine.
const (
	reconnectMin = 100 * time.Millisecond
	reconnectMax = 2 * time.Second
)

// watcher keeps the engine's event stream open and forwards its events to the loop. Each time the
// stream opens, it lists all containers and volumes once.
type watcher struct {
	engine  engine.Engine
	in      *inbox
	cfg     Config
	check   <-chan struct{} // Agent.checkEngine
	foreign *foreignWriters
}

func (w *watcher) run(ctx context.Context) error {
	backoff := wait.Backoff{Min: reconnectMin, Max: reconnectMax}
	for ctx.Err() == nil {
		began := time.Now()
		opened, err := w.session(ctx)
		// Reopen a broken stream immediately. The engine counts as lost only if that fails.
		switch {
		case ctx.Err() != nil:
		case !opened:
			w.in.put(engineLost{err})
			wait.Sleep(ctx, backoff.Next())
		case time.Since(began) > time.Second:
			backoff.Reset()
		default: // the stream broke right away, so avoid a busy loop
			backoff.Reset()
			wait.Sleep(ctx, backoff.Next())
		}
	}
	return nil
}

// session opens the event stream, sends a full listing, and forwards events until the stream ends.
// It returns false if the engine is unreachable or hangs.
func (w *watcher) session(ctx context.Context) (bool, error) {
	var relisting sync.WaitGroup
	defer relisting.Wait() // runs after the deferred cancel, which stops relist
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	info, err := engine.Call(ctx, w.cfg.CallTimeout, w.engine.Info)
	if err != nil {
		return false, fmt.Errorf("get the engine's info: %w", err)
	}
	events, failed := w.engine.Events(ctx)
	select {
	case err := <-failed:
		return false, fmt.Errorf("open the engine's event stream: %w", err)
	default:
	}
	at := time.Now()
	containers, err := engine.Call(ctx, w.cfg.CallTimeout, w.engine.List)
	if err != nil {
		return false, fmt.Errorf("list containers: %w", err)
	}
	volumes, err := engine.Call(ctx, w.cfg.CallTimeout, w.engine.ListVolumes)
	if err != nil {
		return false, fmt.Errorf("list volumes: %w", err)
	}
	w.in.put(engineListed{at: at, info: info, containers: containers, volumes: volumes})
	w.foreign.onListed(containers)
	relist := make(chan struct{}, 1)
	relisting.Go(func() { w.relist(ctx, relist) })
	for {
		select {
		case e := <-events:
			if e.Action == engine.ActionForeignStart {
				wait.Wake(w.foreign.wake)
				continue
			}
			if e.Action == engine.ActionPrune {
				wait.Wake(relist)
				continue
			}
			w.in.put(engineEvent{e})
			if e.Volume != "" && (e.Action == engine.ActionCreate || e.Action == engine.ActionUnmount) {
				wait.Wake(relist)
			}
		case <-w.check: // a hung engine keeps its event stream open
			if _, err := engine.Call(ctx, w.cfg.CallTimeout, w.engine.Info); errors.Is(err, context.DeadlineExceeded) {
				return false, fmt.Errorf("it has not responded for %v; restart it", w.cfg.CallTimeout)
			}
		case err := <-failed:
			return true, fmt.Errorf("read the engine's event stream: %w", err)
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
}

// relist lists the volumes again after a volume was created, unmounted or pruned. An unmounted volume may
// no longer be empty, and the engine's event contains only the volume's name. relist runs in its
// own goroutine, because a volume plugin may hang. A failed listing is not retried until the next
// event or reconnection.
func (w *watcher) relist(ctx context.Context, due <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		}
		at := time.Now()
		if volumes, err := engine.Call(ctx, w.cfg.CallTimeout, w.engine.ListVolumes); err == nil {
			w.in.put(volumesListed{at: at, volumes: volumes})
		}
	}
}

// Inspections run concurrently and with a timeout, because the engine can hang forever on one
// container, and that must not block the others.
const (
	inspectors     = 4
	inspectTimeout = 10 * time.Second
	// checkTimeout limits a healthcheck that the agent runs itself.
	checkTimeout = 5 * time.Second
	// These bound the backoff after an inspection times out. The backoff starts short, because the
	// whole engine may only have been busy, and then doubles.
	inspectBackoffMin = 5 * time.Second
	inspectBackoffMax = time.Minute
)

// inspector inspects the containers that events refer to. It is independent of the executor, so
// that drift is detected even while all workers are busy.
type inspector struct {
	engine      engine.Engine
	in          *inbox
	wake        chan struct{}
	checkEngine chan struct{}

	mu       sync.Mutex // guards the fields below
	wanted   map[string]bool
	busy     map[string]bool
	timeouts map[string]int // consecutive timeouts, by container ID
}

func newInspector(e engine.Engine, in *inbox, checkEngine chan struct{}) *inspector {
	return &inspector{engine: e, in: in, checkEngine: checkEngine, wake: make(chan struct{}, inspectors),
		wanted: map[string]bool{}, busy: map[string]bool{}, timeouts: map[string]int{}}
}

// request queues an inspection of a container. The inspection starts after this call, even if an
// earlier inspection is in progress.
func (i *inspector) request(id string) {
	i.mu.Lock()
	i.wanted[id] = true
	i.mu.Unlock()
	wait.Wake(i.wake)
}

// next dequeues a container that is not currently being inspected.
func (i *inspector) next() (string, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for id := range i.wanted {
		if !i.busy[id] {
			delete(i.wanted, id)
			i.busy[id] = true
			return id, true
		}
	}
	return "", false
}

// release marks a container's inspection as finished, and wakes a worker in case the container was
// queued again.
func (i *inspector) release(id string) {
	i.mu.Lock()
	delete(i.busy, id)
	i.mu.Unlock()
	wait.Wake(i.wake)
}

func (i *inspector) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for range inspectors {
		g.Go(func() error {
			for {
				select {
				case <-ctx.Done():
					return nil
				case <-i.wake:
				}
				for id, ok := i.next(); ok; id, ok = i.next() {
					delay := i.inspect(ctx, id)
					if delay > 0 {
						g.Go(func() error {
							if wait.Sleep(ctx, delay) {
								i.request(id)
							}
							return nil
						})
					}
					i.release(id)
				}
			}
		})
	}
	return g.Wait()
}

// inspect inspects one container and sends the result to the loop. It returns the delay before a
// retry, or 0 if none is needed.
func (i *inspector) inspect(ctx context.Context, id string) time.Duration {
	at := time.Now()
	c, err := engine.Call(ctx, inspectTimeout, func(ctx context.Context) (engine.Container, error) { return i.engine.Inspect(ctx, id) })
	late := i.countTimeouts(id, errors.Is(err, context.DeadlineExceeded))
	switch {
	case err == nil:
		i.in.put(inspected{id: id, at: at, container: &c})
		if c.Status == engine.StatusRemoving { // the removal may fail without an event
			return reconnectMax
		}
	case errors.Is(err, engine.ErrNotFound):
		i.in.put(inspected{id: id, at: at})
	case ctx.Err() != nil:
	case errors.Is(err, context.DeadlineExceeded):
		wait.Wake(i.checkEngine)
		return wait.Backoff{Min: inspectBackoffMin, Max: inspectBackoffMax}.Delay(late - 1)
	default: // a single connection can break while the event stream stays open
		return reconnectMax
	}
	return 0
}

// countTimeouts updates and returns the number of consecutive timeouts for a container.
func (i *inspector) countTimeouts(id string, late bool) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !late {
		delete(i.timeouts, id)
		return 0
	}
	i.timeouts[id]++
	return i.timeouts[id]
}
