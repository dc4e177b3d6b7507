package cluster

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestLegacyText compares the string literals of each legacy_text*.go file with its golden file in
// testdata. The -update flag adds new literals, but never removes or changes one.
func TestLegacyText(t *testing.T) {
	files, err := filepath.Glob("legacy_text*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no legacy_text*.go files: %v", err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		checkFrozen(t, filepath.Join("testdata", strings.TrimSuffix(name, ".go")+".txt"), stringLiterals(file))
	}
}

// stringLiterals returns the non-empty string literals below node in source form, except import paths.
func stringLiterals(node ast.Node) []string {
	var literals []string
	ast.Inspect(node, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING && literal.Value != `""` {
			literals = append(literals, literal.Value)
		}
		_, isImport := n.(*ast.ImportSpec)
		return !isImport
	})
	return literals
}

// checkFrozen compares a set of lines with a golden file. With -update it first adds the new lines.
func checkFrozen(t *testing.T, path string, lines []string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil && !updating() {
		t.Fatal(err)
	}
	want := strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })
	if updating() {
		want = append(want, lines...)
	}
	want = slices.Compact(slices.Sorted(slices.Values(want)))
	if updating() {
		if err := os.WriteFile(path, []byte(strings.Join(want, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, slices.Compact(slices.Sorted(slices.Values(lines)))); diff != "" {
		t.Errorf("the source differs from %s (-golden +source). Older logs and nodes depend on these texts: "+
			"restore a text that was changed or removed, and add a new text with -update.\n%s", path, diff)
	}
}
