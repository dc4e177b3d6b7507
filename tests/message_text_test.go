package tests

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// foreignTexts lists the files that inspect the error texts of other programs and libraries.
var foreignTexts = []string{
	"agent/archive/target.go", "agent/docker/data.go", "agent/docker/docker.go", "cluster/consensus/consensus.go", "cluster/consensus/errors.go",
	"cluster/rpc/connection.go", "cluster/rpc/join_client.go", "cmd/jaco/stackimport/host.go", "cmd/jaco/stackimport/load.go",
	"gitsync/transport_ssh.go", "mesh/bridge/engine_chains.go", "mesh/wireguard/peers.go", "mesh/wireguard/userspace.go",
}

var (
	messageExpression = regexp.MustCompile(`(\.Reason|\.Message|\.Failure|\.Problem|\.Warning|\.Error\(\))$`)
	textSearch        = regexp.MustCompile(`^strings\.(Contains|HasPrefix|HasSuffix|Cut|CutPrefix|CutSuffix|Index|LastIndex|Split|SplitN)$`)
)

// TestMessagesAreNotParsed fails if product code searches a reason, a message or an error for fixed words. Only the
// files legacy_text*.go may do that. Splitting a text into lines or words is allowed.
func TestMessagesAreNotParsed(t *testing.T) {
	fset, files := parseModule(t)
	constants := constantNames(files)
	for _, f := range files {
		if !f.ours() || f.test || f.generated || strings.HasPrefix(path.Base(f.path), "legacy_text") || slices.Contains(foreignTexts, f.path) {
			continue
		}
		ast.Inspect(f.file, func(n ast.Node) bool {
			call, isCall := n.(*ast.CallExpr)
			if !isCall || !textSearch.MatchString(types.ExprString(call.Fun)) || !messageExpression.MatchString(types.ExprString(call.Args[0])) {
				return true
			}
			if hasFixedText(call.Args[1], path.Base(f.directory), constants) {
				t.Errorf("%s: %s depends on the wording of a message: add a code, a field or a sentinel error", fset.Position(call.Pos()), types.ExprString(call))
			}
			return true
		})
	}
}

// constantNames returns the module's constants as PACKAGE.NAME.
func constantNames(files []source) map[string]bool {
	names := map[string]bool{}
	for _, f := range files {
		ast.Inspect(f.file, func(n ast.Node) bool {
			if decl, ok := n.(*ast.GenDecl); ok && decl.Tok == token.CONST && !f.test {
				for _, spec := range decl.Specs {
					for _, name := range spec.(*ast.ValueSpec).Names { //nolint:forcetypeassert // a const has only value specs
						names[path.Base(f.directory)+"."+name.Name] = true
					}
				}
			}
			return true
		})
	}
	return names
}

// hasFixedText reports whether an expression in the given package contains a constant, or a literal other than a newline or a space.
func hasFixedText(e ast.Expr, pkg string, constants map[string]bool) (found bool) {
	ast.Inspect(e, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			found = found || n.Kind == token.STRING && n.Value != `"\n"` && n.Value != `" "`
		case *ast.SelectorExpr:
			found = found || constants[types.ExprString(n)]
			return false
		case *ast.Ident:
			found = found || constants[pkg+"."+n.Name]
		}
		return true
	})
	return found
}
