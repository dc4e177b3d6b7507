package tests

import (
	"os/exec"
	"strings"
	"testing"
)

// commitVersion is a script that creates a repository whose file VERSION contains $VERSION.
const commitVersion = `git init -q -b main
	echo "$VERSION" >VERSION
	git add -A
	git -c user.name=a -c user.email=a@example.com commit -q -m first
`

func TestBuildVersion(t *testing.T) {
	const (
		binary  = "v1.2.3-pre.20260102030405.gHASH"
		builtAt = " 1.2.3-pre.20260102030405 1.2.3_pre20260102030405"
	)
	for name, test := range map[string]struct{ version, prepare, want string }{
		"release":           {"1.2.3", "git tag v1.2.3", "v1.2.3 1.2.3 1.2.3"},
		"candidate":         {"1.2.3-rc.1", "git tag v1.2.3-rc.1", "v1.2.3-rc.1 1.2.3-rc.1 1.2.3_rc1"},
		"no tag":            {"1.2.3", "", binary + builtAt},
		"another tag":       {"1.2.3-rc.1", "git tag v1.2.3", binary + builtAt},
		"changed after tag": {"1.2.3", "git tag v1.2.3; touch new.go", binary + ".dirty" + builtAt},
		"source archive":    {"1.2.3", "rm -rf .git", "v1.2.3-pre.0 1.2.3-pre.0 1.2.3_pre0"},
	} {
		got := runBuildScript(t, t.TempDir(), commitVersion+"hash=$(git rev-parse --short=8 HEAD)\n"+test.prepare+`
			for format in "" deb apk; do "$BUILD/version.sh" $format; done | sed "s/g$hash/gHASH/" | xargs`,
			"VERSION="+test.version, "GIT_COMMITTER_DATE=2026-01-02T05:04:05+02:00", "TZ=Asia/Tokyo")
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestReleaseNotes(t *testing.T) {
	const changelog = "# Changelog\n\n## 1.3.0\n\nLater.\n\n## 1.2.3 (today)\n\n### New\n\n" +
		"[A](guide/a.md#b), [B](#120), [C](https://example.com).\n\n## 1.2.0\n\nEarlier.\n"
	notes := func(tag string) string {
		files := "https://github.com/jaco-sh/jaco/blob/" + tag
		return "### New\n\n[A](" + files + "/guide/a.md#b), [B](" + files + "/CHANGELOG.md#120), [C](https://example.com)."
	}
	for _, test := range []struct{ version, tag, want string }{
		{"1.2.3", "v1.2.3", notes("v1.2.3")},
		{"1.2.3-rc.1", "v1.2.3-rc.1", notes("v1.2.3-rc.1")},
		{"1.2.3", "v1.3.0", "refused"},
		{"1.2.4", "v1.2.4", "refused"},
	} {
		got := runBuildScript(t, t.TempDir(), `echo "$VERSION" >VERSION
			printf %s "$CHANGELOG" >CHANGELOG.md
			"$BUILD/notes.sh" "$TAG" || echo refused`, "VERSION="+test.version, "TAG="+test.tag, "CHANGELOG="+changelog)
		if got != test.want {
			t.Errorf("tag %s of version %s: got %q, want %q", test.tag, test.version, got, test.want)
		}
	}
}

// TestQuickOrder changes package z, which package a imports.
func TestQuickOrder(t *testing.T) {
	cache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	for change, want := range map[string]string{"// a comment": "m/z m/a", "no Go code": "m/z failed"} {
		got := runBuildScript(t, t.TempDir(), `mkdir a z build
			cp "$BUILD/quick.sh" build/
			printf '.*\n' >.gitignore
			echo 'module m' >go.mod
			echo 'package a; import _ "m/z"' >a/a.go
			echo 'package z' >z/z.go
			`+commitVersion+`echo "$CHANGE" >>z/z.go
			{ build/quick.sh || echo failed; } | grep -oE 'm/[az]|^failed' | xargs`,
			"CHANGE="+change, "GOCACHE="+strings.TrimSpace(string(cache)))
		if got != want {
			t.Errorf("after adding %q: got %q, want %q", change, got, want)
		}
	}
}
