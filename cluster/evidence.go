package cluster

import (
	"crypto/sha256"
	"fmt"

	"github.com/jaco-sh/jaco/signing"
)

// Limits of one PutObjects command. An object larger than MaxPutBytes must be sent in a command of
// its own. MaxObjectBytes must cover the largest object that ContentDigest and package signing
// read, or a valid claim could need an object that cannot be stored.
const (
	MaxPutBytes    = 256 << 10
	MaxObjectBytes = MaxContentBytes
	maxPutObjects  = 10_000
)

// knownObject records that a git object is part of the state. The object's content is in the
// ObjectStore. That store may also contain objects that have no knownObject record. Apply must not
// depend on those, or nodes with different disk contents would diverge.
type knownObject struct {
	ID    signing.Hash
	Index uint64
	Size  int // bytes of content
}

func knownObjects() table[knownObject] {
	return table[knownObject]{
		in:  func(t *tables) *rows { return &t.knownObjects },
		key: func(o *knownObject) string { return string(o.ID[:]) },
	}
}

func (c *PutObjects) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := checkPut(c.Objects); err != nil {
		return err
	}
	var fresh []StoredObject
	for _, o := range c.Objects {
		if knownObjects().get(t.tables, string(o.ID[:])) != nil {
			continue
		}
		if err := checkObject(o); err != nil {
			return err
		}
		if err := knownObjects().put(t.tables, knownObject{ID: o.ID, Index: t.index, Size: len(o.Data)}); err != nil {
			return err
		}
		fresh = append(fresh, o)
	}
	if len(fresh) == 0 {
		return nil
	}
	t.changed = true
	if err := t.objects.Put(fresh); err != nil {
		return fmt.Errorf("%w: objects: %w", ErrStorage, err)
	}
	return nil
}

// checkPut checks the size of a PutObjects.
func checkPut(objects []StoredObject) error {
	total := 0
	for _, o := range objects {
		total += len(o.Data)
	}
	switch {
	case len(objects) == 0:
		return fmt.Errorf("%w: no objects", ErrInvalid)
	case len(objects) > maxPutObjects:
		return fmt.Errorf("%w: %d objects, at most %d at once", ErrInvalid, len(objects), maxPutObjects)
	case len(objects) == 1 && total > MaxObjectBytes:
		return fmt.Errorf("%w: object of %d bytes, at most %d", ErrInvalid, total, MaxObjectBytes)
	case len(objects) > 1 && total > MaxPutBytes:
		return fmt.Errorf("%w: objects of %d bytes, at most %d at once", ErrInvalid, total, MaxPutBytes)
	}
	return nil
}

// checkObject checks that an object has a valid type and that its id is the hash of its content.
func checkObject(o StoredObject) error {
	if o.Type < signing.CommitObject || o.Type > signing.SizeProofObject {
		return fmt.Errorf("%w: object %s is of no type", ErrInvalid, o.ID)
	}
	id, err := signing.HashObject(o.Object)
	if err != nil {
		return fmt.Errorf("%w: object %s: %w", ErrInvalid, o.ID, err)
	}
	if id != o.ID {
		return fmt.Errorf("%w: object %s: the bytes are those of %s", ErrInvalid, o.ID, id)
	}
	return nil
}

// digests returns the audit log's form of c.
func (c *PutObjects) digests() *objectDigests {
	d := &objectDigests{Objects: make([]objectDigest, len(c.Objects))}
	for i, o := range c.Objects {
		d.Objects[i] = objectDigest{
			ID: o.ID, Type: uint8(o.Type), Size: uint64(len(o.Data)), SHA256: sha256.Sum256(o.Data),
		}
	}
	return d
}
