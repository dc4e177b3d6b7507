package signing

import (
	"slices"
	"strings"
	"testing"
)

var digestSuffix = "@sha256:" + strings.Repeat("a", 64)

func TestIsTagChange(t *testing.T) {
	other := "@sha256:" + strings.Repeat("b", 64)
	for _, c := range []struct {
		old, next string
		want      bool
	}{
		{"app:1", "app:2", true},
		{"app", "app:2", true},
		{"app:1", "app:1" + digestSuffix, true},
		{"app:1" + digestSuffix, "app:2" + other, true},
		{"app" + digestSuffix, "app" + other, true},
		{"host:5000/team/app:1", "host:5000/team/app:2", true},
		{"${REGISTRY}/app:1", "${REGISTRY}/app:2", true},
		{"app:1", "app", false},
		{"app:1" + digestSuffix, "app:2", false},
		{"app:1", "evil:1", false},
		{"app:1", "evil.example/app:1", false},
		{"app:1", "app:5000/evil", false},
		{"host:5000/app", "host:5001/app", false},
		{"app:1", "app:${TAG}", false},
		{"app:1", "app:1$X", false},
		{"app:${TAG}", "app:${OTHER}", false},
		{"app:${TAG:-1}", "app:${TAG:-2}", false},
		{"${IMAGE}:1", "${IMAGE}:2", false},
		{"app:1", "app:2 ", false},
		{"app:1", "app:2@sha256:abc", false},
		{"sha256:" + strings.Repeat("a", 64), "sha256:" + strings.Repeat("b", 64), false},
	} {
		if got := isTagChange(c.old, c.next); got != c.want {
			t.Errorf("isTagChange(%q, %q) = %t", c.old, c.next, got)
		}
	}
}

// TestOnlyImageTagsDiffer replaces OLD with app:1 for the approved file, and with app:2 for the new
// file.
func TestOnlyImageTagsDiffer(t *testing.T) {
	for text, want := range map[string]bool{
		"services:\n  web:\n    image: OLD # the app\n":                                        true,
		"services:\r\n  web:\r\n    image: 'OLD'\r\n":                                          true,
		`services: {a: {image: "OLD"}, b: {image: "OLD"}}`:                                     true,
		"jobs:\n  run:\n    image: OLD\n":                                                      true,
		"x-app: &app\n  image: OLD\nservices:\n  a: *app\n  b:\n    <<: [*app]\n":              true,
		"services:\n  a:\n    image: &image OLD\n  b:\n    image: *image\n":                    true,
		"x-unused:\n  image: OLD\nservices: {}\n":                                              false,
		"services:\n  a:\n    image: &image OLD\n    command: [*image]\n":                      false,
		"services:\n  a:\n    image: &image OLD\n    labels: {*image : x}\n":                   false,
		"x-app: &app\n  image: OLD\nservices:\n  a:\n    <<: *app\n    environment: *app\n":    false,
		"x-app: &app\n  image: OLD\nservices:\n  a:\n    <<: *app\n    labels: {<<: [*app]}\n": false,
		"services:\n  a:\n    environment:\n      image: OLD\n":                                false,
		"services:\n  a:\n    command: |\n      image: OLD\n":                                  false,
		"services:\n  a:\n    image: >-\n      OLD\n":                                          false,
		"services:\n  a:\n    image: [OLD]\n":                                                  false,
		"services:\n  a:\n    image: OLD # was OLD\n":                                          false,
		"configs:\n  a:\n    image: OLD\n":                                                     false,
		"services:\n  a:\n    image: OLD\n---\nservices: {}\n":                                 false,
		"services: &all\n  a:\n    image: OLD\n    labels: *all\n":                             false,
	} {
		if got := onlyImageTagsDiffer(strings.ReplaceAll(text, "OLD", "app:1"), strings.ReplaceAll(text, "OLD", "app:2")); got != want {
			t.Errorf("got %t for:\n%s", got, text)
		}
	}
	const old = "services:\n  web:\n    image: app:1\n    user: app\n"
	for _, next := range []string{
		"services:\n  web:\n    image: app:2\n    user: root\n",
		"services:\n  web:\n    image: app:2\n    user: app\n    privileged: true\n",
		"services:\n  web:\n    image: app:2\n",
		"services:\n  web:\n    image: &a app:2\n    user: app\n",
		"services:\n  web:\n    image: !reset app:2\n    user: app\n",
		"services:\n  web:\n    image: app:2\n    user: app\n# a comment\n",
		"services:\n  web:\n    image: app:2\n    user: app\n---\n",
		"services:\n  web:\n    image: app:2\n  user: app\n",
		"{",
	} {
		if onlyImageTagsDiffer(old, next) {
			t.Errorf("accepted:\n%s", next)
		}
	}
}

func TestChangedImageVariables(t *testing.T) {
	old := "# tags\nWEB=1\nDB=17" + digestSuffix + "\n"
	for next, want := range map[string][]string{
		"# tags\nWEB=2" + digestSuffix + "\nDB=18" + digestSuffix + "\n": {"WEB", "DB"},
		"# tags\nWEB=2\nDB=17\n":                          nil,
		"# tags\nAPP=2\nDB=17" + digestSuffix + "\n":      nil,
		"# tags\nWEB=${X}\nDB=17" + digestSuffix + "\n":   nil,
		"# tags\nWEB=1/evil\nDB=17" + digestSuffix + "\n": nil,
		"NEW=1\nWEB=2\nDB=17" + digestSuffix + "\n":       nil,
		old + "NEW=1\n": nil,
	} {
		if got := changedImageVariables(old, next); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v for:\n%s", got, want, next)
		}
	}
}

// FuzzOnlyImageTagsDiffer checks that an accepted change adds no line, and no character that a tag
// or a digest cannot contain.
func FuzzOnlyImageTagsDiffer(f *testing.F) {
	f.Add("x-a: &a {image: app:1}\nservices: {web: {<<: *a}}\n", "x-a: &a {image: app:2}\nservices: {web: {<<: *a}}\n")
	f.Fuzz(func(t *testing.T, old, next string) {
		strip := func(text string) string {
			return strings.Map(func(r rune) rune {
				if strings.ContainsRune(lowerLetters+upperLetters+digits+"_.-:@", r) {
					return -1
				}
				return r
			}, text)
		}
		if onlyImageTagsDiffer(old, next) && strip(old) != strip(next) {
			t.Errorf("accepted %q for %q", next, old)
		}
	})
}
