package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/signing"
)

// ObjectStore stores the bodies of git objects. It is content-addressed, so an intact object is
// never overwritten, and a store may hold objects that the state does not refer to. Implementations
// are safe for concurrent use. The store does not verify objects on read; package signing verifies
// them when it uses them.
type ObjectStore interface {
	// Put stores objects durably before it returns. It skips ids that are already stored, unless
	// the stored copy is damaged.
	Put(objects []StoredObject) error
	// Object implements signing.Source.
	Object(id signing.Hash) (signing.Object, error)
	// Has reports whether the store holds id.
	Has(id signing.Hash) (bool, error)
	// IDs lists the ids of all objects, in order.
	IDs() ([]signing.Hash, error)
	// Delete removes objects. It skips ids that are not stored.
	Delete(ids []signing.Hash) error
}

var (
	_ ObjectStore    = (*MemoryObjects)(nil)
	_ signing.Source = (*MemoryObjects)(nil)
)

// Repairs reports whether a stored copy of o is damaged.
func (o StoredObject) Repairs(stored signing.Object) bool {
	same := stored.Type == o.Type && bytes.Equal(stored.Data, o.Data)
	return !same && checkObject(StoredObject{ID: o.ID, Object: stored}) != nil
}

// damagedObjectError reports that an object of the state cannot be read from the ObjectStore. The
// restart helps because Load and Apply store every object of the state again. The result does not
// wrap ErrCorrupt, for which DiskAdvice would advise discarding the node's data.
func damagedObjectError(id signing.Hash, cause error) error {
	return fmt.Errorf("this node's copy of git object %s is damaged (%s): restart jacod on this node to restore the object from the raft log", id, cause.Error())
}

// MemoryObjects is an in-memory ObjectStore, used in tests and to verify bundles.
type MemoryObjects struct {
	mu      sync.RWMutex // guards objects
	objects map[signing.Hash]signing.Object
}

// NewMemoryObjects returns an empty store.
func NewMemoryObjects() *MemoryObjects {
	return &MemoryObjects{objects: make(map[signing.Hash]signing.Object)}
}

// Put implements ObjectStore. It does not copy the objects' data, so the caller must not modify it
// afterwards.
func (m *MemoryObjects) Put(objects []StoredObject) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range objects {
		if stored, known := m.objects[o.ID]; !known || o.Repairs(stored) {
			m.objects[o.ID] = o.Object
		}
	}
	return nil
}

// Object implements ObjectStore.
func (m *MemoryObjects) Object(id signing.Hash) (signing.Object, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	o, ok := m.objects[id]
	if !ok {
		return signing.Object{}, fmt.Errorf("object %s: %w", id, signing.ErrNotFound)
	}
	return o, nil
}

// Has implements ObjectStore.
func (m *MemoryObjects) Has(id signing.Hash) (bool, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, ok := m.objects[id]
	return ok, nil
}

// IDs implements ObjectStore.
func (m *MemoryObjects) IDs() ([]signing.Hash, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.SortedFunc(maps.Keys(m.objects), compareHash), nil
}

// Delete implements ObjectStore.
func (m *MemoryObjects) Delete(ids []signing.Hash) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range ids {
		delete(m.objects, id)
	}
	return nil
}
