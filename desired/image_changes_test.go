package desired

import (
	"slices"
	"testing"
)

func TestImageChanges(t *testing.T) {
	withImage := func(image string) *Deployment {
		return &Deployment{Services: []Service{{Name: "web", Container: Container{Image: image}}}}
	}
	for _, test := range []struct {
		from, to        string
		unpinned, stale bool
	}{
		{"shop:1", "shop:1", false, false},
		{"shop:1", "shop:2", true, false},
		{"shop:1", "shop:1@sha256:aa", false, false},
		{"shop:1@sha256:aa", "shop:2@sha256:bb", false, false},
		{"shop:1@sha256:aa", "shop:2@sha256:aa", false, true},
		{"shop:1@sha256:aa", "mirror.example.com/shop:1@sha256:aa", false, false},
	} {
		before, after := withImage(test.from), withImage(test.to)
		stale := slices.ContainsFunc(ImageChanges(before, after), func(c ImageChange) bool { return c.Warning() != "" })
		if unpinned := len(UnpinnedChanges(before, after)) > 0; unpinned != test.unpinned || stale != test.stale {
			t.Errorf("%+v: unpinned: %t, stale digest: %t", test, unpinned, stale)
		}
	}
}
