package cluster

import (
	"fmt"
	"slices"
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
	m.segments[s.FileName()] = slices.Clone(file)
	return nil
}

// Segment implements SegmentStore.
func (m *MemorySegments) Segment(s Segment) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	file, ok := m.segments[s.FileName()]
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
	m.summaries[s.FileName()] = slices.Clone(data)
	return nil
}

// Summary implements SegmentStore.
func (m *MemorySegments) Summary(s Segment) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.summaries[s.FileName()]
}
