package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// discardRestore removes a volume that the current start created from a backup and has not reported
// to the cluster. It works even if the start was cancelled, because the volume may fill the disk.
func (x *executor) discardRestore(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.cfg.CallTimeout)
	defer cancel()
	if err := x.engine.RemoveVolume(ctx, name); err != nil {
		x.log.Warn("cannot remove the volume of a failed restore", "volume", name, "error", err)
	}
}

// dropPartialRestore removes a volume whose restore was interrupted and is no longer planned, as
// after the loss of a cluster. Its contents must not be mistaken for complete data.
func (x *executor) dropPartialRestore(ctx context.Context, name string) error {
	mark, err := x.data.VolumeMark(ctx, name)
	switch {
	case errors.Is(err, engine.ErrNotFound) || err == nil && !mark.Restoring:
		return nil
	case err != nil:
		return fmt.Errorf("read the copy status of volume %s: %w", name, err)
	}
	x.log.Warn("removing a partly restored volume", "volume", name)
	if err := x.engine.RemoveVolume(ctx, name); err != nil {
		return fmt.Errorf("remove the partly restored volume %s: %w", name, err)
	}
	return nil
}

// abandonedRestore reports whether a volume was left by a restore that a crash interrupted, or by
// a failover that was cancelled.
func abandonedRestore(mark engine.CopyMark, record *cluster.Volume) bool {
	switch {
	case record == nil || record.IsFollowing():
		return false
	case record.State == cluster.VolumePlanned:
		return mark.Restoring
	}
	return record.State == cluster.VolumeCopying && mark.Discardable()
}

// planRestoreCleanup plans the removal of volumes left by abandoned restores. It skips a volume
// that a replica on this node is waiting for.
func (d *differ) planRestoreCleanup() {
	for i := range d.records {
		name := d.records[i].DockerName
		if v, present := d.volumes[name]; !present || !abandonedRestore(v.Mark, &d.records[i]) {
			continue
		}
		waits := func(r *cluster.Replica) bool { return slices.Contains(d.view.EngineVolumes(r), name) }
		if !slices.ContainsFunc(d.assigned, func(r cluster.Replica) bool { return !r.Phase.Final() && waits(&r) }) && !d.settled.anyActive(waits) {
			d.addAction(action{kind: actDiscard, key: "volume:" + name, volume: verified.PrunedVolume{DockerName: name}, why: "its restore was abandoned"})
		}
	}
}

// discard removes the volume of an abandoned restore. The loop's volume listing may be out of date,
// so discard first locks the volume and checks again that the restore is abandoned.
func (x *executor) discard(ctx context.Context, name string) error {
	unlock, err := x.volumes.lock(ctx, []string{name})
	if err != nil {
		return err
	}
	defer unlock()
	at := time.Now()
	all, err := engine.Call(ctx, x.cfg.CallTimeout, x.engine.ListVolumes)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(v engine.Volume) bool { return v.Name == name })
	if i >= 0 && abandonedRestore(all[i].Mark, x.recordOf(name)) {
		if err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.RemoveVolume(ctx, name) }); err != nil {
			return err
		}
		x.log.Info("removed the volume of an abandoned restore", "volume", name)
		all = slices.Delete(all, i, i+1)
	}
	x.put(volumesListed{at: at, volumes: all})
	return nil
}
