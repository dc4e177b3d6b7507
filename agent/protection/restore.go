package protection

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// needsRestore reports whether a volume must still be filled from a backup, because of
// x-jaco-restore or a failover. The volume's record stays in state VolumePlanned until a replica's
// start has restored the data.
func needsRestore(v *desired.Volume, record *cluster.Volume) bool {
	return v != nil && record != nil && unused(record) && (v.Restores() || !record.Restored.IsZero())
}

// unused reports whether, according to the cluster, no replica has used a volume yet.
func unused(record *cluster.Volume) bool {
	return record == nil || record.State == cluster.VolumePlanned
}

// recordOf returns the current record of one of this node's volumes, or nil.
func (p *preparer) recordOf(name string) *cluster.Volume {
	for _, v := range p.State.Read().VolumesOnNode(p.cfg.Node) {
		if v.DockerName == name {
			return &v
		}
	}
	return nil
}

// lockToFill locks the volumes that no replica has used yet, so that only one replica at a time
// prepares them. It then reloads their records into s.Records, because another replica may have
// prepared the volumes while this call waited for the locks.
func (p *preparer) lockToFill(ctx context.Context, s *Start, volumes []Volume) (unlock func(), err error) {
	var names []string
	for _, v := range volumes {
		if unused(s.Records[v.Name]) {
			names = append(names, v.Name)
		}
	}
	if len(names) == 0 {
		return func() {}, nil
	}
	if unlock, err = p.locks.lock(ctx, names); err != nil {
		return nil, err
	}
	s.Records = maps.Collect(maps.All(s.Records)) // unlike maps.Clone, this never returns nil
	for _, v := range p.State.Read().VolumesOnNode(p.cfg.Node) {
		if slices.Contains(names, v.DockerName) {
			s.Records[v.DockerName] = &v
		}
	}
	return unlock, nil
}

// restoreVolume creates a volume from the backup that x-jaco-restore or a failover selects, and
// returns that backup. It returns nil if the record is out of date because this node has already
// restored and used the volume. After a failure, restoreVolume removes the volume that it created.
func (p *preparer) restoreVolume(ctx context.Context, s *Start, v *Volume, record *cluster.Volume) (*backup.Info, error) {
	name := cluster.DataName{Deployment: s.Replica.Deployment, Volume: v.declared.Name}
	if v.Driver == "" && len(v.Options) > 0 {
		return nil, &retry.FinalError{Err: fmt.Errorf("restore volume %s: its driver_opts point at the existing data; remove them to restore into a volume on the node", name)}
	}
	if inUse, err := p.clearForRestore(ctx, v.Name, record); err != nil || inUse {
		return nil, err
	}
	report := func(what string) { s.ReportRestoring("restoring volume " + what) }
	report(name.String() + " from a backup")
	target, saved, err := p.chooseBackup(ctx, s, v.declared, record)
	if err != nil {
		return nil, restoreError(ctx, name, err)
	}
	if err := p.recordChoice(ctx, record, saved); err != nil {
		return nil, fmt.Errorf("record the backup for volume %s in the cluster: %w", name, err)
	}
	source := "the backup of " + saved.At.UTC().Format(time.RFC3339)
	if saved.Cluster != p.cfg.Cluster {
		source += " made by cluster " + saved.Cluster
	}
	report(name.String() + " from " + source)
	r := &restoration{
		name: name, target: target, volume: v.declared, accepted: s.Accepted, into: v.Name, container: engine.RestorePrefix + name.Deployment + "_" + name.Volume,
	}
	v.Labels[engine.LabelRestored] = saved.At.UTC().Format(time.RFC3339)
	if err := p.fill(ctx, v, record.Generation, func() error { return p.scratch.restore(ctx, r, saved) }); err != nil {
		p.discardRestore(ctx, v.Name)
		err = restoreError(ctx, name, err)
		if _, isFinal := errors.AsType[*retry.FinalError](err); isFinal {
			p.choices.forget(v.Name)
		}
		return nil, err
	}
	p.choices.forget(v.Name)
	p.Log.Info("volume restored", "volume", v.Name, "backup", saved.At, "cluster", saved.Cluster)
	return saved, nil
}

// fill creates a volume and calls write to put its first data into it. At every step, the volume's on-disk status
// (engine.CopyMark) shows whether that data is complete. A volume with a driver cannot store that
// status.
func (p *preparer) fill(ctx context.Context, v *Volume, generation uint64, write func() error) error {
	mark := func(m engine.CopyMark) error {
		if v.Driver != "" {
			return nil
		}
		v.Mark = m
		return p.Data.MarkVolume(ctx, v.Name, m)
	}
	if v.Driver == "" {
		v.Labels[engine.LabelRestoring] = "true"
		v.Mark = engine.EffectiveMark(v.Labels, engine.CopyMark{})
	}
	if err := p.Engine.EnsureVolume(ctx, v.Volume); err != nil {
		return fmt.Errorf("create volume %s: %w", v.Name, err)
	}
	if err := mark(engine.CopyMark{Generation: generation, Partial: true, Restoring: true}); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	return mark(engine.CopyMark{Generation: generation, Restored: true, Unused: true})
}

// clearForRestore prepares for a restore by checking for an existing volume of the same name:
//   - The volume is removed if it is an unused restore, or an empty volume of another cluster.
//   - If the requested restore has already succeeded and a replica has used the volume, inUse is
//     true.
//   - Any other existing volume causes a *retry.FinalError.
func (p *preparer) clearForRestore(ctx context.Context, name string, record *cluster.Volume) (inUse bool, err error) {
	all, err := engine.Call(ctx, p.cfg.CallTimeout, p.Engine.ListVolumes)
	if err != nil {
		return false, fmt.Errorf("look up volume %s: %w", name, err)
	}
	at := slices.IndexFunc(all, func(v engine.Volume) bool { return v.Name == name })
	switch {
	case at < 0:
		return false, nil
	case all[at].Mark.Discardable() || all[at].Empty:
		if err := p.Engine.RemoveVolume(ctx, name); err != nil {
			return false, fmt.Errorf("remove volume %s, left by an earlier restore: %w", name, err)
		}
		return false, nil
	case all[at].Mark.Restored && (record.Restored.IsZero() || all[at].Mark.Generation == record.Generation):
		return true, nil
	}
	return false, &retry.FinalError{Err: fmt.Errorf("cannot restore into volume %s: it exists on node %s and may hold data that exists nowhere else; "+
		"inspect it there, or restore another backup, which gets a new volume", name, p.cfg.Node)}
}

// restoreError wraps a restore's error in a *retry.FinalError, which fails the replica. The error stays
// retryable if the restore was cancelled, or if the backup target or the engine is unreachable.
func restoreError(ctx context.Context, name cluster.DataName, err error) error {
	err = fmt.Errorf("restore volume %s: %w", name, err)
	if ctx.Err() != nil || errors.Is(err, backup.ErrTargetUnavailable) || errors.Is(err, engine.ErrUnavailable) {
		return err
	}
	return &retry.FinalError{Err: err}
}
