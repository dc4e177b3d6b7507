package protection

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/agent/engine"
)

// volumeLocks holds a lock for each volume, so that checking that a volume is free and starting a
// container on it is atomic.
type volumeLocks struct {
	mu   sync.Mutex // guards the field below
	held map[string]chan struct{}
}

// lock locks the named volumes, in sorted order to avoid deadlocks.
func (l *volumeLocks) lock(ctx context.Context, names []string) (unlock func(), err error) {
	var taken []string
	unlock = func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, name := range taken {
			close(l.held[name])
			delete(l.held, name)
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		for {
			l.mu.Lock()
			if l.held == nil {
				l.held = map[string]chan struct{}{}
			}
			busy, isHeld := l.held[name]
			if !isHeld {
				l.held[name] = make(chan struct{})
				taken = append(taken, name)
			}
			l.mu.Unlock()
			if !isHeld {
				break
			}
			select {
			case <-busy:
			case <-ctx.Done():
				unlock()
				return nil, ctx.Err()
			}
		}
	}
	return unlock, nil
}

// writerOf returns the name of a container that can write to a volume, or "" if no container can.
// The result ours is true if all writers are replicas of this cluster. Such replicas are stopped
// before the final pass of a move.
//
// An exited replica is a writer until it is removed, because it may be in the middle of a restart. A
// replica that has not started is not a writer; see anyWriterOf.
func (n *node) writerOf(ctx context.Context, engineName string) (name string, ours bool, err error) {
	return n.findWriter(ctx, engineName, engine.StatusExited)
}

// anyWriterOf is like writerOf, but also counts a replica that has not started yet. The engine
// completes a start whose request was cancelled or timed out, and reports the container as created
// until then. The volume's lock does not prevent such a start.
func (n *node) anyWriterOf(ctx context.Context, engineName string) (name string, err error) {
	name, _, err = n.findWriter(ctx, engineName, engine.StatusExited, engine.StatusCreated)
	return name, err
}

// findWriter implements writerOf. A container that does not run counts only if it is a replica, and
// mayStart contains its status.
func (n *node) findWriter(ctx context.Context, engineName string, mayStart ...engine.Status) (name string, ours bool, err error) {
	all, err := engine.Call(ctx, n.cfg.CallTimeout, n.Engine.ListAll)
	if err != nil {
		return "", false, fmt.Errorf("list the containers that use volume %s: %w", engineName, err)
	}
	for i := range all {
		c := &all[i]
		if c.Status == engine.StatusRemoving || c.Dead || !c.WritesTo(engineName) {
			continue
		}
		isReplica := c.Labels[engine.LabelCluster] == n.cfg.Cluster && c.Labels[engine.LabelReplica] != ""
		isStopped := c.Status == engine.StatusCreated || c.Status == engine.StatusExited
		canStart := isReplica && slices.Contains(mayStart, c.Status)
		if isStopped && !canStart {
			continue
		}
		if !isReplica {
			return c.Name, false, nil
		}
		name, ours = c.Name, true
	}
	return name, ours, nil
}
