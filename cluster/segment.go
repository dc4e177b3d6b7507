package cluster

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// SegmentKind is the kind of history that a segment holds.
type SegmentKind uint8

// The kinds of segments.
const (
	AuditSegment    SegmentKind = iota // 1,024 consecutive audit entries
	EvidenceSegment                    // claims and git objects
)

// String returns the kind's name, which is part of the names of its files.
func (k SegmentKind) String() string {
	if k == EvidenceSegment {
		return "evidence"
	}
	return "audit"
}

// Segment is the record of an immutable piece of history that was moved from the state to the
// SegmentStore. The segments of one kind cover consecutive numbers, starting at 1.
type Segment struct {
	Kind SegmentKind
	// First and Last are the numbers of the first and last audit entry. In an evidence segment,
	// both are the number of the segment itself.
	First, Last uint64
	// Claim is the newest claim in this evidence segment or an earlier one.
	Claim uint64
	// Head is the Hash of the last audit entry, or the corresponding digest of an evidence segment.
	Head [32]byte
	// Hash is the SHA-256 of the uncompressed body.
	Hash [32]byte
	// Catalog is set if the body holds the records of the segments from First to Last.
	Catalog bool
}

// String names the segment in messages.
func (s Segment) String() string {
	if s.Catalog {
		return fmt.Sprintf("%s catalog %x", s.Kind, s.Hash[:8])
	}
	return fmt.Sprintf("%s segment %d", s.Kind, s.First)
}

// MaxSegmentBytes limits the size of a segment that is decompressed or received from another node.
const MaxSegmentBytes = 256 << 20

// ErrSegmentMissing is returned when this node has no file for a segment. It wraps ErrNotFound.
var ErrSegmentMissing = fmt.Errorf("%w on this node", ErrNotFound)

// segments returns the table of the newest segment records of one kind.
func segments(kind SegmentKind) table[Segment] {
	return table[Segment]{
		in:  func(t *tables) *rows { return &t.segments[kind] },
		key: func(s *Segment) string { return numberKey(s.First) },
	}
}

// lastSegment returns the newest segment of a kind, or the zero Segment if there is none.
func lastSegment(tx *tables, kind SegmentKind) Segment {
	if s := segments(kind).last(tx); s != nil {
		return *s
	}
	return Segment{}
}

// addSegment stores the next segment of its kind durably, and records it in the state. It computes
// s.Hash. Any error wraps ErrStorage.
func (t *applier) addSegment(s Segment, body []byte) error {
	if err := t.putSegment(s, body); err != nil {
		return err
	}
	if !t.rules().packsSegments {
		return nil
	}
	return t.foldSegments(s.Kind)
}

// putSegment writes a segment's file and its record.
func (t *applier) putSegment(s Segment, body []byte) (err error) {
	s.Hash = sha256.Sum256(body)
	file := body
	if t.rules().packsSegments {
		file, err = PackSegment(body)
	}
	if err == nil {
		err = t.segments.PutSegment(s, file)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrStorage, s, err)
	}
	return segments(s.Kind).put(t.tables, s)
}

// zstdMagic starts a compressed file. The bodies of segments start with text.
const zstdMagic = "\x28\xb5\x2f\xfd"

// IsPacked reports whether a segment's file is compressed.
func IsPacked(file []byte) bool { return bytes.HasPrefix(file, []byte(zstdMagic)) }

// PackSegment returns the compressed file for a segment's body. It returns a compressed file
// unchanged, and also a body above MaxSegmentBytes, which UnpackSegment would refuse to decompress.
func PackSegment(body []byte) ([]byte, error) {
	if IsPacked(body) || len(body) > MaxSegmentBytes {
		return body, nil
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, err
	}
	return encoder.EncodeAll(body, nil), nil
}

// UnpackSegment returns the body in a segment's file, which may be compressed. The error wraps
// ErrCorrupt if the file is malformed, expands beyond MaxSegmentBytes or does not match s.Hash.
func UnpackSegment(s Segment, file []byte) ([]byte, error) {
	body := file
	if IsPacked(file) {
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxSegmentBytes))
		if err != nil {
			return nil, err
		}
		defer decoder.Close()
		if body, err = decoder.DecodeAll(file, nil); err != nil {
			return nil, fmt.Errorf("%w: decompress %s: %w", ErrCorrupt, s, err)
		}
	}
	if sha256.Sum256(body) != s.Hash {
		return nil, fmt.Errorf("%w: %s does not match its hash", ErrCorrupt, s)
	}
	return body, nil
}

// CheckSegment validates a segment's file from an outside source. The body must match s.Hash. The
// body of an audit segment or a catalog must also cover First to Last without a gap, and end in
// Head. Any error wraps ErrCorrupt.
func CheckSegment(s Segment, file []byte) error {
	body, err := UnpackSegment(s, file)
	switch {
	case err != nil:
	case s.Catalog:
		_, err = decodeCatalog(s, body)
	case s.Kind == AuditSegment:
		err = checkAuditSegment(s, body)
	}
	return err
}

// FileName returns the name of a segment's uncompressed file. It contains the hash, so that
// segments written before and after a restore of the cluster state do not collide.
func (s Segment) FileName() string {
	name := fmt.Sprintf("%016d-%x.%s", s.First, s.Hash[:8], s.Kind)
	if s.Catalog {
		name += "-catalog"
	}
	return name
}
