package protection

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
	*preparer
	start  *Start
	volume *Volume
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
	source, release, err := c.paths.open(ctx, c.start.Accepted, engine.HostDirectory{Path: path})
	if err != nil {
		return false, c.retryLater(err)
	}
	defer release()
	c.start.ReportRestoring(fmt.Sprintf("copying host path %s into volume %s", path, v.declared.Name))
	err = c.fill(ctx, v, c.record.Generation, func() error {
		directory, err := c.Data.VolumePath(ctx, v.Name)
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
	c.Log.Info("host path copied into a volume", "path", path, "volume", v.Name)
	return true, nil
}

// existedBefore reports whether the volume has had data on any node. The host path is then outdated.
func (c pathCopy) existedBefore() bool {
	return c.start.View.WasGivenUp(c.volume.Name) || slices.ContainsFunc(c.State.Read().Volumes(), func(o cluster.Volume) bool {
		return o.DockerName == c.volume.Name && o.State != cluster.VolumePlanned
	})
}

// checkNoWriter makes the start wait while a container, or a replica that has yet to start, can write to the path.
func (c pathCopy) checkNoWriter(ctx context.Context, path string) error {
	all, err := engine.Call(ctx, c.cfg.CallTimeout, c.Engine.ListAll)
	if err != nil {
		return fmt.Errorf("list the containers that write to host path %s: %w", path, err)
	}
	for i := range all {
		if other := &all[i]; (other.Status == engine.StatusRunning || other.Status == engine.StatusPaused) && c.paths.writes(other, path) {
			return c.retryLater(InUseError(c.cfg.Cluster, c.start.Replica.Deployment, "host path "+path, other))
		}
	}
	for _, r := range c.State.Read().Assignments(c.cfg.Node) {
		waitsForCopy := slices.Contains(c.start.View.EngineVolumes(r), c.volume.Name)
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

// InUseError returns an error that names the container that uses a volume or path. If the agent
// may not stop that container itself, the error includes a remedy.
func InUseError(clusterID, deployment, what string, other *engine.Container) error {
	switch {
	case other.Labels[engine.LabelReplica] == "":
		return fmt.Errorf("%s is in use by container %s, which JACO did not create: stop it (docker stop %s)", what, other.Name, other.Name)
	case other.Labels[engine.LabelCluster] != clusterID:
		return fmt.Errorf("%s is in use by container %s of another cluster, %s: stop it (docker stop %s)",
			what, other.Name, other.Labels[engine.LabelCluster], other.Name)
	case other.Labels[engine.LabelDeployment] != deployment:
		return fmt.Errorf("%s is in use by container %s; waiting for it to stop; "+
			"if deployment %s keeps it running, run `docker stop -t 60 %[2]s` on this replica's node",
			what, other.Name, other.Labels[engine.LabelDeployment])
	}
	return fmt.Errorf("%s is in use by container %s; waiting for it to stop", what, other.Name)
}
