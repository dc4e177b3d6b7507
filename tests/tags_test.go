package tests

import (
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// TestTagsAreDocumented compares the table in docs/reference/tags.md with the tag kinds and trailers
// that the code reads.
func TestTagsAreDocumented(t *testing.T) {
	_, files := parseModule(t)
	files = slices.DeleteFunc(files, func(f source) bool { return f.test || !strings.HasPrefix(f.directory, "signing") })
	constants := stringConstants(files)

	declared := []string{constants["approvePrefix"]}
	for _, kind := range signing.RequestKinds() {
		declared = append(declared, string(kind.Action)+"/")
	}
	for _, f := range files {
		for _, key := range trailerKeys(f.file) {
			text := types.ExprString(key)
			name, isConstant := constants[text]
			if !isConstant {
				name = strings.Trim(text, `"`) // the name of a variable appears in the diff
			}
			if name != "" {
				declared = append(declared, name+":")
			}
		}
	}

	page, err := os.ReadFile("../docs/reference/tags.md")
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(page), "\n## ")
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([\\w-]+[/:])").FindAllStringSubmatch(table, -1) {
		documented = append(documented, row[1])
	}
	slices.Sort(declared)
	slices.Sort(documented)
	if diff := cmp.Diff(slices.Compact(declared), slices.Compact(documented)); diff != "" {
		t.Errorf("tag kinds and trailers (-declared +documented):\n%s", diff)
	}
}

// stringConstants returns the values of the names that are declared with a string literal.
func stringConstants(files []source) map[string]string {
	constants := map[string]string{}
	for _, f := range files {
		for node := range ast.Preorder(f.file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				continue
			}
			if value, ok := spec.Values[0].(*ast.BasicLit); ok && value.Kind == token.STRING {
				constants[spec.Names[0].Name] = strings.Trim(value.Value, `"`)
			}
		}
	}
	return constants
}

// trailerKeys returns the expressions that name a trailer: the last argument of Commit.Trailers and of
// messageValues, and the values with which parseCommand compares the keys of an exec tag.
func trailerKeys(file *ast.File) (keys []ast.Expr) {
	for _, decl := range file.Decls {
		function, isFunction := decl.(*ast.FuncDecl)
		parsesCommand := isFunction && function.Name.Name == "parseCommand"
		for node := range ast.Preorder(decl) {
			switch node := node.(type) {
			case *ast.CallExpr:
				if name := types.ExprString(node.Fun); name == "messageValues" || strings.HasSuffix(name, ".Trailers") {
					keys = append(keys, node.Args[len(node.Args)-1])
				}
			case *ast.BinaryExpr:
				if parsesCommand && types.ExprString(node.X) == "key" {
					keys = append(keys, node.Y)
				}
			}
		}
	}
	return keys
}
