package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// SegmentStore stores the files of segments. A file is a segment's body, compressed or not.
// Implementations are safe for concurrent use.
type SegmentStore interface {
	// PutSegment stores a file durably before it returns. It is idempotent.
	PutSegment(s Segment, file []byte) error
	// Segment returns a segment's file, or an error that wraps ErrSegmentMissing. The caller checks
	// the file with UnpackSegment.
	Segment(s Segment) ([]byte, error)
	// HasSegment reports whether the store has a file for the segment.
	HasSegment(s Segment) bool
	// PutSummary stores a segment's index. It need not be durable, because the index is checked
	// when it is read, and can be rebuilt.
	PutSummary(s Segment, data []byte) error
	// Summary returns the data of the latest PutSummary, or nil if it cannot be read.
	Summary(s Segment) []byte
}

var (
	_ SegmentStore = (*MemorySegments)(nil)
	_ SegmentStore = (*DiskSegments)(nil)
)

// fileName returns the name of a segment's uncompressed file. It contains the hash, so that
// segments written before and after a restore of the cluster state do not collide.
func (s Segment) fileName() string {
	name := fmt.Sprintf("%016d-%x.%s", s.First, s.Hash[:8], s.Kind)
	if s.Catalog {
		name += "-catalog"
	}
	return name
}

// packedSuffix ends the name of a compressed file.
const packedSuffix = ".zst"

// MemorySegments is an in-memory SegmentStore for tests.
type MemorySegments struct {
	mu        sync.Mutex // guards the maps
	segments  map[string][]byte
	summaries map[string][]byte
}

// NewMemorySegments returns an empty store.
func NewMemorySegments() *MemorySegments {
	return &MemorySegments{segments: map[string][]byte{}, summaries: map[string][]byte{}}
}

// PutSegment implements SegmentStore.
func (m *MemorySegments) PutSegment(s Segment, file []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.segments[s.fileName()] = slices.Clone(file)
	return nil
}

// Segment implements SegmentStore.
func (m *MemorySegments) Segment(s Segment) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	file, ok := m.segments[s.fileName()]
	if !ok {
		return nil, fmt.Errorf("%s: %w", s, ErrSegmentMissing)
	}
	return file, nil
}

// HasSegment implements SegmentStore.
func (m *MemorySegments) HasSegment(s Segment) bool {
	_, err := m.Segment(s)
	return err == nil
}

// PutSummary implements SegmentStore.
func (m *MemorySegments) PutSummary(s Segment, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.summaries[s.fileName()] = slices.Clone(data)
	return nil
}

// Summary implements SegmentStore.
func (m *MemorySegments) Summary(s Segment) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.summaries[s.fileName()]
}

// DiskSegments is a SegmentStore that keeps one file per segment in a directory.
type DiskSegments struct {
	dir string
	// mu is held for writing while one form of a segment's file is removed in favor of the other.
	mu sync.RWMutex
}

// OpenSegments returns a store in dir, and creates the directory if necessary.
func OpenSegments(dir string) (*DiskSegments, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory for segments: %w", err)
	}
	return &DiskSegments{dir: dir}, nil
}

// paths returns the paths of a segment's compressed and uncompressed file.
func (d *DiskSegments) paths(s Segment) (packed, plain string) {
	plain = filepath.Join(d.dir, s.fileName())
	return plain + packedSuffix, plain
}

// withFile calls use with the path of the compressed file and, if that file does not exist, with
// the path of the uncompressed file.
func (d *DiskSegments) withFile(s Segment, use func(path string) error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	packed, plain := d.paths(s)
	err := use(packed)
	if errors.Is(err, os.ErrNotExist) {
		err = use(plain)
	}
	if errors.Is(err, os.ErrNotExist) {
		err = ErrSegmentMissing
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// PutSegment implements SegmentStore. It replaces an existing file only if that file is damaged, or
// is uncompressed while the new file is compressed.
func (d *DiskSegments) PutSegment(s Segment, file []byte) error {
	if have, err := d.Segment(s); err == nil && (isPacked(have) || !isPacked(file)) {
		if _, err := UnpackSegment(s, have); err == nil {
			return nil
		}
	}
	path, other := d.paths(s)
	if !isPacked(file) {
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
func (d *DiskSegments) Segment(s Segment) (file []byte, err error) {
	err = d.withFile(s, func(path string) (err error) {
		file, err = os.ReadFile(path)
		return err
	})
	return file, err
}

// HasSegment implements SegmentStore.
func (d *DiskSegments) HasSegment(s Segment) bool {
	return d.withFile(s, func(path string) error {
		_, err := os.Stat(path)
		return err
	}) == nil
}

// HasUncompressed reports whether the store has an uncompressed file for the segment.
func (d *DiskSegments) HasUncompressed(s Segment) bool {
	_, plain := d.paths(s)
	_, err := os.Stat(plain)
	return err == nil
}

func (d *DiskSegments) summaryPath(s Segment) string {
	return filepath.Join(d.dir, "index", s.fileName()+".summary")
}

// PutSummary implements SegmentStore.
func (d *DiskSegments) PutSummary(s Segment, data []byte) error {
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
func (d *DiskSegments) Summary(s Segment) []byte {
	data, err := os.ReadFile(d.summaryPath(s))
	if err != nil {
		return nil
	}
	return data
}

// HasSummary reports whether the store has a file with the segment's index.
func (d *DiskSegments) HasSummary(s Segment) bool {
	_, err := os.Stat(d.summaryPath(s))
	return err == nil
}

// LinkTo hard-links a segment's file into another directory on the same file system.
func (d *DiskSegments) LinkTo(directory string, s Segment) error {
	return d.withFile(s, func(path string) error {
		return os.Link(path, filepath.Join(directory, filepath.Base(path)))
	})
}

// LinkCovered is like LinkTo for the segments and older catalogs that a catalog covers. It finds
// their files by name, so it does not need to read the catalog.
func (d *DiskSegments) LinkCovered(directory string, catalog Segment) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return fmt.Errorf("list the files of %s: %w", catalog, err)
	}
	end := Segment{First: catalog.Last + 1}.fileName() // names sort by number, then by hash
	for _, entry := range entries {
		name := entry.Name()
		if name >= end || !strings.Contains(name, "."+catalog.Kind.String()) || strings.HasPrefix(name, catalog.fileName()) {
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
