package diskstore

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func openObjects(t *testing.T, path string) *DiskObjects {
	t.Helper()
	d, err := OpenObjects(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func TestObjectStores(t *testing.T) {
	stores := map[string]func(t *testing.T) cluster.ObjectStore{
		"memory": func(*testing.T) cluster.ObjectStore { return cluster.NewMemoryObjects() },
		"disk": func(t *testing.T) cluster.ObjectStore {
			return openObjects(t, filepath.Join(t.TempDir(), "objects.db"))
		},
	}
	for name, open := range stores {
		t.Run(name, func(t *testing.T) { testObjectStore(t, open(t)) })
	}
}

func testObjectStore(t *testing.T, store cluster.ObjectStore) {
	want := []cluster.StoredObject{
		clustertest.Object(signing.BlobObject, ""),
		clustertest.Object(signing.CommitObject, "short"),
		clustertest.Object(signing.TreeObject, string(bytes.Repeat([]byte("compresses well "), 50_000))),
		clustertest.Object(signing.TagObject, noise(0, 100_000)),
	}
	for _, part := range [][]cluster.StoredObject{nil, want[:2], want, want} {
		if err := store.Put(part); err != nil {
			t.Fatal(err)
		}
	}
	for _, o := range want {
		got, err := store.Object(o.ID)
		if err != nil || got.Type != o.Type || !bytes.Equal(got.Data, o.Data) {
			t.Errorf("object %s: type %s, %d bytes, error %v", o.ID, got.Type, len(got.Data), err)
		}
		if has, err := store.Has(o.ID); !has || err != nil {
			t.Errorf("has object %s: %v, %v", o.ID, has, err)
		}
	}
	missing := signing.Hash{1, 2, 3}
	if _, err := store.Object(missing); !errors.Is(err, signing.ErrNotFound) {
		t.Errorf("missing object: %v", err)
	}
	if has, err := store.Has(missing); has || err != nil {
		t.Errorf("has a missing object: %v, %v", has, err)
	}
	// The store never overwrites an object. It also does not check content against ids, because
	// package signing does that when it uses an object.
	lie := cluster.StoredObject{ID: want[1].ID, Object: signing.Object{Type: signing.BlobObject, Data: []byte("lie")}}
	stray := cluster.StoredObject{ID: missing, Object: lie.Object}
	if err := store.Put([]cluster.StoredObject{lie, stray}); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Object(lie.ID); err != nil || !bytes.Equal(got.Data, want[1].Data) {
		t.Errorf("object %s became %q, %v", lie.ID, got.Data, err)
	}
	if got, err := store.Object(missing); err != nil || string(got.Data) != "lie" {
		t.Errorf("unverified object: %q, %v", got.Data, err)
	}
	ids, err := store.IDs()
	if err != nil || len(ids) != len(want)+1 || !slices.IsSortedFunc(ids, func(a, b signing.Hash) int { return bytes.Compare(a[:], b[:]) }) {
		t.Errorf("ids: %v, %v", ids, err)
	}
	if err := store.Delete([]signing.Hash{missing, {0xee}}); err != nil {
		t.Fatal(err)
	}
	if left, err := store.IDs(); err != nil || len(left) != len(want) || slices.Contains(left, missing) {
		t.Errorf("ids after deleting: %v, %v", left, err)
	}
}

func TestDiskObjectsSurviveReopening(t *testing.T) {
	path := filepath.Join(t.TempDir(), "objects.db")
	d := openObjects(t, path)
	o := clustertest.Object(signing.BlobObject, string(bytes.Repeat([]byte("a"), 100_000)))
	if err := d.Put([]cluster.StoredObject{o}); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 || info.Size() > 90_000 {
		t.Errorf("file of mode %v and %d bytes, error %v", info.Mode(), info.Size(), err)
	}
	got, err := openObjects(t, path).Object(o.ID)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(o.Object, got); diff != "" {
		t.Error(diff)
	}
}

// TestOpenObjectsRefusesDamage corrupts a store's file in the ways a disk might. The damage must be
// detected on open, not later when a claim needs an object.
func TestOpenObjectsRefusesDamage(t *testing.T) {
	whole := filepath.Join(t.TempDir(), "objects.db")
	d := openObjects(t, whole)
	for i := range 50 {
		if err := d.Put([]cluster.StoredObject{clustertest.Object(signing.BlobObject, noise(byte(i), 10_000))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(whole)
	if err != nil {
		t.Fatal(err)
	}
	page := os.Getpagesize()
	for name, spoiled := range map[string][]byte{
		"garbage":            bytes.Repeat([]byte("garbage "), 4096),
		"emptied":            {},
		"a byte":             data[:1],
		"one page":           data[:page],
		"two pages":          data[:2*page],
		"cut to half":        data[:len(data)/2],
		"pages overwritten":  append(bytes.Clone(data[:2*page]), bytes.Repeat([]byte{0xff}, len(data)-2*page)...),
		"both headers wiped": append(make([]byte, 2*page), data[2*page:]...),
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "objects.db")
			if err := os.WriteFile(path, spoiled, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := OpenObjects(path)
			if !errors.Is(err, cluster.ErrCorrupt) {
				t.Fatalf("open: %v, want one that wraps %q", err, cluster.ErrCorrupt)
			}
			for _, want := range []string{path, DamageAdvice} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("open: %v\nwithout %q", err, want)
				}
			}
			if kept, err := os.ReadFile(path); err != nil || !bytes.Equal(kept, spoiled) {
				t.Errorf("the damaged file changed: %v", err)
			}
		})
	}
	openObjects(t, whole) // the undamaged file still opens
	if _, err := OpenObjects(filepath.Join(whole, "below", "a-file")); err == nil || errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("a path below a file: %v", err)
	}
	if _, err := OpenObjects(filepath.Dir(whole)); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("a directory: %v", err)
	}
}

func TestOpenObjectsInUse(t *testing.T) {
	path := filepath.Join(t.TempDir(), "objects.db")
	openObjects(t, path)
	if _, err := OpenObjects(path); err == nil || errors.Is(err, cluster.ErrCorrupt) || !strings.Contains(err.Error(), "second jacod") {
		t.Errorf("open twice: %v", err)
	}
}

// TestUnpackNeverTrustsTheFile corrupts and truncates a stored value at every byte. unpack may
// return an error or wrong content, but must not panic or allocate much memory.
func TestUnpackNeverTrustsTheFile(t *testing.T) {
	d := &DiskObjects{}
	value, err := d.pack(clustertest.Object(signing.BlobObject, "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa").Object)
	if err != nil {
		t.Fatal(err)
	}
	for i := range value {
		for _, flip := range []byte{1, 0x80, 0xff} {
			bad := bytes.Clone(value)
			bad[i] ^= flip
			_, _ = d.unpack(bad)
		}
		if _, err := d.unpack(value[:i]); !errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("cut after %d bytes: %v", i, err)
		}
	}
	bomb := append([]byte{byte(signing.BlobObject), formDeflate, 5}, value[3:]...)
	if _, err := d.unpack(bomb); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("longer than it says: %v", err)
	}
}

func TestDiskObjectsReportDamage(t *testing.T) {
	d := openObjects(t, filepath.Join(t.TempDir(), "objects.db"))
	o := clustertest.Object(signing.BlobObject, "data")
	if err := d.Put([]cluster.StoredObject{o}); err != nil {
		t.Fatal(err)
	}
	err := d.db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(objectBucket)).Put(o.ID[:], []byte{1})
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Object(o.ID); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("damaged object: %v", err)
	}
}

func TestObjectFileShrinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "objects.db")
	d := openObjects(t, path)
	objects := make([]cluster.StoredObject, 20)
	random := rand.NewChaCha8([32]byte{})
	for i := range objects {
		data := make([]byte, minShrinkBytes/16)
		_, _ = random.Read(data) // never fails
		objects[i] = clustertest.Object(signing.BlobObject, string(data))
	}
	var retired []signing.Hash
	for _, o := range objects[1:] {
		retired = append(retired, o.ID)
	}
	if err := errors.Join(d.Put(objects), d.Delete(retired), d.Close()); err != nil {
		t.Fatal(err)
	}
	kept, err := openObjects(t, path).Object(objects[0].ID)
	info, statErr := os.Stat(path)
	if err = errors.Join(err, statErr); err != nil || !bytes.Equal(kept.Data, objects[0].Data) || info.Size() > minShrinkBytes/4 {
		t.Errorf("file %+v, error %v", info, err)
	}
}

// TestRestartRepairsADamagedObject follows the advice in the error.
func TestRestartRepairsADamagedObject(t *testing.T) {
	for name, store := range map[string]cluster.ObjectStore{"memory": cluster.NewMemoryObjects(), "disk": openObjects(t, filepath.Join(t.TempDir(), "objects.db"))} {
		r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
		snapshot := clustertest.Saved(t, r.State)
		restart := func() {
			r.State = cluster.NewState(store, r.Segments)
			if err := r.State.Load(bytes.NewReader(snapshot)); err != nil {
				t.Fatal(err)
			}
		}
		restart()
		damaged := cluster.StoredObject{ID: r.At.Commit, Object: signing.Object{Type: signing.CommitObject, Data: []byte("damaged")}}
		if err := errors.Join(store.Delete([]signing.Hash{damaged.ID}), store.Put([]cluster.StoredObject{damaged})); err != nil {
			t.Fatal(err)
		}
		retire := &cluster.RetireEvidence{Objects: []signing.Hash{damaged.ID}}
		// A snapshot with the damaged object could not be loaded, and would replace the intact copy.
		for _, err := range []error{r.State.Save(new(bytes.Buffer)), r.Apply(retire).Err} {
			if !strings.Contains(fmt.Sprint(err), "restart jacod") {
				t.Errorf("%s: error %v", name, err)
			}
		}
		restart()
		if result := r.Apply(retire); result.Err != nil {
			t.Errorf("%s: after a restart: %v", name, result.Err)
		}
	}
}

// noise returns incompressible bytes. Each seed gives a different sequence.
func noise(seed byte, size int) string {
	random := []byte{seed}
	for len(random) < size {
		next := sha256.Sum256(random)
		random = append(random, next[:]...)
	}
	return string(random[:size])
}
