package protection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
)

const (
	// defaultPauseTimeout limits how long a backup reads files while their writers are paused. It is
	// acceptedPauseTimeout if x-jaco-backup has `pause: true`.
	defaultPauseTimeout  = 5 * time.Second
	acceptedPauseTimeout = 5 * time.Minute
	// A volume gets another draft, up to maxDrafts, if over maxCopiedBytes have changed since its last draft.
	maxCopiedBytes = 32 << 20
	maxDrafts      = 3
)

// saveResult is the outcome of saving one volume.
type saveResult struct {
	saved backup.Info
	err   error
}

// saveFiles saves the files of a volume or host path in one pass, without pausing any container. That is consistent
// only in a last pass, after the writers have stopped.
func (k *backupKeeper) saveFiles(ctx context.Context, r *backup.Run, contents backup.Contents) (backup.Info, error) {
	release, err := k.openSource(ctx, r, &contents)
	if err != nil {
		return backup.Info{}, err
	}
	defer release()
	contents.WritersStopped = r.IsLastPass
	return withRepair(contents, func(contents backup.Contents) (backup.Info, error) {
		k.checker.markSaving(ctx, r.DockerName)
		return k.Archive.Save(ctx, r.Target, r.Name, contents)
	})
}

// withRepair repeats an upload with Contents.Repair if it finds that the previous backup is damaged.
func withRepair[T any](contents backup.Contents, upload func(backup.Contents) (T, error)) (T, error) {
	result, err := upload(contents)
	if errors.Is(err, backup.ErrDamaged) && !contents.Repair {
		contents.Repair = true
		return upload(contents)
	}
	return result, err
}

// savePaused saves a set of volumes as they were at one moment. It uploads a draft of each volume, pauses their
// writers only to capture the latest changes on the local disk, and then uploads those changes. If all due volumes
// fail before the pause, savePaused pauses no container, and returns results only for the due volumes.
func (k *backupKeeper) savePaused(ctx context.Context, set backup.Set) []saveResult {
	var volumes pausedSet
	for i, r := range set.Runs {
		if i == set.Due && len(volumes.withoutFailed()) == 0 {
			break
		}
		v := &pausedVolume{run: r, contents: r.Contents()}
		volumes = append(volumes, v)
		var release func()
		if release, v.err = k.openSource(ctx, r, &v.contents); v.err == nil {
			defer release()
			defer v.closeDraft()
			v.uploadDraft(ctx, k.Archive)
		}
	}
	at := volumes.rehearse(ctx, k.Archive)
	if due := volumes[:set.Due]; len(due.withoutFailed()) == 0 {
		volumes = due
	}
	ready := volumes.withoutFailed()
	if slices.ContainsFunc(ready, func(v *pausedVolume) bool { return v.changes.Any }) {
		err := k.whilePaused(ctx, ready.runs(), func() { at = ready.capture(ctx) })
		for _, v := range ready {
			v.err = cmp.Or(v.err, err)
		}
	}
	results := make([]saveResult, len(volumes))
	for i, v := range volumes {
		if results[i].err = v.err; v.err == nil {
			k.checker.markSaving(ctx, v.run.DockerName)
			results[i].saved, results[i].err = v.draft.Save(ctx, at)
		}
	}
	return results
}

// pausedVolume is the progress of one volume in savePaused.
type pausedVolume struct {
	run      *backup.Run
	contents backup.Contents
	draft    backup.Draft
	changes  backup.Changes // found by the last capture
	err      error          // of the last draft or capture
}

func (v *pausedVolume) uploadDraft(ctx context.Context, archive backup.Archive) {
	v.closeDraft()
	v.changes = backup.Changes{}
	v.draft, v.err = withRepair(v.contents, func(contents backup.Contents) (backup.Draft, error) {
		return archive.Draft(ctx, v.run.Target, v.run.Name, contents)
	})
	v.contents.Repair = false
}

func (v *pausedVolume) closeDraft() {
	if v.draft != nil {
		v.draft.Close()
	}
}

// capture records the changes since the draft. It fails if that takes longer than the writers may be paused.
func (v *pausedVolume) capture(ctx context.Context) {
	timeout := defaultPauseTimeout
	remedy := fmt.Sprintf("in x-jaco-backup, add a dump, or set pause: true to allow a pause of %s",
		acceptedPauseTimeout)
	if plan := v.run.Volume.Backup; plan.HasMethod && plan.Pause {
		timeout = acceptedPauseTimeout
		remedy = "in x-jaco-backup, replace pause with a dump"
	}
	tooSlow := fmt.Errorf("reading the latest changes would pause the service for over %s; %s", timeout, remedy)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, tooSlow)
	defer cancel()
	v.changes, v.err = v.draft.Capture(ctx)
}

// pausedSet holds volumes that are saved at the same moment.
type pausedSet []*pausedVolume

func (s pausedSet) withoutFailed() pausedSet {
	return slices.DeleteFunc(slices.Clone(s), func(v *pausedVolume) bool { return v.err != nil })
}

func (s pausedSet) runs() (runs []*backup.Run) {
	for _, v := range s {
		runs = append(runs, v.run)
	}
	return runs
}

// capture captures the volumes concurrently, and returns when it began.
func (s pausedSet) capture(ctx context.Context) time.Time {
	began := time.Now()
	var group sync.WaitGroup
	for _, v := range s {
		group.Go(func() { v.capture(ctx) })
	}
	group.Wait()
	return began
}

// rehearse captures the volumes while their writers run, and returns when it began the last capture. That fills the
// kernel's caches, and fails a volume that is too slow before any container is paused for it. It also shows whether a
// volume needs a newer draft, and whether any file is changing at all.
func (s pausedSet) rehearse(ctx context.Context, archive backup.Archive) time.Time {
	for drafts := 1; ; drafts++ {
		at := s.withoutFailed().capture(ctx)
		isDone := true
		for _, v := range s {
			if drafts < maxDrafts && v.changes.Copied > maxCopiedBytes {
				v.uploadDraft(ctx, archive)
				isDone = false
			}
		}
		if isDone {
			return at
		}
	}
}
