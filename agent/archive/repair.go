package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/manifest"
)

// repair marks damaged chunks as deleted, so that the next save uploads them again. kopia
// deduplicates using only its index, and would otherwise reuse the damaged data. The new upload
// also fixes the older snapshots that share those chunks.
//
// To find damage, repair reads all metadata, the data of the source's latest snapshot, and any
// chunk whose pack is missing or too short. If the latest snapshot or any of its directories is
// lost, repair reads the whole repository.
func (w *worker) repair(ctx context.Context, repository repo.DirectRepository) error {
	// Manifests come first: one unreadable manifest makes all snapshots unreadable.
	lostManifests, err := w.dropDamaged(ctx, repository, func(c content.Info) bool { return c.ContentID.Prefix() == manifest.ContentPrefix })
	if err != nil {
		return err
	}
	last, unfinished, err := w.previous(ctx, repository)
	if err != nil {
		return err
	}
	marks, everything := w.newMarker(repository), lostManifests || last == nil
	for _, m := range append(unfinished, last) {
		if m == nil {
			continue
		}
		err := walkUnchecked(ctx, repository, m.RootEntry, marks)
		if err != nil && !w.target.isDamage(ctx, err) {
			return err
		}
		everything = everything || err != nil
	}
	sizes := map[blob.ID]int64{}
	for _, prefix := range content.PackBlobIDPrefixes {
		if err := w.target.ListBlobs(ctx, prefix, func(m blob.Metadata) error { sizes[m.BlobID] = m.Length; return nil }); err != nil {
			return err
		}
	}
	_, err = w.dropDamaged(ctx, repository, func(c content.Info) bool {
		_, used := marks.used[c.ContentID]
		return everything || used || c.ContentID.HasPrefix() || int64(c.PackOffset)+int64(c.PackedLength) > sizes[c.PackBlobID]
	})
	return err
}

// location is the position of a stored chunk within a pack.
type location struct {
	id     content.ID
	offset uint32
	pack   blob.ID
}

// dropDamaged reads the chunks that the callback selects, and marks the unreadable chunks as
// deleted. It reports whether any were unreadable. After a network error, no chunk is marked.
func (w *worker) dropDamaged(ctx context.Context, repository repo.DirectRepository, suspect func(content.Info) bool) (bool, error) {
	var suspects []location
	err := repository.ContentReader().IterateContents(ctx, content.IterateOptions{}, func(c content.Info) error {
		if suspect(c) {
			suspects = append(suspects, location{c.ContentID, c.PackOffset, c.PackBlobID})
		}
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("list the repository's contents: %w", err)
	}
	// Sort by position, so that adjacent chunks are fetched with one request.
	slices.SortFunc(suspects, func(a, b location) int { return cmp.Or(cmp.Compare(a.pack, b.pack), cmp.Compare(a.offset, b.offset)) })
	var damaged []content.ID
	for _, c := range suspects {
		_, err := repository.ContentReader().GetContent(ctx, c.id)
		if w.target.isDamage(ctx, err) {
			damaged = append(damaged, c.id)
		} else if err != nil {
			return false, err
		}
	}
	if len(damaged) == 0 {
		return false, nil
	}
	options := repo.WriteSessionOptions{Purpose: "repair"}
	return true, repo.DirectWriteSession(ctx, repository, options, func(ctx context.Context, writer repo.DirectRepositoryWriter) error {
		for _, id := range damaged {
			if err := writer.ContentManager().DeleteContent(ctx, id); err != nil && !errors.Is(err, content.ErrContentNotFound) {
				return fmt.Errorf("mark content %s as damaged: %w", id, err)
			}
		}
		return nil
	})
}
