package cluster

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// addEvidenceSegments adds n small evidence segments to the state, and returns their records.
func addEvidenceSegments(t *testing.T, r *rig, n int) []Segment {
	t.Helper()
	x := &applier{tables: r.state.current().begin(), segments: r.audit}
	defer r.state.commit(x.tables)
	var added []Segment
	for range n {
		number := lastSegment(x.tables, EvidenceSegment).Last + 1
		if err := x.addSegment(Segment{Kind: EvidenceSegment, First: number, Last: number, Claim: 3 * number}, fmt.Append(nil, "body ", number)); err != nil {
			t.Fatal(err)
		}
		added = append(added, lastSegment(x.tables, EvidenceSegment))
	}
	return added
}

// withCatalogs returns a state at the newest format with n evidence segments, and their records.
func withCatalogs(t *testing.T, n int) (*rig, []Segment) {
	t.Helper()
	r := initialized(t)
	return r, addEvidenceSegments(t, r, n)
}

func segmentsAfter(s *Snapshot, number uint64) (found []Segment, err error) {
	for segment, err := range s.SegmentsAfter(EvidenceSegment, number) {
		if err != nil {
			return nil, err
		}
		found = append(found, segment)
	}
	return found, nil
}

func TestSegmentRecordsAreBounded(t *testing.T) {
	r, all := withCatalogs(t, 5*maxSegmentRecords)
	records := r.state.Read().Segments()
	if len(records) > maxSegmentRecords || !records[0].Catalog {
		t.Fatalf("the state has %d records, and the first is %s", len(records), records[0])
	}
	loaded := newRig(t)
	loaded.state.history.store = r.audit
	if err := loaded.state.Load(bytes.NewReader(saved(t, r.state))); err != nil {
		t.Fatal(err)
	}
	for _, after := range []uint64{0, 1, catalogRecords - 1, catalogRecords, 300, uint64(len(all) - 1)} {
		got, err := segmentsAfter(loaded.state.Read(), after)
		if diff := cmp.Diff(all[after:], got); diff != "" || err != nil {
			t.Errorf("after %d: %v\n%s", after, err, diff)
		}
	}
	if err := CheckHistory(r.audit, records); err != nil {
		t.Error(err)
	}
	delete(r.audit.segments, all[0].FileName())
	if err := CheckHistory(r.audit, records); !errors.Is(err, ErrSegmentMissing) {
		t.Errorf("without the oldest segment: %v", err)
	}
	if err := CheckHistory(r.audit, records, all[0].String()); err != nil {
		t.Errorf("with the oldest segment declared absent: %v", err)
	}
	delete(r.audit.segments, records[0].FileName())
	if err := CheckHistory(r.audit, records, records[0].String()); err != nil {
		t.Errorf("with the catalog declared absent: %v", err)
	}
	if _, err := segmentsAfter(r.state.Read(), 0); !errors.Is(err, ErrSegmentMissing) {
		t.Errorf("without the catalog: %v", err)
	}
	if _, err := segmentsAfter(r.state.Read(), records[0].Last); err != nil {
		t.Errorf("recent segments need no catalog: %v", err)
	}
}

// TestOldFormatsKeepPlainSegments checks that the log of an early release is replayed to the
// same files, and that the first segment after the upgrade bounds the records.
func TestOldFormatsKeepPlainSegments(t *testing.T) {
	r := initializedAt(t, FormatRelease2)
	all := addEvidenceSegments(t, r, 3*maxSegmentRecords)
	if got := r.state.Read().Segments(); len(got) != len(all) || IsPacked(r.audit.segments[all[0].FileName()]) {
		t.Fatalf("%d of %d records remain, or a file is compressed", len(got), len(all))
	}
	r.must(&SetFormat{Format: FormatNewest})
	all = append(all, addEvidenceSegments(t, r, 1)...)
	if got := r.state.Read().Segments(); len(got) > maxSegmentRecords || !IsPacked(r.audit.segments[all[len(all)-1].FileName()]) {
		t.Errorf("%d records remain, or the new file is not compressed", len(got))
	}
	if got, err := segmentsAfter(r.state.Read(), 0); err != nil || !cmp.Equal(all, got) {
		t.Errorf("%d of %d segments are listed: %v", len(got), len(all), err)
	}
}

func TestCatalogMustMatchItsRecord(t *testing.T) {
	_, all := withCatalogs(t, catalogRecords)
	for name, forge := range map[string]func(records []Segment, catalog *Segment){
		"":             func([]Segment, *Segment) {},
		"a gap":        func(records []Segment, _ *Segment) { records[5].First++ },
		"another end":  func(_ []Segment, c *Segment) { c.Last++ },
		"another head": func(_ []Segment, c *Segment) { c.Head[0]++ },
		"late catalog": func(records []Segment, _ *Segment) { records[5].Catalog = true },
	} {
		records, catalog := append([]Segment(nil), all...), catalogOf(all)
		forge(records, &catalog)
		body := encodeCatalog(records)
		catalog.Hash = sha256.Sum256(body)
		if err := CheckSegment(catalog, body); errors.Is(err, ErrCorrupt) != (name != "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestDecompressionIsBounded(t *testing.T) {
	// A frame header that declares 1 GiB of content, followed by an empty last block.
	bomb := []byte(zstdMagic + "\xa0\x00\x00\x00\x40" + "\x01\x00\x00")
	if _, err := UnpackSegment(Segment{Hash: sha256.Sum256(nil)}, bomb); !errors.Is(err, ErrCorrupt) {
		t.Errorf("error %v", err)
	}
}

func FuzzCheckSegment(f *testing.F) {
	packed, err := PackSegment([]byte(segmentMagic))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(packed, false)
	f.Add(encodeSegment([]AuditEntry{{Number: 1}}), false)
	f.Add(encodeCatalog(make([]Segment, catalogRecords)), true)
	f.Fuzz(func(t *testing.T, file []byte, catalog bool) {
		s := Segment{First: 1, Last: 1, Catalog: catalog, Hash: sha256.Sum256(file)}
		if err := CheckSegment(s, file); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Errorf("error %v does not wrap ErrCorrupt", err)
		}
	})
}
