package tests

import (
	"go/ast"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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

// TestMakefileRunsEveryTest checks that "make test" covers the product's packages, and that "make test-more" runs
// the tests that "make test" omits.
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
