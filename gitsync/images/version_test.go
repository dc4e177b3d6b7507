package images

import (
	"strings"
	"testing"

	"github.com/Masterminds/semver/v3"
	"pgregory.net/rapid"
)

func TestChoose(t *testing.T) {
	for name, test := range map[string]struct {
		versions, current, tags, want string
	}{
		"patch":                     {"^1.4", "1.4.2", "1.4.1 1.4.2 1.4.10 1.4.9 latest", "1.4.10"},
		"minor":                     {"^1.4", "1.4.2", "1.5.0 2.0.0", "1.5.0"},
		"tilde":                     {"~1.4.1", "1.4.2", "1.4.3 1.5.0", "1.4.3"},
		"range":                     {">=1.4, <3", "1.4.2", "2.9.9 3.0.0", "2.9.9"},
		"one left out":              {"^1.4, !=1.4.3", "1.4.2", "1.4.2 1.4.3", "1.4.2"},
		"alternatives":              {"1.x || 3.x", "1.4.2", "2.0.0 3.1.0", "3.1.0"},
		"never back":                {"^1.4", "2.0.0", "1.4.9", "2.0.0"},
		"the tag is gone":           {"^1.4", "1.4.2", "1.4.1", "1.4.2"},
		"into the range":            {"^1.4", "1.3.9", "1.3.10 1.4.0", "1.4.0"},
		"no pre-releases":           {"^1.4", "1.4.2", "1.5.0-rc.1 1.5.0-beta 1.5.0-2", "1.4.2"},
		"pre-releases, when named":  {">=1.5.0-0", "1.4.2", "1.5.0-rc.1 1.5.0-rc.10 1.5.0-rc.9", "1.5.0-rc.10"},
		"a release after it":        {"^1.4", "1.5.0-rc.1", "1.4.9 1.5.0", "1.5.0"},
		"a variant":                 {"^1.4", "1.4.2-alpine", "1.4.3 1.4.4-alpine 1.4.5-slim 1.4.6-alpine3.20", "1.4.4-alpine"},
		"a variant's pre-release":   {"^1.4", "1.4.2-alpine", "1.5.0-rc.1-alpine", "1.4.2-alpine"},
		"no variant":                {"^1.4", "1.4.2", "1.4.3-alpine", "1.4.2"},
		"written with v":            {"^1.4", "v1.4.2", "1.4.9 v1.4.3", "v1.4.3"},
		"two numbers":               {"^16", "16.4", "16 16.5 16.5.1 17.0", "16.5"},
		"one number":                {">=16", "16", "16.5 17", "17"},
		"a first one":               {"^1.4", "", "1.4.0 1.4.1 1.4.1-alpine v1.4.1 1.4", "1.4.1"},
		"nothing to choose":         {"^1.4", "", "latest 2.0.0 1.4.1-alpine", ""},
		"what is no version":        {"^1.4", "latest", "1.4.1", ""},
		"numbers beyond all bounds": {"^1", "1.0.0", "1.99999999999999999999.0 1.0.1", "1.0.1"},
		"rc10":                      {">=1.5.0-0", "1.5.0-rc10", "1.5.0-rc9", "1.5.0-rc10"},
		"after rc9":                 {">=1.5.0-rc9, !=1.5.0-rc11", "1.5.0-rc9", "1.5.0-rc10 1.5.0-rc11", "1.5.0-rc10"},
		"a snapshot is no later rc": {">=1.5.0-0", "1.5.0-RC1", "1.5.0-snapshot 1.5.0-beta2 1.5.0-dev", "1.5.0-RC1"},
		"no hyphen":                 {">=17.0.0-0", "17beta2", "17beta10 17rc1 17alpha9", "17rc1"},
		"LinuxServer.io":            {"^4", "4.0.2-ls99", "4.0.2-ls101 4.0.2-ls100 4.0.1-ls102 4.0.3", "4.0.2-ls101"},
		"four numbers":              {"^4", "4.0.2.1183-ls9", "4.0.2.999-ls11 4.0.2.1200-ls10", "4.0.2.1200-ls10"},
		"Bitnami":                   {"^16", "16.4.0-debian-12-r9", "16.4.0-debian-12-r10 16.5.0-debian-13-r0", "16.4.0-debian-12-r10"},
		"a date":                    {">=2024", "2024.01.05", "2024.02.01", "2024.02.01"},
	} {
		t.Run(name, func(t *testing.T) {
			versions, err := semver.NewConstraint(test.versions)
			if err != nil {
				t.Fatal(err)
			}
			if got := choose(versions, test.current, strings.Fields(test.tags)); got != test.want {
				t.Errorf("chose %q, want %q", got, test.want)
			}
		})
	}
}

// For any tags in any order, a new choice must be in the range and newer than the current tag.
// Choosing again must not change it.
func TestChooseNeverGoesBack(t *testing.T) {
	ranges := []string{"^1.1", "~1.2", ">=1.0, <3", "*", ">=1.1.0-0", "1.x || 3.x"}
	tag := rapid.StringMatching(`v?[0-3](\.[0-3]){0,2}(-rc\.?(9|10)|-beta2|-dev|-nightly)?(-alpine)?(-ls(9|10))?`)
	rapid.Check(t, func(t *rapid.T) {
		versions, err := semver.NewConstraint(rapid.SampledFrom(ranges).Draw(t, "range"))
		if err != nil {
			t.Fatal(err)
		}
		current := rapid.OneOf(tag, rapid.Just("")).Draw(t, "current")
		tags := rapid.SliceOf(tag).Draw(t, "tags")
		got := choose(versions, current, tags)
		if got != current {
			v := parseVersion(got)
			if !versions.Check(v.semver()) {
				t.Fatalf("chose %s, which the range does not take", got)
			}
			if was := parseVersion(current); was != nil && (v.compare(was) <= 0 || was.compare(v) >= 0 || !v.sameFormat(was)) {
				t.Fatalf("chose %s after %s", got, current)
			}
		}
		if again := choose(versions, got, rapid.Permutation(tags).Draw(t, "other order")); got != "" && again != got {
			t.Fatalf("chose %s, and then %s", got, again)
		}
	})
}

func FuzzVersion(f *testing.F) {
	for _, tag := range []string{"1.4.2", "v1", "1.5.0-rc.1-alpine", "1.0-", "1-.", "latest", "00.01.02-0"} {
		f.Add(tag)
	}
	all, err := semver.NewConstraint(">=0.0.0-0")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, tag string) {
		if got := choose(all, tag, []string{tag, "1.0.0"}); got != "" && got != tag && got != "1.0.0" {
			t.Errorf("chose %q", got)
		}
	})
}

func TestIsDowngrade(t *testing.T) {
	for _, pair := range []string{
		"1.4.2 1.4.10", "1.5.0-rc10 1.5.0", "1.5.0-beta9 1.5.0-rc1", "17.0.9_9-jre 21.0.1_12-jre", "1.4.2 1.4.2.1", "1.4.2 1.4.2-r1", "1.4.2 1.4.2-1",
		"1.4.2 1.4.2-hotfix1", "1.4.2-hotfix1 1.4.2-hotfix2", "1.4.2-alpine3.9 1.4.2-alpine3.20", "pg15 pg16", "release-1.4.2 release-1.5.0",
		"RELEASE.2024-01-01T00-00-00Z RELEASE.2025-01-01T00-00-00Z", "1.4.2-9f8e7d6 1.4.3-0a1b2c3",
	} {
		if lower, higher, _ := strings.Cut(pair, " "); !isDowngrade(higher, lower, false) || isDowngrade(lower, higher, false) {
			t.Errorf("%s is not lower than %s", lower, higher)
		}
	}
	for _, pair := range []string{"17rc1 17.0", "1.5.0-rc1 1.5", "16.4 17", "17beta1 17.2", "7.4-fpm 8-fpm", "16-alpine 17-alpine"} {
		for _, ordered := range []bool{false, true} {
			if lower, higher, _ := strings.Cut(pair, " "); !isDowngrade(higher, lower, ordered) || isDowngrade(lower, higher, ordered) {
				t.Errorf("%s is not lower than %s, with order numbers: %t", lower, higher, ordered)
			}
		}
	}
	for pair, ordered := range map[string]bool{
		"sha-1a2b3c4 sha-9f8e7d6": false, "1.4.2-1234567 1.4.2-0a1b2c3": false, "latest 1.4": false, "v1.4 1.4": false, "pr-500 pr-12": true,
	} {
		if a, b, _ := strings.Cut(pair, " "); isDowngrade(a, b, ordered) || isDowngrade(b, a, ordered) {
			t.Errorf("%s and %s have an order", a, b)
		}
	}
}
