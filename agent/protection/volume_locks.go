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
func (n *node) writerOf(ctx context.Context, engineName string) (name string, ours bool, err error) {
	all, err := engine.Call(ctx, n.cfg.CallTimeout, n.Engine.ListAll)
	if err != nil {
		return "", false, fmt.Errorf("list the containers that use volume %s: %w", engineName, err)
	}
	for i := range all {
		c := &all[i]
		replica := c.Labels[engine.LabelCluster] == n.cfg.Cluster && c.Labels[engine.LabelReplica] != ""
		// A replica that was created but never started is not a writer, because it cannot start
		// without the volume's lock. An exited replica is a writer until it is removed, because it
		// may be in the middle of a restart.
		ended := c.Status == engine.StatusRemoving || c.Dead || c.Status == engine.StatusCreated || c.Status == engine.StatusExited && !replica
		if ended || !c.WritesTo(engineName) {
			continue
		}
		if !replica {
			return c.Name, false, nil
		}
		name, ours = c.Name, true
	}
	return name, ours, nil
}
