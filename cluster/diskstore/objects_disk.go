package diskstore

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/bbolt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// DiskObjects is an ObjectStore backed by a bbolt file. It compresses a body if that makes it
// smaller.
type DiskObjects struct {
	db      *bbolt.DB
	writers sync.Pool // *flate.Writer; writers and readers are pooled because they are large
	readers sync.Pool // results of flate.NewReader
}

var (
	_ cluster.ObjectStore = (*DiskObjects)(nil)
	_ signing.Source      = (*DiskObjects)(nil)
)

// objectBucket maps each object id to a header followed by the body. The header holds the object's
// type, its encoding (formPlain or formDeflate) and its size as a varint. The encodings are stored
// on disk and must not be renumbered.
const (
	objectBucket = "objects"
	formPlain    = 0
	formDeflate  = 1
	// versionBucket holds the file's version, one byte, under versionKey. A file without a version
	// is version 1.
	versionBucket = "version"
	versionKey    = "objects"
	objectVersion = 1
)

// lockTimeout is how long OpenObjects waits for another process to unlock the file.
const lockTimeout = 2 * time.Second

// OpenObjects opens the store at path, and creates it with mode 0600 if it does not exist. If the
// file is empty, truncated or otherwise damaged, the error wraps ErrCorrupt, so that the loss is
// noticed now and not when an object is needed. The file is locked while it is open: a second
// process gets an error after two seconds.
func OpenObjects(path string) (*DiskObjects, error) {
	db, err := openObjectFile(path)
	if err == nil && isMostlyFree(db) {
		db, err = shrinkObjectFile(db)
	}
	if err == nil {
		return &DiskObjects{db: db}, nil
	}
	err = fmt.Errorf("open object store %s: %w", path, err)
	if advice := DiskAdvice(filepath.Dir(path), err); advice != "" {
		err = fmt.Errorf("%w: %s", err, advice)
	}
	return nil, err
}

func openObjectFile(path string) (*bbolt.DB, error) {
	if err := CheckBolt(path, lockTimeout); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	options := *bbolt.DefaultOptions
	options.Timeout = lockTimeout
	options.NoFreelistSync = true
	options.FreelistType = bbolt.FreelistMapType
	db, err := bbolt.Open(path, 0o600, &options)
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		if _, err := tx.CreateBucketIfNotExists([]byte(objectBucket)); err != nil {
			return err
		}
		return checkObjectVersion(tx)
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// minShrinkBytes is the free space below which a file is not worth rewriting.
const minShrinkBytes = 16 << 20

// isMostlyFree reports whether free pages make up more than half of a file.
func isMostlyFree(db *bbolt.DB) bool {
	var size int64
	err := db.View(func(tx *bbolt.Tx) error {
		size = tx.Size()
		return nil
	})
	free := int64(db.Stats().FreePageN) * int64(db.Info().PageSize)
	return err == nil && free >= minShrinkBytes && free > size/2
}

// shrinkObjectFile replaces a file with a copy that has no free pages, and opens the copy. If the
// copy cannot be written, for example on a full disk, it returns the original.
func shrinkObjectFile(db *bbolt.DB) (*bbolt.DB, error) {
	path := db.Path()
	temporary := path + ".new"
	defer os.Remove(temporary)
	if copyObjectFile(db, temporary) != nil || os.Rename(temporary, path) != nil {
		return db, nil //nolint:nilerr // the original is still complete
	}
	dir, err := os.Open(filepath.Dir(path))
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	return openObjectFile(path)
}

func copyObjectFile(db *bbolt.DB, path string) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	copied, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return err
	}
	return errors.Join(bbolt.Compact(copied, db, compactBatch), copied.Close())
}

// checkObjectVersion rejects a file written in a newer format. If the file has no version, it
// records the current one.
func checkObjectVersion(tx *bbolt.Tx) error {
	bucket, err := tx.CreateBucketIfNotExists([]byte(versionBucket))
	if err != nil {
		return err
	}
	have := bucket.Get([]byte(versionKey))
	switch {
	case len(have) == 0:
		return bucket.Put([]byte(versionKey), []byte{objectVersion})
	case have[0] > objectVersion:
		return fmt.Errorf("the file has version %d, but this jacod reads version %d: install the version that last ran here, or a newer one", have[0], objectVersion)
	}
	return nil
}

// Close waits for reads in progress and closes the file.
func (d *DiskObjects) Close() error {
	if err := d.db.Close(); err != nil {
		return fmt.Errorf("close object store: %w", err)
	}
	return nil
}

// Put implements ObjectStore. It writes all objects in one transaction, and writes nothing if they
// are all stored already.
func (d *DiskObjects) Put(objects []cluster.StoredObject) error {
	var fresh []cluster.StoredObject
	for _, o := range objects {
		switch stored, err := d.Object(o.ID); {
		case errors.Is(err, signing.ErrNotFound), errors.Is(err, cluster.ErrCorrupt), err == nil && o.Repairs(stored):
			fresh = append(fresh, o)
		case err != nil:
			return err
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	err := d.db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte(objectBucket))
		for _, o := range fresh {
			value, err := d.pack(o.Object)
			if err != nil {
				return err
			}
			if err := bucket.Put(o.ID[:], value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store objects: %w", err)
	}
	return nil
}

// Object implements ObjectStore.
func (d *DiskObjects) Object(id signing.Hash) (signing.Object, error) {
	var o signing.Object
	err := d.db.View(func(tx *bbolt.Tx) (err error) {
		value := tx.Bucket([]byte(objectBucket)).Get(id[:])
		if value == nil {
			return signing.ErrNotFound
		}
		o, err = d.unpack(value)
		return err
	})
	if err != nil {
		return signing.Object{}, fmt.Errorf("object %s: %w", id, err)
	}
	return o, nil
}

// Has implements ObjectStore.
func (d *DiskObjects) Has(id signing.Hash) (bool, error) {
	var found bool
	err := d.db.View(func(tx *bbolt.Tx) error {
		found = tx.Bucket([]byte(objectBucket)).Get(id[:]) != nil
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("object %s: %w", id, err)
	}
	return found, nil
}

// IDs implements ObjectStore.
func (d *DiskObjects) IDs() ([]signing.Hash, error) {
	var ids []signing.Hash
	err := d.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(objectBucket)).ForEach(func(key, _ []byte) error {
			if len(key) != len(signing.Hash{}) {
				return fmt.Errorf("%w: key of %d bytes", cluster.ErrCorrupt, len(key))
			}
			ids = append(ids, signing.Hash(key))
			return nil
		})
	})
	if err != nil {
		return nil, fmt.Errorf("list objects: %w", err)
	}
	return ids, nil
}

// Delete implements ObjectStore. Later objects reuse the space, and OpenObjects releases it if most
// of the file is free.
func (d *DiskObjects) Delete(ids []signing.Hash) error {
	err := d.db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte(objectBucket))
		for _, id := range ids {
			if err := bucket.Delete(id[:]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("delete objects: %w", err)
	}
	return nil
}

// pack encodes an object as a value of objectBucket.
func (d *DiskObjects) pack(o signing.Object) ([]byte, error) {
	header := binary.AppendUvarint([]byte{byte(o.Type), formDeflate}, uint64(len(o.Data)))
	out := bytes.NewBuffer(header)
	w, ok := d.writers.Get().(*flate.Writer)
	if ok {
		w.Reset(out)
	} else {
		var err error
		if w, err = flate.NewWriter(out, flate.BestSpeed); err != nil {
			return nil, err
		}
	}
	defer d.writers.Put(w)
	if _, err := w.Write(o.Data); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	if out.Len() < len(header)+len(o.Data) {
		return out.Bytes(), nil
	}
	header[1] = formPlain
	return append(header, o.Data...), nil
}

// unpack is the inverse of pack. The result shares no memory with value.
func (d *DiskObjects) unpack(value []byte) (signing.Object, error) {
	if len(value) < 3 {
		return signing.Object{}, fmt.Errorf("%w: no header", cluster.ErrCorrupt)
	}
	o := signing.Object{Type: signing.ObjectType(value[0])}
	form := value[1]
	size, n := binary.Uvarint(value[2:])
	if n <= 0 || size > cluster.MaxRecord {
		return signing.Object{}, fmt.Errorf("%w: bad header", cluster.ErrCorrupt)
	}
	body := value[2+n:]
	switch form {
	case formPlain:
		o.Data = bytes.Clone(body)
	case formDeflate:
		var err error
		if o.Data, err = d.inflate(body, size); err != nil {
			return signing.Object{}, fmt.Errorf("%w: %w", cluster.ErrCorrupt, err)
		}
	default:
		return signing.Object{}, fmt.Errorf("%w: unknown encoding %d", cluster.ErrCorrupt, form)
	}
	if uint64(len(o.Data)) != size {
		return signing.Object{}, fmt.Errorf("%w: %d bytes instead of %d", cluster.ErrCorrupt, len(o.Data), size)
	}
	return o, nil
}

// inflate decompresses body. It returns at most size+1 bytes, so that the caller can detect an
// oversized object.
func (d *DiskObjects) inflate(body []byte, size uint64) ([]byte, error) {
	r, ok := d.readers.Get().(io.Reader)
	if !ok {
		r = flate.NewReader(nil)
	}
	defer d.readers.Put(r)
	reset, ok := r.(flate.Resetter)
	if !ok {
		return nil, errors.New("cannot reset the decompressor")
	}
	if err := reset.Reset(bytes.NewReader(body), nil); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(make([]byte, 0, min(size+bytes.MinRead, 1<<20)))
	_, err := io.Copy(out, io.LimitReader(r, int64(size)+1))
	return out.Bytes(), err
}

// compactBatch is the number of bytes that one transaction copies while the file is compacted.
const compactBatch = 4 << 20
