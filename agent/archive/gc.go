package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/maintenancestats"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// collect finds the contents (kopia's stored chunks) that no snapshot uses, and marks them as
// deleted. It follows the rules of kopia's package snapshotgc. That package is not used, because it
// would hold all directories of a snapshot in memory.
func (w *worker) collect(ctx context.Context, writer repo.DirectRepositoryWriter, safety maintenance.SafetyParameters, began time.Time) error {
	return maintenance.ReportRun(ctx, writer, maintenance.TaskSnapshotGarbageCollection, nil, func() (maintenancestats.Kind, error) {
		used, err := w.referenced(ctx, writer)
		if err != nil {
			return nil, err
		}
		return w.sweep(ctx, writer, used, began.Add(-safety.MinContentAgeSubjectToGC))
	})
}

// referenced returns the IDs of the stored chunks that any snapshot, draft or checkpoint uses.
func (w *worker) referenced(ctx context.Context, repository repo.DirectRepository) (map[content.ID]struct{}, error) {
	ids, err := snapshot.ListSnapshotManifests(ctx, repository, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	all, err := snapshot.LoadSnapshots(ctx, repository, ids)
	if err != nil {
		return nil, fmt.Errorf("read snapshots: %w", err)
	}
	if len(all) != len(ids) {
		return nil, fmt.Errorf("%w: %d of %d snapshots cannot be read", ErrDamaged, len(ids)-len(all), len(ids))
	}
	marks := w.newMarker(repository)
	for _, m := range all {
		if m.RootEntry == nil {
			return nil, fmt.Errorf("%w: snapshot %s has no root", ErrDamaged, m.ID)
		}
		if err := walkUnchecked(ctx, repository, m.RootEntry, marks); err != nil {
			return nil, err
		}
	}
	return marks.used, nil
}

// marker is a visitor that collects the IDs of the stored chunks used by each entry.
type marker struct {
	repository repo.DirectRepository
	target     *target

	mu   sync.Mutex // guards the field below
	used map[content.ID]struct{}
}

func (w *worker) newMarker(repository repo.DirectRepository) *marker {
	return &marker{repository: repository, target: w.target, used: map[content.ID]struct{}{}}
}

func (m *marker) enter(ctx context.Context, path string, directory *snapshot.DirEntry) error {
	known, err := m.mark(ctx, path, directory.ObjectID)
	if err == nil && (known || m.lost(ctx, directory.ObjectID)) {
		return fs.SkipDir
	}
	return err
}

func (m *marker) leaf(ctx context.Context, path string, entry *snapshot.DirEntry) error {
	_, err := m.mark(ctx, path, entry.ObjectID)
	return err
}

func (*marker) leave(context.Context, string, *snapshot.DirEntry, int) error { return nil }

// mark records the chunks of an object as used, and reports whether the object was already
// recorded.
func (m *marker) mark(ctx context.Context, path string, id object.ID) (known bool, err error) {
	list, large := id.IndexObjectID()
	if !large {
		c, _, _ := id.ContentID()
		return m.add(c), nil
	}
	if known, err := m.mark(ctx, path, list); known || err != nil || m.lost(ctx, list) {
		return known, err
	}
	chunks, err := object.LoadIndexObject(ctx, contentSource{m.repository}, list)
	if err != nil {
		return false, wrapAs(ErrDamaged, fmt.Errorf("read the chunk list of %q: %w", path, err))
	}
	for _, chunk := range chunks {
		if _, err := m.mark(ctx, path, chunk.Object); err != nil {
			return false, err
		}
	}
	return false, nil
}

// lost reports whether an object is unreadable and the repository's index confirms that its data is
// missing or deleted, as after a repair. Old snapshots still refer to such an object, and it must
// not block maintenance.
func (m *marker) lost(ctx context.Context, id object.ID) bool {
	if list, large := id.IndexObjectID(); large && m.lost(ctx, list) {
		return true
	}
	contents, err := m.repository.VerifyObject(ctx, id)
	if err != nil {
		return errors.Is(err, content.ErrContentNotFound)
	}
	return slices.ContainsFunc(contents, func(c content.ID) bool {
		if info, err := m.repository.ContentInfo(ctx, c); err != nil || !info.Deleted {
			return false
		}
		_, err := m.repository.ContentReader().GetContent(ctx, c)
		return m.target.isDamage(ctx, err)
	})
}

// add records a chunk as used, and reports whether it was already recorded.
func (m *marker) add(c content.ID) (known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, known = m.used[c]
	m.used[c] = struct{}{}
	return known
}

// contentSource adapts a repository to the reader interface that kopia's package object requires.
type contentSource struct{ repo.DirectRepository }

func (s contentSource) GetContent(ctx context.Context, id content.ID) ([]byte, error) {
	return s.ContentReader().GetContent(ctx, id)
}

var _ visitor = (*marker)(nil)

// sweepFlush is the number of deleted contents between flushes of the repository.
const sweepFlush = 100_000

// sweep deletes the unused chunks that were written before the given time. It undeletes chunks that
// are in use again, unless they are damaged.
func (w *worker) sweep(ctx context.Context, writer repo.DirectRepositoryWriter, used map[content.ID]struct{},
	before time.Time) (*maintenancestats.SnapshotGCStats, error) {
	stats, manager := &maintenancestats.SnapshotGCStats{}, writer.ContentManager()
	err := writer.ContentReader().IterateContents(ctx, content.IterateOptions{IncludeDeleted: true}, func(c content.Info) error {
		size := uint64(c.PackedLength)
		if c.ContentID.Prefix() == manifest.ContentPrefix {
			stats.InUseSystemContentCount++
			stats.InUseSystemContentSize += size
			return nil
		}
		if _, found := used[c.ContentID]; found {
			stats.InUseContentCount++
			stats.InUseContentSize += size
			if !c.Deleted {
				return nil
			}
			if _, err := manager.GetContent(ctx, c.ContentID); w.target.isDamage(ctx, err) {
				return nil
			}
			stats.RecoveredContentCount++
			stats.RecoveredContentSize += size
			return manager.UndeleteContent(ctx, c.ContentID)
		}
		if c.Timestamp().After(before) {
			stats.UnreferencedRecentContentCount++
			stats.UnreferencedRecentContentSize += size
			return nil
		}
		stats.UnreferencedContentCount++
		stats.UnreferencedContentSize += size
		if err := manager.DeleteContent(ctx, c.ContentID); err != nil {
			return err
		}
		stats.DeletedContentCount++
		stats.DeletedContentSize += size
		if stats.DeletedContentCount%sweepFlush == 0 {
			return writer.Flush(ctx)
		}
		return nil
	})
	if err == nil {
		err = writer.Flush(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("delete unreferenced contents: %w", err)
	}
	return stats, nil
}
