package signing

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// checkTagCache checks that the last verification has the same result with the cache of all earlier verifications.
func (b *branch) checkTagCache() {
	b.t.Helper()
	opts := changeOptions(b.tags)
	opts.Rules, opts.TagCache = b.rules, &b.tagCache
	cached, err := Verify(b, b.at, b.tip, opts)
	if err != nil {
		b.t.Fatal(err)
	}
	if diff := cmp.Diff(b.stored(b.last.Position), b.stored(cached.Position)); diff != "" {
		b.t.Fatalf("the tag cache changes the position:\n%s", diff)
	}
}

func TestTagCacheReadsEachTagOnce(t *testing.T) {
	b := newBranch(t)
	b.approve("bob", "trust", b.add("alice", edits{trustFile: b.policy(2)}))
	var cache TagCache
	readsTag := func() bool {
		recorder := NewRecorder(b)
		if offers, err := cache.readOffers(recorder, b.tags); err != nil || len(offers) != len(b.tags) {
			t.Fatalf("read %d of %d tags: %v", len(offers), len(b.tags), err)
		}
		return slices.Contains(recorder.IDs(), b.tags[0])
	}
	if first, second := readsTag(), readsTag(); !first || second {
		t.Errorf("the tag was read by the first call: %t, and by the second: %t", first, second)
	}
	if cache.Prune(nil); !readsTag() {
		t.Error("the cache has kept a deleted tag")
	}
}
