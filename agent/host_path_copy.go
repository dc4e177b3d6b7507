package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
)

// pathCopy fills a planned volume from the host path that its x-jaco-from names. It uses the marks of a
// restore, so no replica starts on an interrupted copy. It only reads the path.
type pathCopy struct {
	*executor
	start  *action
	volume *replicaVolume
	record *cluster.Volume // may be nil
}

// run reports whether it has created the volume. It does nothing unless the volume needs the copy. After a
// failure, it removes the volume that it created.
func (c pathCopy) run(ctx context.Context) (copied bool, err error) {
	v := c.volume
	if v.declared == nil || !v.declared.CopiesPath() || c.record == nil || !unused(c.record) || !c.record.Restored.IsZero() || c.existedBefore() {
		return false, nil
	}
	if inUse, err := c.clearForRestore(ctx, v.Name, c.record); err != nil || inUse {
		return false, err
	}
	path := v.declared.FromPath()
	if err := c.checkNoWriter(ctx, path); err != nil {
		return false, err
	}
	source, release, err := c.paths.open(ctx, c.start.accepted, path)
	if err != nil {
		return false, c.retryLater(err)
	}
	defer release()
	c.put(startProgress{key: c.start.key, progress: progress{
		phase: cluster.Preparing, code: cluster.ReplicaRestoring, reason: fmt.Sprintf("copying host path %s into volume %s", path, v.declared.Name),
	}})
	err = c.fill(ctx, v, c.record.Generation, func() error {
		directory, err := c.data.VolumePath(ctx, v.Name)
		if err == nil {
			err = c.paths.copier.CopyDirectory(ctx, source, directory)
		}
		if err != nil {
			return c.copyError(ctx, path, err)
		}
		return c.checkNoWriter(ctx, path)
	})
	if err != nil {
		c.discardRestore(ctx, v.Name)
		return false, err
	}
	c.log.Info("host path copied into a volume", "path", path, "volume", v.Name)
	return true, nil
}

// existedBefore reports whether the volume has had data on any node. The host path is then outdated.
func (c pathCopy) existedBefore() bool {
	return c.start.view.WasGivenUp(c.volume.Name) || slices.ContainsFunc(c.state.Read().Volumes(), func(o cluster.Volume) bool {
		return o.DockerName == c.volume.Name && o.State != cluster.VolumePlanned
	})
}

// checkNoWriter makes the start wait while a container, or a replica that has yet to start, can write to the path.
func (c pathCopy) checkNoWriter(ctx context.Context, path string) error {
	all, err := engine.Call(ctx, c.cfg.CallTimeout, c.engine.ListAll)
	if err != nil {
		return fmt.Errorf("list the containers that write to host path %s: %w", path, err)
	}
	for i := range all {
		if other := &all[i]; (other.Status == engine.StatusRunning || other.Status == engine.StatusPaused) && c.paths.writes(other, path) {
			return c.retryLater(inUseError(c.cluster, c.start.replica.Deployment, "host path "+path, other))
		}
	}
	for _, r := range c.state.Read().Assignments(c.cfg.Node) {
		waitsForCopy := slices.Contains(c.start.view.EngineVolumes(r), c.volume.Name)
		if !r.Phase.Final() && !waitsForCopy && c.paths.specWrites(r.Deployment, r.Service, r.SpecHash, path) {
			return c.retryLater(fmt.Errorf("host path %s is in use by replica %s; waiting for it to stop", path, r.ID))
		}
	}
	return nil
}

// copyError wraps the error of a copy in a *retry.FinalError, unless the copy was cancelled or the engine is unreachable.
func (c pathCopy) copyError(ctx context.Context, path string, err error) error {
	err = fmt.Errorf("copy host path %s into volume %s: %w", path, c.volume.declared.Name, err)
	if ctx.Err() != nil || errors.Is(err, engine.ErrUnavailable) {
		return err
	}
	return &retry.FinalError{Err: err}
}
