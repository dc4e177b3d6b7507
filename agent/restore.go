package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// LabelRestored is on volumes that begin from a backup, and says which one was asked for.
const LabelRestored = "sh.jaco.restored"

// begins reports whether a volume is still to be filled from a backup, as its file says, or because
// the node with its data was lost: its record says that it is planned until a start has done that.
// One that nothing is recorded of is taken as it is, as after a cluster was formed anew, unless it is
// not whole (dropPart).
func begins(v *desired.Volume, record *cluster.Volume) bool {
	return v != nil && record != nil && unused(record) && (v.Restores() || !record.Restored.IsZero())
}

// unused reports whether nobody has begun with a volume yet, as far as the cluster knows.
func unused(record *cluster.Volume) bool {
	return record == nil || record.State == cluster.VolumePlanned
}

// lockToFill lets one replica at a time prepare the volumes that nobody has used. Whoever had to wait
// sees what the state says of them now.
func (x *executor) lockToFill(ctx context.Context, a *action, volumes []Volume) (unlock func(), err error) {
	var names []string
	for _, v := range volumes {
		if unused(a.records[v.Name]) {
			names = append(names, v.Name)
		}
	}
	if len(names) == 0 {
		return func() {}, nil
	}
	if unlock, err = x.volumes.lock(ctx, names); err != nil {
		return nil, err
	}
	a.records = maps.Clone(a.records)
	for _, v := range x.state.Read().VolumesOnNode(x.cfg.Node) {
		if slices.Contains(names, v.Engine) {
			a.records[v.Engine] = &v
		}
	}
	return unlock, nil
}

// fill makes a volume from the backup that its file or its record names, and returns that one.
// What an attempt before left is thrown away: nobody has used it.
func (x *executor) fill(ctx context.Context, a *action, v *Volume, record *cluster.Volume) (saved *SavedData, err error) {
	s := x.scratch
	if s == nil {
		return nil, &finalError{errors.New("this node can restore no backup")}
	}
	name := DataName{Deployment: a.replica.Deployment, Volume: v.declared.Name}
	from := v.declared.RestoreTarget()
	if lost := !record.Restored.IsZero(); lost && v.declared.Backup != nil {
		from = v.declared.Backup.Target
	}
	target, err := a.view.Cluster.BackupTarget(from)
	if err != nil {
		return nil, &finalError{fmt.Errorf("volume %s is to be restored: %w", name, err)}
	}
	tell := func(what string) {
		x.put(progressed{key: a.key, progress: progress{phase: cluster.Preparing, reason: cluster.Restoring + what}})
	}
	tell(fmt.Sprintf("%s from %s", name, target.Name))
	all, err := s.archive.List(ctx, target, name)
	if err != nil {
		return nil, restoreError(ctx, name, err)
	}
	saved = x.chosen(all, name, v.declared, record)
	if saved == nil {
		return nil, &finalError{fmt.Errorf("volume %s is to be restored as of %s, and %s has %d backups of it, none that is meant: jaco status backups -o wide lists them",
			name, restoredAs(v.declared, record), target.Name, len(all))}
	}
	tell(fmt.Sprintf("%s from the backup of %s", name, saved.At.UTC().Format(time.RFC3339)))
	if err := x.clearToFill(ctx, v.Name); err != nil {
		return nil, err
	}
	v.Labels[LabelRestored] = saved.At.UTC().Format(time.RFC3339)
	if err := x.engine.EnsureVolume(ctx, *v); err != nil {
		return nil, fmt.Errorf("make volume %s: %w", v.Name, err)
	}
	// Where the files are elsewhere there is no place for a mark.
	_, elsewhere := s.data.VolumePath(ctx, v.Name)
	mark := CopyMark{Generation: record.Generation, Partial: true, Restoring: true}
	if elsewhere == nil {
		err = s.data.MarkVolume(ctx, v.Name, mark)
	}
	if err == nil {
		err = s.restore(ctx, &restoration{
			name: name, target: target, volume: v.declared, accepted: a.accepted, into: v.Name, container: "jaco-restore_" + name.Deployment + "_" + name.Volume,
		}, saved)
	}
	if err == nil && elsewhere == nil {
		err = s.data.MarkVolume(ctx, v.Name, CopyMark{Generation: record.Generation})
	}
	if err != nil {
		return nil, restoreError(ctx, name, err)
	}
	x.log.Info("volume restored", "volume", v.Name, "backup", saved.At)
	return saved, nil
}

// clearToFill removes what an earlier attempt to restore a volume left, and nothing else.
func (x *executor) clearToFill(ctx context.Context, name string) error {
	all, err := call(ctx, x.cfg.CallTimeout, x.engine.ListVolumes)
	if err != nil {
		return fmt.Errorf("look for volume %s: %w", name, err)
	}
	if at := slices.IndexFunc(all, func(v Volume) bool { return v.Name == name }); at >= 0 && all[at].Labels[LabelRestored] == "" {
		return &finalError{fmt.Errorf("volume %s is to be restored, and this node has one already that is none of the cluster's data: remove it (docker volume rm %s)", name, name)}
	}
	if err := x.engine.RemoveVolume(ctx, name); err != nil {
		return fmt.Errorf("remove what an earlier restore left: %w", err)
	}
	return nil
}

// dropPart removes a volume into which a backup was on its way when its cluster was lost, and which
// this one does not restore: what is in it must not pass for data.
func (x *executor) dropPart(ctx context.Context, name string) error {
	if x.data == nil {
		return nil
	}
	mark, err := x.data.VolumeMark(ctx, name)
	switch {
	case errors.Is(err, ErrNotFound) || err == nil && !mark.Restoring:
		return nil
	case err != nil:
		return fmt.Errorf("read what volume %s is: %w", name, err)
	}
	x.log.Warn("a volume that an earlier cluster restored in part is removed", "volume", name)
	if err := x.engine.RemoveVolume(ctx, name); err != nil {
		return fmt.Errorf("remove volume %s, which is restored in part: %w", name, err)
	}
	return nil
}

// restoreError is final, unless the target or the engine may answer later.
func restoreError(ctx context.Context, name DataName, err error) error {
	err = fmt.Errorf("restore volume %s: %w", name, err)
	if ctx.Err() != nil || errors.Is(err, ErrTargetAway) || errors.Is(err, ErrUnavailable) {
		return err
	}
	return &finalError{err}
}

// asOf is the newest backup that was begun in a minute or before it; of all for the zero time, but
// for those of a clock that was ahead, unless there are no others. Nil: there is none.
func asOf(all []SavedData, minute, now time.Time) *SavedData {
	var early *SavedData
	for i, saved := range slices.Backward(all) {
		switch {
		case !minute.IsZero() && !saved.At.Before(minute.Add(time.Minute)):
		case minute.IsZero() && ahead(saved.At, now):
			if early == nil {
				early = &all[i]
			}
		default:
			return &all[i]
		}
	}
	return early
}

// chosen is the backup that a volume begins from. In the place of data that is lost it is the newest: their
// node may have made one more before it stopped, for which the one that the cluster knows was removed. Where
// the last one is known to be wrong, it is that which the cluster has decided on.
func (x *executor) chosen(all []SavedData, name DataName, v *desired.Volume, record *cluster.Volume) *SavedData {
	if record.Restored.IsZero() {
		return asOf(all, v.Restore.At, time.Now())
	}
	known, _ := x.state.Read().Backup(name.Deployment, name.Volume)
	for i, saved := range slices.Backward(all) {
		late := saved.At.Sub(record.Restored)
		if late.Abs() < time.Second || late > 0 && known.Unproved == "" && !ahead(saved.At, time.Now()) {
			return &all[i]
		}
	}
	return nil
}

func restoredAs(v *desired.Volume, record *cluster.Volume) string {
	if record.Restored.IsZero() {
		return v.Restore.String()
	}
	return record.Restored.UTC().Format(time.RFC3339)
}
