package diskstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
)

// DiskSegments is a SegmentStore that keeps one file per segment in a directory.
type DiskSegments struct {
	dir string
	// mu is held for writing while one form of a segment's file is removed in favor of the other.
	mu sync.RWMutex
}

// packedSuffix ends the name of a compressed file.
const packedSuffix = ".zst"

// OpenSegments returns a store in dir, and creates the directory if necessary.
func OpenSegments(dir string) (*DiskSegments, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory for segments: %w", err)
	}
	return &DiskSegments{dir: dir}, nil
}

// paths returns the paths of a segment's compressed and uncompressed file.
func (d *DiskSegments) paths(s cluster.Segment) (packed, plain string) {
	plain = filepath.Join(d.dir, s.FileName())
	return plain + packedSuffix, plain
}

// withFile calls use with the path of the compressed file and, if that file does not exist, with
// the path of the uncompressed file.
func (d *DiskSegments) withFile(s cluster.Segment, use func(path string) error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	packed, plain := d.paths(s)
	err := use(packed)
	if errors.Is(err, os.ErrNotExist) {
		err = use(plain)
	}
	if errors.Is(err, os.ErrNotExist) {
		err = cluster.ErrSegmentMissing
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// PutSegment implements SegmentStore. It replaces an existing file only if that file is damaged, or
// is uncompressed while the new file is compressed.
func (d *DiskSegments) PutSegment(s cluster.Segment, file []byte) error {
	if have, err := d.Segment(s); err == nil && (cluster.IsPacked(have) || !cluster.IsPacked(file)) {
		if _, err := cluster.UnpackSegment(s, have); err == nil {
			return nil
		}
	}
	path, other := d.paths(s)
	if !cluster.IsPacked(file) {
		path, other = other, path
	}
	err := writeFile(path, file)
	if err == nil {
		err = d.removeOther(path, other)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", s, err)
	}
	return nil
}

// removeOther removes the file at other, unless a concurrent PutSegment has removed the file at
// path.
func (d *DiskSegments) removeOther(path, other string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, err := os.Stat(path)
	if err == nil {
		err = os.Remove(other)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// Segment implements SegmentStore.
func (d *DiskSegments) Segment(s cluster.Segment) (file []byte, err error) {
	err = d.withFile(s, func(path string) (err error) {
		file, err = os.ReadFile(path)
		return err
	})
	return file, err
}

// HasSegment implements SegmentStore.
func (d *DiskSegments) HasSegment(s cluster.Segment) bool {
	return d.withFile(s, func(path string) error {
		_, err := os.Stat(path)
		return err
	}) == nil
}

// HasUncompressed reports whether the store has an uncompressed file for the segment.
func (d *DiskSegments) HasUncompressed(s cluster.Segment) bool {
	_, plain := d.paths(s)
	_, err := os.Stat(plain)
	return err == nil
}

func (d *DiskSegments) summaryPath(s cluster.Segment) string {
	return filepath.Join(d.dir, "index", s.FileName()+".summary")
}

// PutSummary implements SegmentStore.
func (d *DiskSegments) PutSummary(s cluster.Segment, data []byte) error {
	path := d.summaryPath(s)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the index of %s: %w", s, err)
	}
	return nil
}

// Summary implements SegmentStore.
func (d *DiskSegments) Summary(s cluster.Segment) []byte {
	data, err := os.ReadFile(d.summaryPath(s))
	if err != nil {
		return nil
	}
	return data
}

// HasSummary reports whether the store has a file with the segment's index.
func (d *DiskSegments) HasSummary(s cluster.Segment) bool {
	_, err := os.Stat(d.summaryPath(s))
	return err == nil
}

// LinkTo hard-links a segment's file into another directory on the same file system.
func (d *DiskSegments) LinkTo(directory string, s cluster.Segment) error {
	return d.withFile(s, func(path string) error {
		return os.Link(path, filepath.Join(directory, filepath.Base(path)))
	})
}

// LinkCovered is like LinkTo for the segments and older catalogs that a catalog covers. It finds
// their files by name, so it does not need to read the catalog.
func (d *DiskSegments) LinkCovered(directory string, catalog cluster.Segment) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return fmt.Errorf("list the files of %s: %w", catalog, err)
	}
	end := cluster.Segment{First: catalog.Last + 1}.FileName() // names sort by number, then by hash
	for _, entry := range entries {
		name := entry.Name()
		if name >= end || !strings.Contains(name, "."+catalog.Kind.String()) || strings.HasPrefix(name, catalog.FileName()) {
			continue
		}
		// Newer catalogs also start at number 1, and may be linked already.
		if err := os.Link(filepath.Join(d.dir, name), filepath.Join(directory, name)); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("link the files of %s: %w", catalog, err)
		}
	}
	return nil
}

// writeFile writes a file atomically and durably, with mode 0600.
func writeFile(path string, body []byte) error {
	temporary, err := writeTemporary(filepath.Dir(path), body)
	if err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writeTemporary writes and syncs a new file of mode 0600 and returns its path.
func writeTemporary(dir string, body []byte) (string, error) {
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return "", err
	}
	_, err = f.Write(body)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}
