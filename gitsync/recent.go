package gitsync

import (
	"sync"

	"github.com/jaco-sh/jaco/signing"
)

// maxRecentBytes limits the objects that recentObjects keeps of one head, and maxRecentObject the size of each.
const (
	maxRecentBytes  = 4 * mebibyte
	maxRecentObject = signing.MaxApprovalTag
)

// recentObjects caches the objects that were read for the previous head. The verification of each head reads the
// files of the newest approval tags again. It is safe for concurrent use.
type recentObjects struct {
	mu                sync.Mutex // guards the fields below
	previous, current map[signing.Hash]signing.Object
	size              int // of current, in bytes
}

// finish drops the objects that were not read for the current head. Call it after each verification.
func (r *recentObjects) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.previous, r.current, r.size = r.current, nil, 0
}

func (r *recentObjects) get(id signing.Hash) (object signing.Object, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if object, found = r.current[id]; !found {
		object, found = r.previous[id]
	}
	return object, found
}

func (r *recentObjects) keep(id signing.Hash, object signing.Object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, kept := r.current[id]; kept || len(object.Data) > maxRecentObject || r.size > maxRecentBytes {
		return
	}
	if r.current == nil {
		r.current = make(map[signing.Hash]signing.Object, len(r.previous))
	}
	r.current[id] = object
	r.size += len(object.Data)
}

// cachedSource is a Source with a cache. The source must check the objects that it returns against their ids.
type cachedSource struct {
	source signing.Source
	recent *recentObjects
}

// Object implements signing.Source.
func (c cachedSource) Object(id signing.Hash) (object signing.Object, err error) {
	object, found := c.recent.get(id)
	if !found {
		if object, err = c.source.Object(id); err != nil {
			return object, err
		}
	}
	c.recent.keep(id, object)
	return object, nil
}
