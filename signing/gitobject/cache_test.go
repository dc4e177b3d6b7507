package gitobject

import "testing"

// TestCache checks that a Cache keeps recently used entries and evicts the rest.
func TestCache(t *testing.T) {
	g := NewCache[int](10)
	for i := range 100 {
		g.Put(Hash{byte(i + 1)}, i, 1)
		if v, ok := g.Get(Hash{1}); !ok || v != 0 {
			t.Fatalf("after %d: the first is gone, though it was asked for each time", i)
		}
		if n := len(g.young) + len(g.old); n > 20 {
			t.Fatalf("after %d: %d entries", i, n)
		}
	}
	if _, ok := g.Get(Hash{2}); ok {
		t.Error("the second is still there")
	}
}
