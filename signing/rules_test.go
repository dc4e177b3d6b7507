package signing

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestOnlyRulesFileComparesVersions keeps the differences between the versions in one place.
func TestOnlyRulesFileComparesVersions(t *testing.T) {
	version := regexp.MustCompile(`^Rules[A-Z]\w*$|\.Rules$`)
	fset, files := parsePackage(t)
	for name, file := range files {
		if name == "rules.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for n := range ast.Preorder(file) {
			e, isBinary := n.(*ast.BinaryExpr)
			if !isBinary || e.Op.Precedence() != token.EQL.Precedence() {
				continue
			}
			if version.MatchString(types.ExprString(e.X)) || version.MatchString(types.ExprString(e.Y)) {
				t.Errorf("%s: %s: add a field to ruleSet instead", fset.Position(e.Pos()), types.ExprString(e))
			}
		}
	}
}

// parsePackage parses the Go files of this package, including its tests, and returns them by name.
func parsePackage(t *testing.T) (*token.FileSet, map[string]*ast.File) {
	t.Helper()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	fset, files := token.NewFileSet(), map[string]*ast.File{}
	for _, name := range names {
		if files[name], err = parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution); err != nil {
			t.Fatal(err)
		}
	}
	return fset, files
}
