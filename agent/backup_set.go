package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// backupSet is a group of backups that capture their volumes at the same moment. A set contains
// several volumes only if they have the backup option pause.
type backupSet struct {
	runs []*backupRun
	due  int // runs[:due] are due; the other runs are included for consistency
}

// groupBackups groups the due backups into sets that are saved together. If a volume has the backup
// option pause, its set includes the other such volumes of its services on this node, even if their
// backups are not due.
func groupBackups(in *backupInput, due []backupRun) []backupSet {
	var sets []backupSet
	grouped := map[DataName]bool{}
	for i := range due {
		r := &due[i]
		if grouped[r.name] {
			continue
		}
		set := backupSet{runs: []*backupRun{r}, due: 1}
		for _, v := range pausedWith(r) {
			name := DataName{Deployment: r.name.Deployment, Volume: v.Name}
			if at := slices.IndexFunc(due, func(o backupRun) bool { return o.name == name }); at >= 0 && !grouped[name] {
				set.runs = slices.Insert(set.runs, set.due, &due[at])
				set.due++
			} else if other := companionRun(in, r, v); other != nil && !grouped[name] {
				set.runs = append(set.runs, other)
			}
			grouped[name] = true
		}
		grouped[r.name] = true
		sets = append(sets, set)
	}
	return sets
}

// pausedWith returns the other volumes that must be saved together with r's volume. Two volumes
// with the backup option pause belong together if one service mounts both. The relation is
// transitive.
func pausedWith(r *backupRun) []*desired.Volume {
	if !r.volume.Backup.Pause {
		return nil
	}
	d := r.accepted.Desired
	mounts := func(s *desired.Service, v *desired.Volume) bool {
		return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.VolumeMount && m.Volume == v.Name })
	}
	found := []*desired.Volume{r.volume}
	for next := 0; next < len(found); next++ {
		for i := range d.Volumes {
			v := &d.Volumes[i]
			if v.Backup != nil && v.Backup.Pause && !slices.ContainsFunc(found, func(f *desired.Volume) bool { return f.Name == v.Name }) &&
				slices.ContainsFunc(d.Services, func(s desired.Service) bool { return mounts(&s, found[next]) && mounts(&s, v) }) {
				found = append(found, v)
			}
		}
	}
	return found[1:]
}

// companionRun returns the backup of volume v that accompanies the backup r. It returns nil if this
// node cannot back up v.
func companionRun(in *backupInput, r *backupRun, v *desired.Volume) *backupRun {
	engineName := r.accepted.Desired.EngineVolume(v.Name)
	live := cluster.LiveCopy(in.volumes, engineName)
	target, err := in.view.Cluster.BackupTarget(v.Backup.Target)
	if err != nil || live == nil || live.Node != in.node {
		return nil
	}
	name := DataName{Deployment: r.name.Deployment, Volume: v.Name}
	return &backupRun{
		name: name, volume: v, engine: engineName, accepted: r.accepted, target: target, before: in.last(name),
		branch: live.Branch, generation: live.Generation, keepUntil: r.keepUntil, reason: r.reason, markPending: r.markPending,
	}
}

// saveResult is the outcome of saving one volume.
type saveResult struct {
	saved BackupInfo
	err   error
}

// savePaused saves a set of volumes with one timestamp, while the containers that write to them are
// paused. It first uploads a draft of each volume, so that the pause lasts only while the latest
// changes are read. If the drafts of all due volumes fail, savePaused pauses no container and
// returns results only for the due volumes.
func (k *backupKeeper) savePaused(ctx context.Context, set backupSet) []saveResult {
	results := make([]saveResult, len(set.runs))
	var volumes []string
	for i, r := range set.runs {
		if i == set.due && len(volumes) == 0 {
			break
		}
		draft := r.contents()
		draft.Draft = true
		if results[i].saved, results[i].err = k.saveFiles(ctx, r, draft); results[i].err == nil {
			volumes = append(volumes, r.engine)
		}
	}
	if len(volumes) == 0 {
		return results[:set.due]
	}
	thaw, err := k.freeze(ctx, volumes)
	defer thaw()
	frozenAt := time.Now()
	for i, r := range set.runs {
		result := &results[i]
		if result.err = cmp.Or(result.err, err); result.err != nil {
			continue
		}
		contents, added := r.contents(), result.saved.Added
		contents.At, contents.Repair = frozenAt, false // any repair was done with the draft
		result.saved, result.err = k.saveFiles(ctx, r, contents)
		result.saved.Added += added
	}
	return results
}

// freeze pauses the containers that can write to any of the volumes. The returned function unpauses
// them, and works even after ctx is done. The caller must call that function even after an error.
func (k *backupKeeper) freeze(ctx context.Context, volumes []string) (thaw func(), err error) {
	var frozen []engine.Container
	thaw = func() {
		for _, c := range frozen {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), k.cfg.CallTimeout)
			if err := k.Data.Unpause(ctx, c.ID); err != nil && !errors.Is(err, engine.ErrNotFound) {
				k.Log.Error("cannot unpause a container after a backup; run docker unpause", "container", c.Name, "error", err)
			}
			cancel()
			k.scratch.put(frozenChanged{c.Labels[engine.LabelReplica], false})
		}
	}
	writers, err := k.runningWriters(ctx, volumes...)
	if err != nil {
		return thaw, err
	}
	for _, c := range writers {
		k.scratch.put(frozenChanged{c.Labels[engine.LabelReplica], true})
		frozen = append(frozen, c)
		if err := k.Data.Pause(ctx, c.ID); err != nil {
			return thaw, fmt.Errorf("pause container %s: %w", c.Name, err)
		}
	}
	return thaw, nil
}

// runningWriters returns the running containers that can write to any of the volumes.
func (k *backupKeeper) runningWriters(ctx context.Context, volumes ...string) ([]engine.Container, error) {
	all, err := call(ctx, k.cfg.CallTimeout, k.Engine.Mounted)
	if err != nil {
		return nil, fmt.Errorf("list the containers that use the volume: %w", err)
	}
	return slices.DeleteFunc(all, func(c engine.Container) bool {
		return c.Status != engine.StatusRunning || !slices.ContainsFunc(volumes, c.WritesTo)
	}), nil
}
