package diskstore

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestDiskSegments(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "audit")
	d, err := OpenSegments(dir)
	if err != nil {
		t.Fatal(err)
	}
	body := []byte("segment")
	s := cluster.Segment{First: 1025, Last: 2048, Hash: sha256.Sum256(body)}
	if _, err := d.Segment(s); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("a segment that was not put: %v", err)
	}
	for range 2 {
		if err := d.PutSegment(s, body); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := d.Segment(s); err != nil || !bytes.Equal(got, body) {
		t.Errorf("segment %q, %v", got, err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 {
		t.Fatalf("files %v, %v", files, err)
	}
	if info, err := files[0].Info(); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	// PutSegment overwrites a damaged file. A segment with the same numbers but another hash gets
	// its own file.
	if err := os.WriteFile(filepath.Join(dir, files[0].Name()), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	other := cluster.Segment{First: 1025, Last: 2048, Hash: sha256.Sum256([]byte("other"))}
	if err := errors.Join(d.PutSegment(s, body), d.PutSegment(other, []byte("other"))); err != nil {
		t.Fatal(err)
	}
	if got, err := d.Segment(s); err != nil || !bytes.Equal(got, body) {
		t.Errorf("segment %q, %v", got, err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := d.PutSegment(s, body); err == nil {
		t.Error("put a segment into a directory that is gone")
	}
	if _, err := OpenSegments("/dev/null/audit"); err == nil {
		t.Error("opened a directory below a file")
	}
}

func TestHasSegment(t *testing.T) {
	d, err := OpenSegments(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s := cluster.Segment{First: 1, Last: 2, Hash: sha256.Sum256([]byte("body"))}
	if d.HasSegment(s) {
		t.Error("an empty store has a segment")
	}
	if err := d.PutSegment(s, []byte("body")); err != nil {
		t.Fatal(err)
	}
	if other := (cluster.Segment{First: 1, Last: 2}); !d.HasSegment(s) || d.HasSegment(other) {
		t.Error("a store does not know its segment from another of the same number")
	}
}

// TestLinkCoveredFindsSegmentsOfLostCatalog links the history as a backup does, with a damaged
// catalog. The copy must be complete once an intact catalog is added to it.
func TestLinkCoveredFindsSegmentsOfLostCatalog(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init())
	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	for _, o := range clustertest.Numbered(256, 1) { // enough segments for two catalogs
		r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{o}})
		r.Must(&cluster.RetireEvidence{Objects: []signing.Hash{o.ID}})
	}
	file := func(s cluster.Segment) []byte {
		data, err := r.Segments.Segment(s)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	store, backup := &DiskSegments{dir: t.TempDir()}, &DiskSegments{dir: t.TempDir()}
	var files, catalogs []cluster.Segment
	for s, err := range r.State.Read().SegmentFiles(cluster.EvidenceSegment) {
		if err = errors.Join(err, os.WriteFile(filepath.Join(store.dir, s.FileName()+packedSuffix), file(s), 0o600)); err != nil {
			t.Fatal(err)
		}
		if files = append(files, s); s.Catalog {
			catalogs = append(catalogs, s)
		}
	}
	lost := catalogs[1]
	damaged, _ := store.paths(lost)
	err := os.WriteFile(damaged, nil, 0o600)
	for _, s := range files[:slices.Index(files, lost)] {
		err = errors.Join(err, store.LinkTo(backup.dir, s))
	}
	if err = errors.Join(err, store.LinkCovered(backup.dir, lost)); err != nil || backup.HasSegment(lost) {
		t.Fatalf("error %v; the backup has the damaged catalog: %v", err, backup.HasSegment(lost))
	}
	if err := errors.Join(backup.PutSegment(lost, file(lost)), cluster.CheckHistory(backup, r.State.Read().Segments())); err != nil {
		t.Error(err)
	}
}
