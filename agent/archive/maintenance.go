package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
)

// remove deletes the requested snapshots of the requesting cluster, then runs maintenance.
func (w *worker) remove(ctx context.Context, repository repo.DirectRepository) error {
	err := repo.WriteSession(ctx, repository, repo.WriteSessionOptions{Purpose: "remove"}, func(ctx context.Context, writer repo.RepositoryWriter) error {
		for _, id := range w.IDs {
			m, err := snapshot.LoadSnapshot(ctx, writer, manifest.ID(id))
			if errors.Is(err, snapshot.ErrSnapshotNotFound) {
				continue
			}
			if err != nil {
				return wrapAs(ErrDamaged, fmt.Errorf("read snapshot %s: %w", id, err))
			}
			if m.Source.Host != w.Source.Cluster || len(m.Pins) > 0 {
				continue
			}
			if err := errors.Join(writer.DeleteManifest(ctx, m.ID), deleteVerifications(ctx, writer, m.ID)); err != nil {
				return fmt.Errorf("remove snapshot %s: %w", id, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := w.maintain(ctx, repository); err != nil {
		return fmt.Errorf("repository maintenance: %w", err)
	}
	return nil
}

// maintain runs kopia's maintenance if it is due and no other node is running it. kopia keeps
// unreferenced data for days before it deletes it, so maintenance need not wait for concurrent
// saves.
func (w *worker) maintain(ctx context.Context, repository repo.DirectRepository) error {
	schedule, err := maintenance.GetSchedule(ctx, repository)
	if err != nil {
		return err
	}
	if now := repository.Time(); now.Before(schedule.NextQuickMaintenanceTime) && now.Before(schedule.NextFullMaintenanceTime) {
		return nil
	}
	w.target.blocks.limit = maintenanceCachedBlocks
	err = withLock(ctx, w.target, "maintain", func(ctx context.Context) error {
		options := repo.WriteSessionOptions{Purpose: "maintain"}
		return repo.DirectWriteSession(ctx, repository, options, func(ctx context.Context, writer repo.DirectRepositoryWriter) error {
			if has, err := maintenance.HasParams(ctx, writer); err != nil || !has {
				p := maintenance.DefaultParams()
				p.Owner = writer.ClientOptions().UsernameAtHost()
				if err := errors.Join(err, maintenance.SetParams(ctx, writer, &p)); err != nil {
					return err
				}
			}
			return w.maintainWith(ctx, writer, false, maintenance.SafetyFull)
		})
	})
	if errors.Is(err, errLocked) {
		return nil
	}
	return err
}

// maintainWith runs the repository maintenance that is due. If the parameter force is true, it runs
// full maintenance regardless of the schedule.
func (w *worker) maintainWith(ctx context.Context, writer repo.DirectRepositoryWriter, force bool, safety maintenance.SafetyParameters) error {
	// When kopia compacts packs, it also copies deleted chunks. A repair deletes unreadable chunks,
	// and this variable is the only way to make kopia skip them.
	if err := os.Setenv("KOPIA_IGNORE_MAINTENANCE_REWRITE_ERROR", "1"); err != nil {
		return err
	}
	mode := maintenance.ModeAuto
	if force {
		mode = maintenance.ModeFull
	}
	return maintenance.RunExclusive(ctx, writer, mode, force, func(ctx context.Context, run maintenance.RunParameters) error {
		if run.Mode == maintenance.ModeFull {
			if err := w.collect(ctx, writer, safety, run.MaintenanceStartTime); err != nil {
				return err
			}
			debug.FreeOSMemory() // the next step needs about as much memory as the collection did
		}
		return w.withPeriodicFlush(ctx, writer, func() error { return maintenance.Run(ctx, run, safety) })
	})
}

// flushBytes is the amount of data that maintenance rewrites between flushes. kopia keeps that data
// and its index entries in memory until the flush. The value is large enough for kopia to treat the
// resulting pack as full. The next maintenance would rewrite smaller packs again.
const flushBytes = 14 << 20

// withPeriodicFlush calls the function work, and meanwhile flushes the repository after every
// flushBytes of data read. Only small reads from packs are counted; see target.read.
func (w *worker) withPeriodicFlush(ctx context.Context, writer repo.DirectRepositoryWriter, work func() error) error {
	done, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ticker := time.NewTicker(100 * time.Millisecond)
		defer ticker.Stop()
		for flushed := w.target.read.Load(); ; {
			select {
			case <-done:
				ended <- nil
				return
			case <-ticker.C:
			}
			now := w.target.read.Load()
			if now < flushed+flushBytes {
				continue
			}
			if err := writer.ContentManager().Flush(ctx); err != nil {
				ended <- fmt.Errorf("write to the repository: %w", err)
				return
			}
			flushed = now
		}
	}()
	err := work()
	close(done)
	return errors.Join(err, <-ended)
}
