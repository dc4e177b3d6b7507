package tests

import (
	"go/ast"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestAuditTypesAreDocumented compares docs/reference/audit-types.md with the command kinds and event types
// that the package cluster declares.
func TestAuditTypesAreDocumented(t *testing.T) {
	declared := []string{"malformed", "unknown"} // entries that cannot be decoded
	_, files := parseModule(t)
	for _, f := range files {
		if f.test || f.directory != "cluster" {
			continue
		}
		for node := range ast.Preorder(f.file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				continue
			}
			kind, _ := spec.Type.(*ast.Ident)
			value, _ := spec.Values[0].(*ast.BasicLit)
			if kind != nil && value != nil && (kind.Name == "CommandKind" || kind.Name == "EventType") {
				declared = append(declared, strings.Trim(value.Value, `"`))
			}
		}
	}
	page, err := os.ReadFile("../docs/reference/audit-types.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(string(page), -1) {
		documented = append(documented, row[1])
	}
	slices.Sort(declared)
	slices.Sort(documented)
	if diff := cmp.Diff(declared, documented); diff != "" {
		t.Errorf("audit types (-declared +documented):\n%s", diff)
	}
}
