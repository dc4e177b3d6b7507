package gitsync

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/signing"
)

const (
	rebuildSuffix = ".rebuild" // a mirror that is being built
	discardSuffix = ".discard" // a mirror that is being removed
	// maxPacks is the number of packs at which the mirror is rebuilt. Every fetch adds a pack, and
	// a read may have to search all of them.
	maxPacks = 50
	// maxIndexGrowth is the growth of the pack indexes, in bytes, at which a partial mirror is
	// rebuilt. Each object adds 28 bytes.
	maxIndexGrowth = 20_000 * 28
)

// rebuild fetches the branch and the tags into a new directory, which then replaces the mirror.
func (m *Mirror) rebuild(ctx context.Context, c session, refs *advertised, commits fetchRange) error {
	dir, head := m.config.Directory, commits.head
	fresh := dir + rebuildSuffix
	if err := os.RemoveAll(fresh); err != nil {
		return fmt.Errorf("rebuild mirror: %w", err)
	}
	defer os.RemoveAll(fresh)
	if err := initMirror(fresh); err != nil {
		return err
	}
	var tags []signing.Hash
	seen := map[signing.Hash]bool{}
	for _, tag := range refs.tags() {
		if !tag.light && !m.oversizedTags[tag.id] && !seen[tag.id] {
			tags, seen[tag.id] = append(tags, tag.id), true
		}
	}
	if err := m.receiveWithTags(ctx, c, refs, m.transferOf(fresh, fetchPlan{fetchRange: commits}), tags); err != nil {
		return err
	}
	check := newStore(fresh, m.config.Limits.ObjectBytes)
	err := m.checkHead(check, head)
	check.release()
	if err != nil {
		return fmt.Errorf("%w: the server omitted objects: %w", ErrUnreachable, err)
	}
	if err := writeHead(fresh, head); err != nil {
		return err
	}
	if err := m.replace(fresh); err != nil {
		return err
	}
	m.config.Logger.Info("rebuilt the mirror", "head", head.Short())
	clear(m.storedTags)
	_, m.rebuiltIndex = measureIndexes(dir)
	m.mu.Lock()
	m.broken, m.rebuilt = false, head
	m.mu.Unlock()
	return nil
}

// replace swaps in a new mirror. If it is interrupted, the mirror may be missing and is then
// fetched again.
func (m *Mirror) replace(fresh string) error {
	dir := m.config.Directory
	old := dir + discardSuffix
	if err := os.Rename(dir, old); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace mirror: %w", err)
	}
	if err := os.Rename(fresh, dir); err != nil {
		return fmt.Errorf("replace mirror: %w", err)
	}
	m.store.release()
	if err := os.RemoveAll(old); err != nil {
		return fmt.Errorf("replace mirror: %w", err)
	}
	return nil
}

// isOvergrown reports whether the mirror should be rebuilt to keep reads fast. The first read after
// a fetch loads the index of every pack. The caller must hold m.fetching.
func (m *Mirror) isOvergrown() bool {
	packs, size := measureIndexes(m.config.Directory)
	return packs >= m.packs || m.isPartial() && size > m.rebuiltIndex+maxIndexGrowth
}

// measureIndexes returns the number and total size of the readable pack indexes in a git directory.
func measureIndexes(dir string) (count int, size int64) {
	names, _ := listPacks(dir) // the fetch reports an unreadable directory
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, "objects", "pack", name+".idx")); err == nil {
			count, size = count+1, size+info.Size()
		}
	}
	return count, size
}
