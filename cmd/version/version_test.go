package version

import (
	"runtime/debug"
	"testing"
)

func TestOf(t *testing.T) {
	built := func(version string) func() (*debug.BuildInfo, bool) {
		return func() (*debug.BuildInfo, bool) {
			return &debug.BuildInfo{Main: debug.Module{Path: "github.com/jaco-sh/jaco", Version: version}}, true
		}
	}
	for _, test := range []struct {
		name, linked string
		read         func() (*debug.BuildInfo, bool)
		want         string
	}{
		{"installed from the module", Unknown, built("v1.2.3"), "v1.2.3"},
		{"installed at a commit", "", built("v0.0.0-20261220160102-a81c55e0f1d2"), "v0.0.0-20261220160102-a81c55e0f1d2"},
		{"the linked version wins", "v2.0.0", built("v1.2.3"), "v2.0.0"},
		{"a build without a version", Unknown, built("(devel)"), Unknown},
		{"a test", Unknown, built(""), Unknown},
		{"no record", "", func() (*debug.BuildInfo, bool) { return nil, false }, Unknown},
	} {
		if got := Of(test.linked, test.read); got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}
