package protection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// A pause is repeated if a container starts or stops meanwhile.
const (
	maxPauseAttempts = 3
	pauseRetryDelay  = 2 * time.Second
)

// whilePaused calls read while the containers that can write to the data of any run are paused. It may call read
// several times. After an error, the last call may have seen writes.
//
// If jacod ends during the pause, its next process unpauses the replicas; see actRecheck in package agent.
func (k *backupKeeper) whilePaused(ctx context.Context, runs []*backup.Run, read func()) error {
	for attempt := 1; ; attempt++ {
		err := k.pauseOnce(ctx, runs, read)
		if err == nil || attempt == maxPauseAttempts || !wait.Sleep(ctx, pauseRetryDelay) {
			return err
		}
	}
}

func (k *backupKeeper) pauseOnce(ctx context.Context, runs []*backup.Run, read func()) error {
	k.pausing.Lock()
	defer k.pausing.Unlock()
	writers, err := k.runningWriters(ctx, runs...)
	if err != nil {
		return err
	}
	// A cancelled request could take effect after the container was unpaused.
	uncancelled := context.WithoutCancel(ctx)
	defer k.unpause(uncancelled, writers)
	var group errgroup.Group
	for _, c := range writers {
		k.Containers.Frozen(c.Labels[engine.LabelReplica], true)
		group.Go(func() error {
			err := k.do(uncancelled, func(ctx context.Context) error { return k.Data.Pause(ctx, c.ID) })
			if err != nil {
				return fmt.Errorf("pause container %s: %w", c.Name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	read()
	ctx, cancel := context.WithTimeout(ctx, defaultPauseTimeout)
	defer cancel()
	started, err := k.runningWriters(ctx, runs...)
	if len(started) > 0 {
		return fmt.Errorf("container %s started or was unpaused while the files were read", started[0].Name)
	}
	return err
}

func (k *backupKeeper) unpause(ctx context.Context, containers []engine.Container) {
	var group sync.WaitGroup
	for _, c := range containers {
		group.Go(func() {
			err := k.do(ctx, func(ctx context.Context) error { return k.Data.Unpause(ctx, c.ID) })
			if err != nil && !errors.Is(err, engine.ErrNotFound) {
				k.Log.Error("cannot unpause a container after a backup; run docker unpause",
					"container", c.Name, "error", err)
			}
			k.Containers.Frozen(c.Labels[engine.LabelReplica], false)
		})
	}
	group.Wait()
}

// runningWriters is like liveWriters, but omits the paused containers.
func (k *backupKeeper) runningWriters(ctx context.Context, runs ...*backup.Run) ([]engine.Container, error) {
	writers, err := k.liveWriters(ctx, runs...)
	return slices.DeleteFunc(writers, func(c engine.Container) bool { return c.Status == engine.StatusPaused }), err
}

// liveWriters returns the running and paused containers that can write to the data of any run.
func (k *backupKeeper) liveWriters(ctx context.Context, runs ...*backup.Run) ([]engine.Container, error) {
	all, err := engine.Call(ctx, k.cfg.CallTimeout, k.Engine.ListAll)
	if err != nil {
		return nil, fmt.Errorf("list the containers that use the volume: %w", err)
	}
	return slices.DeleteFunc(all, func(c engine.Container) bool {
		isLive := c.Status == engine.StatusRunning || c.Status == engine.StatusPaused
		return !isLive || !slices.ContainsFunc(runs, func(r *backup.Run) bool { return k.writesTo(&c, r) })
	}), nil
}
