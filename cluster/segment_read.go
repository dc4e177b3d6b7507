package cluster

import (
	"context"
	"fmt"
	"iter"
	"slices"
)

// SegmentSource obtains segments from other nodes. Implementations are safe for concurrent use.
type SegmentSource interface {
	// Fetch copies a segment into the SegmentStore, and replaces a damaged file.
	Fetch(ctx context.Context, s Segment) error
	// Request schedules a Fetch of a segment that could not be read. It does not block.
	Request(s Segment)
}

// SetSegmentSource sets the source of missing and damaged segments. Call it before the state is
// used.
func (s *State) SetSegmentSource(source SegmentSource) { s.history.source = source }

// segmentAccess locates the data that was moved out of the state.
type segmentAccess struct {
	store    SegmentStore
	source   SegmentSource // may be nil
	canceled func() error  // set by Fetching
}

// Fetching returns the same state, whose readers fetch a missing or damaged segment from other
// nodes. Without it, such a read fails at once and the segment is fetched in the background. After
// ctx has ended, every read of a segment fails.
func (s *Snapshot) Fetching(ctx context.Context) *Snapshot {
	fetching := *s
	fetching.history = &segmentAccess{store: s.history.store, source: s.history.source, canceled: ctx.Err}
	if source := s.history.source; source != nil {
		fetching.fetch = func(segment Segment) error { return source.Fetch(ctx, segment) }
	}
	return &fetching
}

// HasSegment reports whether this node has a file for the segment. It does not check the file for
// damage.
func (s *Snapshot) HasSegment(segment Segment) bool { return s.history.store.HasSegment(segment) }

// ReadSegment returns a segment's body, checked against its hash. The error wraps ErrSegmentMissing
// if this node has no file for the segment, and ErrCorrupt if the file is damaged.
func (s *Snapshot) ReadSegment(segment Segment) ([]byte, error) {
	if canceled := s.history.canceled; canceled != nil && canceled() != nil {
		return nil, fmt.Errorf("read %s: %w", segment, canceled())
	}
	body, err := readSegment(s.history.store, segment)
	if err == nil || s.history.source == nil {
		return body, err
	}
	if s.fetch != nil {
		failure := s.fetch(segment)
		if failure == nil {
			return readSegment(s.history.store, segment)
		}
		// failure is not wrapped, because a peer's damaged copy is not local damage.
		err = fmt.Errorf("%w, and %s", err, failure.Error())
	}
	s.history.source.Request(segment)
	return nil, err
}

func readSegment(store SegmentStore, s Segment) ([]byte, error) {
	file, err := store.Segment(s)
	if err != nil {
		return nil, err
	}
	return UnpackSegment(s, file)
}

// Segments lists the segment records in the state: the audit records, then the evidence records,
// each oldest first. The oldest record of a kind may be a catalog.
func (s *Snapshot) Segments() []Segment {
	return append(segments(AuditSegment).list(s.tables, allRecords()), segments(EvidenceSegment).list(s.tables, allRecords())...)
}

// LastSegment returns the newest segment of a kind, or the zero Segment if there is none.
func (s *Snapshot) LastSegment(kind SegmentKind) Segment { return lastSegment(s.tables, kind) }

// SegmentsAfter iterates over the segments of a kind whose Last is greater than number, oldest
// first. It omits catalogs. It yields an error and stops if a catalog cannot be read.
func (s *Snapshot) SegmentsAfter(kind SegmentKind, number uint64) iter.Seq2[Segment, error] {
	return reversed(func(yield func(Segment, error) bool) {
		for segment, err := range s.SegmentFiles(kind) {
			if err == nil && segment.Last <= number || !segment.Catalog && !yield(segment, err) {
				return
			}
		}
	})
}

// SegmentsBackward iterates over the segments of a kind, newest first. It omits catalogs. It yields
// an error and stops if a catalog cannot be read.
func (s *Snapshot) SegmentsBackward(kind SegmentKind) iter.Seq2[Segment, error] {
	return func(yield func(Segment, error) bool) {
		for segment, err := range s.SegmentFiles(kind) {
			if !segment.Catalog && !yield(segment, err) {
				return
			}
		}
	}
}

// SegmentFiles is like SegmentsBackward, but also yields each catalog, before it reads the catalog.
func (s *Snapshot) SegmentFiles(kind SegmentKind) iter.Seq2[Segment, error] {
	return walkSegments(segments(kind).list(s.tables, allRecords()), s.ReadSegment)
}

// CatalogFiles is like SegmentFiles, but starts at the given catalog.
func (s *Snapshot) CatalogFiles(catalog Segment) iter.Seq2[Segment, error] {
	return walkSegments([]Segment{catalog}, s.ReadSegment)
}

// walkSegments yields consecutive records of one kind and the records in their catalogs, newest
// first.
func walkSegments(newest []Segment, read func(Segment) ([]byte, error)) iter.Seq2[Segment, error] {
	return func(yield func(Segment, error) bool) {
		for records := newest; len(records) > 0; {
			for _, segment := range slices.Backward(records) {
				if !yield(segment, nil) {
					return
				}
			}
			if !records[0].Catalog {
				return
			}
			body, err := read(records[0])
			if err == nil {
				records, err = decodeCatalog(records[0], body)
			}
			if err != nil {
				yield(Segment{}, err)
				return
			}
		}
	}
}

// CheckHistory checks that a store holds an intact file for each record that CheckSnapshot
// returned, and for each record in their catalogs. It skips the segments and catalogs that are named
// in absent, as by Segment.String.
func CheckHistory(store SegmentStore, records []Segment, absent ...string) error {
	read := func(s Segment) ([]byte, error) { return readSegment(store, s) }
	for _, kind := range []SegmentKind{AuditSegment, EvidenceSegment} {
		ofKind := slices.DeleteFunc(slices.Clone(records), func(s Segment) bool { return s.Kind != kind })
		for s, err := range walkSegments(ofKind, read) {
			if err == nil && slices.Contains(absent, s.String()) {
				if s.Catalog {
					break // the catalog lists all older segments
				}
				continue
			}
			var file []byte
			if err == nil {
				file, err = store.Segment(s)
			}
			if err == nil {
				err = CheckSegment(s, file)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
