package gitsync

import (
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// readCounter returns an object of the given size for every id, and counts the reads.
type readCounter struct{ size, reads int }

func (c *readCounter) Object(signing.Hash) (signing.Object, error) {
	c.reads++
	return signing.Object{Type: signing.BlobObject, Data: make([]byte, c.size)}, nil
}

func TestRecentObjects(t *testing.T) {
	for _, tc := range []struct {
		name  string
		size  int
		heads [][]byte // the objects that each head reads
		want  int
	}{
		{"each head reads the same objects", 10, [][]byte{{1, 2, 1}, {1, 2}, {2, 1}}, 2},
		{"a head does not read an object", 10, [][]byte{{1, 2}, {1}, {1, 2}}, 3},
		{"a large object", maxRecentObject + 1, [][]byte{{1}, {1}}, 2},
	} {
		counter := &readCounter{size: tc.size}
		source := cachedSource{counter, &recentObjects{}}
		for _, ids := range tc.heads {
			for _, id := range ids {
				if object, err := source.Object(signing.Hash{id}); err != nil || len(object.Data) != tc.size {
					t.Fatalf("%s: got %d bytes, %v", tc.name, len(object.Data), err)
				}
			}
			source.recent.finish()
		}
		if counter.reads != tc.want {
			t.Errorf("%s: %d reads, want %d", tc.name, counter.reads, tc.want)
		}
	}
}
