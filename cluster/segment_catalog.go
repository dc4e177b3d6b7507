package cluster

import (
	"encoding/binary"
	"fmt"
)

// The state holds at most maxSegmentRecords records of each kind. Beyond that, the oldest
// catalogRecords of them move into a catalog, whose record takes their place. The first record in a
// catalog is the previous catalog, so the state authenticates every segment ever written.
const (
	maxSegmentRecords = 128
	catalogRecords    = 64
)

// catalogMagic starts the body of a catalog.
const catalogMagic = "JACO segment catalog 1\n"

// foldSegments moves old records into catalogs until the state holds at most maxSegmentRecords.
func (t *applier) foldSegments(kind SegmentKind) error {
	records := segments(kind).list(t.tables, allRecords())
	for len(records) > maxSegmentRecords {
		folded := records[:catalogRecords]
		for _, s := range folded {
			if err := segments(kind).drop(t.tables, numberKey(s.First)); err != nil {
				return err
			}
		}
		catalog := catalogOf(folded)
		if err := t.putSegment(catalog, encodeCatalog(folded)); err != nil {
			return err
		}
		records = records[catalogRecords-1:]
		records[0] = *segments(kind).get(t.tables, numberKey(catalog.First))
	}
	return nil
}

// catalogOf returns the record of the catalog that holds the given records, without its Hash.
func catalogOf(records []Segment) Segment {
	catalog := records[len(records)-1]
	catalog.First, catalog.Catalog, catalog.Hash = records[0].First, true, [32]byte{}
	return catalog
}

// encodeCatalog returns the body of a catalog. Never change the encoding: the state holds its hash.
func encodeCatalog(records []Segment) []byte {
	body := []byte(catalogMagic)
	for _, s := range records {
		body = s.appendTo(body)
	}
	return body
}

// appendTo appends the record's fixed-size encoding, which omits Kind.
func (s Segment) appendTo(b []byte) []byte {
	catalog := uint64(0)
	if s.Catalog {
		catalog = 1
	}
	for _, n := range []uint64{catalog, s.First, s.Last, s.Claim} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return append(append(b, s.Head[:]...), s.Hash[:]...)
}

// segment is the inverse of Segment.appendTo.
func (r *byteReader) segment(kind SegmentKind) Segment {
	return Segment{Kind: kind, Catalog: r.uint64() != 0, First: r.uint64(), Last: r.uint64(), Claim: r.uint64(), Head: r.digest(), Hash: r.digest()}
}

// decodeCatalog returns the records in a catalog's body, and checks that they add up to the
// catalog's own record.
func decodeCatalog(catalog Segment, body []byte) ([]Segment, error) {
	r := &byteReader{data: body}
	if string(r.bytes(uint64(len(catalogMagic)))) != catalogMagic {
		return nil, fmt.Errorf("%w: %s has no header", ErrCorrupt, catalog)
	}
	records := make([]Segment, catalogRecords)
	for i := range records {
		records[i] = r.segment(catalog.Kind)
	}
	want := catalogOf(records)
	want.Hash = catalog.Hash
	if r.short || len(r.data) > 0 || want != catalog {
		return nil, fmt.Errorf("%w: %s does not match its record", ErrCorrupt, catalog)
	}
	return records, checkConsecutive(records)
}

// checkConsecutive checks that the records start at 1 and leave no gap. Only the first record may
// be a catalog.
func checkConsecutive(records []Segment) error {
	last := uint64(0)
	for i, s := range records {
		if s.First != last+1 || s.Last < s.First || s.First == 0 || s.Catalog && i > 0 {
			return fmt.Errorf("%w: %s does not directly follow number %d", ErrCorrupt, s, last)
		}
		last = s.Last
	}
	return nil
}
