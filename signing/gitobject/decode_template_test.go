package gitobject

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestTreeTemplate checks that decoding with a template gives the same result as DecodeTree.
func TestTreeTemplate(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		names := []string{"a", "b", "c", "d"}
		tree := func() []TreeEntry {
			var entries []TreeEntry
			for _, name := range names {
				entry := TreeEntry{Mode: rapid.SampledFrom([]uint32{ModeFile, ModeTree, ModeSymlink}).Draw(rt, "mode"), Name: name}
				entry.ID[0] = rapid.SampledFrom([]byte{0, 1, 1, 1, 2}).Draw(rt, "id")
				entries = append(entries, entry)
			}
			return entries
		}
		first, second := tree(), tree()
		t1 := treeTemplate{data: encodeTree(first), entries: first}
		data := encodeTree(second)
		got, ok := t1.decode(data)
		want, err := DecodeTree(data)
		if ok && (err != nil || !cmp.Equal(got, want)) {
			rt.Fatalf("the short way gives %v, the strict decoder %v, %v", got, want, err)
		}
		if _, own := t1.decode(t1.data); own == slices.ContainsFunc(first, func(e TreeEntry) bool { return e.ID.IsZero() }) {
			rt.Fatalf("of itself: %v", own)
		}
	})
}
