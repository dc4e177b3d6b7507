package gitobject

// Cache is a two-generation cache that approximates LRU. When the young generation is full,
// it replaces the old generation. A hit in the old generation copies the entry to the young
// generation. A Cache is not safe for concurrent use.
type Cache[V any] struct {
	limit      int // maximum weight of one generation
	weight     int // current weight of the young generation
	young, old map[Hash]weighed[V]
}

type weighed[V any] struct {
	value  V
	weight int
}

// NewCache returns an empty cache. The limit is the maximum weight of each generation.
func NewCache[V any](limit int) *Cache[V] { return &Cache[V]{limit: limit} }

// Get returns the value that is cached for an object.
func (c *Cache[V]) Get(id Hash) (V, bool) {
	if found, ok := c.young[id]; ok {
		return found.value, true
	}
	found, ok := c.old[id]
	if ok {
		c.Put(id, found.value, found.weight)
	}
	return found.value, ok
}

// Put caches a value for an object. The weight estimates its size in bytes.
func (c *Cache[V]) Put(id Hash, value V, weight int) {
	if c.young == nil || c.weight+weight > c.limit {
		c.old, c.young, c.weight = c.young, make(map[Hash]weighed[V]), 0
	}
	c.young[id] = weighed[V]{value, weight}
	c.weight += weight
}
