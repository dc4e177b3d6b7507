package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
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

// TestReleaseChecks runs "make release" with stubs for go and for the scripts that build and sign.
// A vulnerability or another toolchain must stop the release before anything is built.
func TestReleaseChecks(t *testing.T) {
	const pin = "toolchain go1.26.8"
	for name, test := range map[string]struct{ toolchainLine, used, vulncheckStatus, want string }{
		"pinned toolchain":  {pin, "go1.26.8", "0", "vulncheck package sign"},
		"vulnerability":     {pin, "go1.26.8", "3", "vulncheck refused"},
		"older toolchain":   {pin, "go1.26.0", "0", "vulncheck GOTOOLCHAIN=go1.26.8 refused"},
		"newer toolchain":   {pin, "go1.26.80", "0", "vulncheck GOTOOLCHAIN=go1.26.8 refused"},
		"no toolchain line": {"", "go1.26.0", "0", "vulncheck toolchain@patch refused"},
	} {
		got := runBuildScript(t, t.TempDir(), `mkdir build stubs
			cp "$BUILD/../Makefile" .
			cp "$BUILD/toolchain.sh" build/
			printf 'module m\n\ngo 1.26.0\n\n%s\n' "$TOOLCHAIN_LINE" >go.mod
			stub() { printf '#!/bin/sh\n%s\n' "$2" >"$1"; chmod +x "$1"; }
			stub stubs/go 'case "$*" in "env GOVERSION") echo "$USED" ;; *govulncheck*) echo vulncheck; exit "$STATUS" ;; esac'
			stub build/package.sh 'echo package'
			stub build/sign.sh 'echo sign'
			{ PATH=$PWD/stubs:$PATH make -s -j 4 release KEY=key 2>&1 || echo refused; } | grep -v '^make' | awk '{ print $NF }' | xargs`,
			"TOOLCHAIN_LINE="+test.toolchainLine, "USED="+test.used, "STATUS="+test.vulncheckStatus)
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// workflow holds the steps of a GitHub workflow's jobs.
type workflow struct {
	Jobs map[string]struct {
		Needs any
		Steps []struct {
			Uses, Run string
			With      map[string]any
		}
	}
}

// readWorkflow returns a workflow and its text.
func readWorkflow(t *testing.T, file string) (w workflow, text string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(data, &w); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return w, string(data)
}

// TestWorkflowsUsePinnedToolchain checks the conditions under which actions/setup-go installs the
// version from the toolchain line of go.mod.
func TestWorkflowsUsePinnedToolchain(t *testing.T) {
	if module, err := os.ReadFile("../go.mod"); !strings.Contains(string(module), "\ntoolchain go1.") {
		t.Errorf("go.mod has no toolchain line (%v)", err)
	}
	files, _ := filepath.Glob("../.github/workflows/*.yml")
	if len(files) == 0 {
		t.Fatal(".github/workflows has no workflow")
	}
	for _, file := range files {
		w, text := readWorkflow(t, file)
		if strings.Contains(text, "GOTOOLCHAIN") {
			t.Errorf("%s sets GOTOOLCHAIN, which overrides the toolchain line of go.mod", file)
		}
		for name, job := range w.Jobs {
			setups := 0
			for _, step := range job.Steps {
				if !strings.HasPrefix(step.Uses, "actions/setup-go@") {
					continue
				}
				setups++
				if step.With["go-version-file"] != "go.mod" || step.With["go-version"] != nil {
					t.Errorf("%s: job %s does not take the version of Go from go.mod", file, name)
				}
			}
			// The action exports GOTOOLCHAIN=local, so a second call would read the go line.
			if setups > 1 {
				t.Errorf("%s: job %s calls setup-go %d times", file, name, setups)
			}
		}
	}
}

// TestReleaseWorkflowChecksVulnerabilities checks that "make vulncheck" precedes the tests and the build.
func TestReleaseWorkflowChecksVulnerabilities(t *testing.T) {
	w, _ := readWorkflow(t, "../.github/workflows/release.yml")
	var commands []string
	for _, step := range w.Jobs["test"].Steps {
		commands = append(commands, step.Run)
	}
	first := slices.IndexFunc(commands, func(command string) bool { return strings.Contains(command, "make ") })
	if first < 0 || commands[first] != "make vulncheck" {
		t.Errorf("job test does not run make vulncheck before other targets: %q", commands)
	}
	if needs := w.Jobs["release"].Needs; needs != "test" {
		t.Errorf("job release needs %v, want test", needs)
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
			{ JACO_UNIT='go test -vet=off' build/quick.sh || echo failed; } | grep -oE 'm/[az]|^failed' | xargs`,
			"CHANGE="+change, "GOCACHE="+strings.TrimSpace(string(cache)))
		if got != want {
			t.Errorf("after adding %q: got %q, want %q", change, got, want)
		}
	}
}
