package tests

import (
	"go/ast"
	"go/build"
	"go/build/constraint"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// makeList returns the words of a variable in the Makefile.
func makeList(t *testing.T, variable string) []string {
	t.Helper()
	rule := "print-list: ; @echo $(" + variable + ")"
	out, err := exec.CommandContext(t.Context(), "make", "--no-print-directory", "-s", "-C", "..", "--eval", rule, "print-list").Output()
	if err != nil {
		t.Fatalf("read %s in the Makefile: %v", variable, err)
	}
	return strings.Fields(string(out))
}

// TestMakefileRunsEveryTest checks that UNITS covers the product's packages, and that "make test-slow" runs
// the tests that "make test" and "make test-race" omit.
func TestMakefileRunsEveryTest(t *testing.T) {
	units, slow, slowUnits := makeList(t, "UNITS"), makeList(t, "SLOW"), makeList(t, "SLOW_UNITS")
	unused := slices.Clone(slow)
	_, files := parseModule(t)
	for _, f := range files {
		inUnits := permits(units, "./"+f.directory)
		if f.ours() && !inUnits {
			t.Errorf("%s: add the package to UNITS in the Makefile", f.path)
		}
		for _, decl := range f.file.Decls {
			fn, isFunction := decl.(*ast.FuncDecl)
			if !isFunction || !f.test || !inUnits {
				continue
			}
			name, isTest := strings.CutPrefix(fn.Name.Name, "Test")
			if !isTest || !slices.Contains(slow, name) {
				continue
			}
			unused = slices.DeleteFunc(unused, func(other string) bool { return other == name })
			if !slices.Contains(slowUnits, "./"+f.directory) {
				t.Errorf("%s: SLOW in the Makefile has %s, so add the package to SLOW_UNITS, or rename the test", f.path, name)
			}
		}
	}
	if len(unused) > 0 {
		t.Errorf("SLOW in the Makefile lists tests that do not exist: %v", unused)
	}
}

// The packages in RACE run only with the race detector and the build tag "testing", so none of their files
// may need another build.
func TestRacePackagesLoseNoTest(t *testing.T) {
	config := build.Default
	config.BuildTags = []string{"race", "testing"}
	for _, directory := range makeList(t, "RACE") {
		found, err := config.ImportDir(filepath.Join("..", directory), 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range found.IgnoredGoFiles {
			if strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s/%s is never built in CI: change its build constraint", directory, file)
			}
		}
	}
}

func TestNodeRaceTestsExist(t *testing.T) {
	missing := makeList(t, "NODE_RACE")
	_, files := parseModule(t)
	for _, f := range files {
		for _, decl := range f.file.Decls {
			if fn, isFunction := decl.(*ast.FuncDecl); isFunction && f.directory == "cmd/jacod/node" && !hasConstraint(f) {
				missing = slices.DeleteFunc(missing, func(name string) bool { return "Test"+name == fn.Name.Name })
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("NODE_RACE in the Makefile lists tests that the race detector's build lacks: %v", missing)
	}
}

// hasConstraint reports whether a file starts with a build constraint.
func hasConstraint(f source) bool {
	return len(f.file.Comments) > 0 && constraint.IsGoBuild(f.file.Comments[0].List[0].Text)
}

func TestMakefileListsEverySuiteOnce(t *testing.T) {
	listed := slices.Concat(makeList(t, "SUITES"), makeList(t, "MORE"))
	slices.Sort(listed)
	want := []string{"rig", "stage"} // in tests/harness
	entries, err := os.ReadDir("e2e")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		want = append(want, entry.Name())
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, listed); diff != "" {
		t.Errorf("suites in FIRST, SECOND and MORE (-want +got):\n%s", diff)
	}
}

// TestGuaranteesRunInCI checks that the architecture page names a suite for each guarantee, and only suites that
// CI runs.
func TestGuaranteesRunInCI(t *testing.T) {
	page, err := os.ReadFile("../docs/develop/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	inCI := makeList(t, "SUITES")
	rows := regexp.MustCompile(`(?m)^\| (G\d+) \|[^|]*\|[^|]*\|([^|]*)\|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) < 13 {
		t.Fatalf("found only %d guarantees", len(rows))
	}
	for _, row := range rows {
		for suite := range strings.SplitSeq(row[2], ",") {
			if name := strings.Trim(suite, " `"); !slices.Contains(inCI, name) {
				t.Errorf("%s: CI runs no suite %q", row[1], name)
			}
		}
	}
}

func TestGitHubRunsWhatCIRuns(t *testing.T) {
	targetsIn := func(file, pattern string) []string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var targets []string
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			targets = append(targets, strings.Fields(strings.ReplaceAll(string(match[1]), ",", " "))...)
		}
		slices.Sort(targets)
		return targets
	}
	script := targetsIn("../.ci/run", `(?m)^(?:nice -n 19 )?make (?:-\w+ )*([a-z -]+)`)
	jobs := targetsIn("../.github/workflows/ci.yml", `targets: \[(.*)\]`)
	if len(script) == 0 || !slices.Equal(script, jobs) {
		t.Errorf(".ci/run makes the targets %v, and the workflow makes %v", script, jobs)
	}
}

func TestMakeRefusesOtherSystems(t *testing.T) {
	programs := t.TempDir()
	if err := os.WriteFile(filepath.Join(programs, "uname"), []byte("#!/bin/sh\necho Darwin\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for line, needsLinux := range map[string]bool{
		"make -n demo": true, "make -n test": true, "make -n help packages": true, "build/sudo.sh true": true, "make": false, "make help": false,
	} {
		command := exec.CommandContext(t.Context(), "sh", "-c", line)
		command.Dir = ".."
		command.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"))
		out, err := command.CombinedOutput()
		if (err != nil) != needsLinux || strings.Contains(string(out), "needs Linux") != needsLinux {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}
