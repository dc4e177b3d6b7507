package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestFiguresNameExistingBenchmarks notices a benchmark that was moved or renamed, which make bench would
// otherwise report only after an hour.
func TestFiguresNameExistingBenchmarks(t *testing.T) {
	for _, f := range slices.Concat(figures, nomadFigures, scaleFigures) {
		source := testSource(t, filepath.Join("../..", f.directory))
		for _, name := range []string{f.ours, f.reference} {
			if name != "" && !strings.Contains(source, "func Benchmark"+name+"(") {
				t.Errorf("figure %s: %s has no Benchmark%s", f.name, f.directory, name)
			}
		}
	}
}

// testSource returns the text of all test files in a directory.
func testSource(t *testing.T, directory string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(directory, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	return source.String()
}
