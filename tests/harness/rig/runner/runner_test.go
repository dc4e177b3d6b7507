package runner

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// TestAllContinuesAfterAFailure runs a module with a failing unit test, a passing suite and a failing suite.
func TestAllContinuesAfterAFailure(t *testing.T) {
	const program = "package main\n\nfunc main() {}\n"
	test := func(body string) string {
		return "package x\n\nimport \"testing\"\n\nfunc TestX(t *testing.T) { " + body + " }\n"
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":                   "module example.com/x\n\ngo 1.26\n",
		"cmd/jaco/main.go":         program,
		"cmd/jacod/main.go":        program,
		"examples/web/main.go":     program,
		"x_test.go":                test(`t.Error("unit is wrong")`),
		"tests/e2e/good/x_test.go": test(`t.Log("uninteresting")`),
		"tests/e2e/bad/x_test.go":  test(`t.Error("suite is wrong")`),
	} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	t.Setenv("GOFLAGS", "")
	var out strings.Builder
	args := []string{
		"-omits", "other suites (make more)",
		"-except", "./tests/...", ".", "./tests/...", "--",
		"-quiet", "good", "bad",
	}
	if ok, err := All(t.Context(), args, &out); ok || err != nil {
		t.Errorf("All = %t, %v; want a failure without an error", ok, err)
	}
	_, summary, _ := strings.Cut(out.String(), "\nSummary\n")
	want := `FAIL  unit: 0 passed, 1 failed, 0 skipped
ok    suite good: 1 passed, 0 failed, 0 skipped
FAIL  suite bad: 0 passed, 1 failed, 0 skipped
unit FAILED example.com/x TestX
suite bad FAILED TestX: x_test.go:5: suite is wrong
Skipped: other suites (make more)
test: 1 passed, 2 failed, 0 skipped
`
	if got := regexp.MustCompile(` in \S+`).ReplaceAllString(summary, ""); got != want || strings.Contains(out.String(), "uninteresting") {
		t.Errorf("want the summary\n%s\nand no log of the good suite in:\n%s", want, &out)
	}
}

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := newProgress(&out, "packages", 3)
		p.during(t.Context(), func() {
			<-time.After(progressInterval + time.Second)
			for _, ev := range []gotest.Event{
				{Action: "start", Package: "a"}, {Action: "start", Package: "b"},
				{Action: "pass", Package: "b", Test: "TestB"}, {Action: "fail", Package: "a"},
			} {
				p.trackPackage(ev)
			}
			<-time.After(progressInterval)
		})
		if want := "[30s] 0 of 3 packages done; compiling\n[1m0s] 1 of 3 packages done; running b\n"; out.String() != want {
			t.Errorf("the output is %q, want %q", &out, want)
		}
	})
}
