package gitsync

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestUnsignedTagsDoNotDisplaceSignedTags(t *testing.T) {
	invalid := []InvalidTag{{Name: "approve/shop/stranger"}}
	for i := range maxIgnoredTags {
		invalid = append(invalid, InvalidTag{Name: fmt.Sprint("approve/blog/", i), CreatedAt: time.Unix(int64(i), 0)})
	}
	invalid = append(invalid, InvalidTag{Name: "run/shop/bill/1"})
	tags, omitted := listIgnoredTags([]IgnoredTag{invalid[0].Ignored("shop"), {Name: "approve/shop/bob", Unit: "shop", Signer: "bob"}}, invalid)
	var first []string
	for _, tag := range tags[:4] {
		first = append(first, tag.Name)
	}
	want := []string{"approve/shop/bob", "approve/shop/stranger", "run/shop/bill/1", "approve/blog/99"}
	if !slices.Equal(first, want) || len(tags) != maxIgnoredTags || omitted != 3 {
		t.Errorf("%d tags and %d omitted, starting with %q", len(tags), omitted, first)
	}
}
