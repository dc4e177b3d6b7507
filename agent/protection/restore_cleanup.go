package protection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// discardRestore removes a volume that the current start created from a backup and has not reported
// to the cluster. It works even if the start was cancelled, because the volume may fill the disk.
func (p *preparer) discardRestore(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.cfg.CallTimeout)
	defer cancel()
	if err := p.Engine.RemoveVolume(ctx, name); err != nil {
		p.Log.Warn("cannot remove the volume of a failed restore", "volume", name, "error", err)
	}
}

// dropPartialRestore removes a volume whose restore was interrupted and is no longer planned, as
// after the loss of a cluster. Its contents must not be mistaken for complete data.
func (p *preparer) dropPartialRestore(ctx context.Context, name string) error {
	mark, err := p.Data.VolumeMark(ctx, name)
	switch {
	case errors.Is(err, engine.ErrNotFound) || err == nil && !mark.Restoring:
		return nil
	case err != nil:
		return fmt.Errorf("read the copy status of volume %s: %w", name, err)
	}
	p.Log.Warn("removing a partly restored volume", "volume", name)
	if err := p.Engine.RemoveVolume(ctx, name); err != nil {
		return fmt.Errorf("remove the partly restored volume %s: %w", name, err)
	}
	return nil
}

// IsAbandonedRestore reports whether a volume was left by a restore that a crash interrupted, or by
// a failover that was cancelled.
func IsAbandonedRestore(mark engine.CopyMark, record *cluster.Volume) bool {
	switch {
	case record == nil || record.IsFollowing():
		return false
	case record.State == cluster.VolumePlanned:
		return mark.Restoring
	}
	return record.State == cluster.VolumeCopying && mark.Discardable()
}

// discard removes the volume of an abandoned restore. The loop's volume listing may be out of date,
// so discard first locks the volume and checks again that the restore is abandoned.
func (p *preparer) discard(ctx context.Context, name string, listed func(time.Time, []engine.Volume)) error {
	unlock, err := p.locks.lock(ctx, []string{name})
	if err != nil {
		return err
	}
	defer unlock()
	at := time.Now()
	all, err := engine.Call(ctx, p.cfg.CallTimeout, p.Engine.ListVolumes)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(v engine.Volume) bool { return v.Name == name })
	if i >= 0 && IsAbandonedRestore(all[i].Mark, p.recordOf(name)) {
		if err := p.do(ctx, func(ctx context.Context) error { return p.Engine.RemoveVolume(ctx, name) }); err != nil {
			return err
		}
		p.Log.Info("removed the volume of an abandoned restore", "volume", name)
		all = slices.Delete(all, i, i+1)
	}
	listed(at, all)
	return nil
}
