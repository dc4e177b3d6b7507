package protection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
)

// saveResult is the outcome of saving one volume.
type saveResult struct {
	saved backup.Info
	err   error
}

// saveFiles saves the files of a volume or host path without pausing any container.
func (k *backupKeeper) saveFiles(ctx context.Context, r *backup.Run, contents backup.Contents) (saved backup.Info, err error) {
	var release func()
	if contents.Directory, release, err = k.openSource(ctx, r); err != nil {
		return backup.Info{}, err
	}
	defer release()
	k.checker.markSaving(ctx, r.DockerName)
	saved, err = k.Archive.Save(ctx, r.Target, r.Name, contents)
	if errors.Is(err, backup.ErrDamaged) && !contents.Repair { // the previous backup is damaged
		contents.Repair = true
		k.checker.markSaving(ctx, r.DockerName)
		return k.Archive.Save(ctx, r.Target, r.Name, contents)
	}
	return saved, err
}

// savePaused saves a set of volumes with one timestamp, while the containers that write to them are
// paused. It first uploads a draft of each volume, so that the pause lasts only while the latest
// changes are read. If the drafts of all due volumes fail, savePaused pauses no container and
// returns results only for the due volumes.
func (k *backupKeeper) savePaused(ctx context.Context, set backup.Set) []saveResult {
	results := make([]saveResult, len(set.Runs))
	var drafted []*backup.Run
	for i, r := range set.Runs {
		if i == set.Due && len(drafted) == 0 {
			break
		}
		draft := r.Contents()
		draft.Draft = true
		if results[i].saved, results[i].err = k.saveFiles(ctx, r, draft); results[i].err == nil {
			drafted = append(drafted, r)
		}
	}
	if len(drafted) == 0 {
		return results[:set.Due]
	}
	thaw, err := k.freeze(ctx, drafted)
	defer thaw()
	frozenAt := time.Now()
	for i, r := range set.Runs {
		result := &results[i]
		if result.err = cmp.Or(result.err, err); result.err != nil {
			continue
		}
		contents, added := r.Contents(), result.saved.Added
		contents.At, contents.Repair = frozenAt, false // any repair was done with the draft
		result.saved, result.err = k.saveFiles(ctx, r, contents)
		result.saved.Added += added
	}
	return results
}

// freeze pauses the containers that can write to the data of any run. The returned function unpauses
// them, and works even after ctx is done. The caller must call that function even after an error.
func (k *backupKeeper) freeze(ctx context.Context, runs []*backup.Run) (thaw func(), err error) {
	var frozen []engine.Container
	thaw = func() {
		for _, c := range frozen {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), k.cfg.CallTimeout)
			if err := k.Data.Unpause(ctx, c.ID); err != nil && !errors.Is(err, engine.ErrNotFound) {
				k.Log.Error("cannot unpause a container after a backup; run docker unpause", "container", c.Name, "error", err)
			}
			cancel()
			k.Containers.Frozen(c.Labels[engine.LabelReplica], false)
		}
	}
	writers, err := k.runningWriters(ctx, runs...)
	if err != nil {
		return thaw, err
	}
	for _, c := range writers {
		k.Containers.Frozen(c.Labels[engine.LabelReplica], true)
		frozen = append(frozen, c)
		if err := k.Data.Pause(ctx, c.ID); err != nil {
			return thaw, fmt.Errorf("pause container %s: %w", c.Name, err)
		}
	}
	return thaw, nil
}

// runningWriters returns the running containers that can write to the data of any run.
func (k *backupKeeper) runningWriters(ctx context.Context, runs ...*backup.Run) ([]engine.Container, error) {
	all, err := engine.Call(ctx, k.cfg.CallTimeout, k.Engine.ListAll)
	if err != nil {
		return nil, fmt.Errorf("list the containers that use the volume: %w", err)
	}
	return slices.DeleteFunc(all, func(c engine.Container) bool {
		return c.Status != engine.StatusRunning || !slices.ContainsFunc(runs, func(r *backup.Run) bool { return k.writesTo(&c, r) })
	}), nil
}
