package node

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// engineRetryDelay is the time between attempts to reach an engine that has not started yet.
const engineRetryDelay = 5 * time.Second

// mountPointsDirectory returns the directory that records the mount point of each bind source.
func (m *member) mountPointsDirectory() string { return filepath.Join(m.config.DataDir, "mounts") }

// adoptHostMounts records the mount points behind the bind mounts of running containers, so that
// the check for unmounted disks also covers containers that an earlier jacod version started. It
// returns when the work is done.
func (m *member) adoptHostMounts(ctx context.Context) error {
	eng, ok := m.engine.(*docker.Engine)
	if !ok {
		return nil
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { eng.RetireLegacyRoots(ctx, m.logger) })
	for {
		err := eng.Sources(m.mountPointsDirectory()).RememberRunning(ctx)
		if err == nil || ctx.Err() != nil {
			return nil
		}
		// ErrNotFound means that a container was removed in the meantime.
		if !errors.Is(err, engine.ErrUnavailable) && !errors.Is(err, engine.ErrNotFound) {
			m.logger.Warn("cannot record the mount points of running containers; they are recorded at each container's next start", "error", err)
			return nil
		}
		if !wait.Sleep(ctx, engineRetryDelay) {
			return nil
		}
	}
}
