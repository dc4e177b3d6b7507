package cluster

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// TestOutcomeByFormat checks what the audit chain stores and shows for a refused command.
func TestOutcomeByFormat(t *testing.T) {
	for _, test := range []struct {
		command    Command // nil for bytes that are not an entry
		text, code string
	}{
		{nil, "invalid: malformed Entry", "invalid"},
		{&RecordEvents{}, "invalid: no events", "invalid"},
		{testInit(), "cluster: exists already", "exists"},
		{&ApplyPlan{Stop: []string{"a"}}, "conflict: no replica a to stop", "conflict"},
		{&AdmitNode{Token: "a"}, `token refused: there is no join token "a"`, "token-unknown"},
	} {
		for format, want := range map[uint32]string{FormatRelease1: test.text, formatTypedReasons - 1: test.text, formatTypedReasons: test.code} {
			r := initializedAt(t, format)
			var result Result
			if test.command == nil {
				result = r.applyBytes([]byte("\xff"))
			} else {
				result = r.apply(test.command)
			}
			if result.Err == nil || result.Err.Error() != test.text {
				t.Errorf("format %d: the proposer got %v, want %s", format, result.Err, test.text)
			}
			for entry := range r.state.Read().AuditEntries(true) {
				if entry.Outcome != want {
					t.Errorf("format %d: the outcome is %q, want %q", format, entry.Outcome, want)
				}
				if format == formatTypedReasons {
					want += ": " + refusalExplanations[refusalCode(want)]
				}
				if record, err := Describe(entry); err != nil || record.Outcome != want || strings.HasSuffix(want, ": ") {
					t.Errorf("format %d: the outcome is shown as %q, want %q: %v", format, record.Outcome, want, err)
				}
				break
			}
		}
	}
}

// TestRefusalCodes pins the codes of errors that have no code of their own.
func TestRefusalCodes(t *testing.T) {
	for err, want := range map[error]refusalCode{
		ErrInvalid: "invalid", ErrConflict: "conflict", ErrExists: "exists", ErrToken: "token", errors.New("other"): "refused",
	} {
		if got := codeOf(fmt.Errorf("any words: %w", err)); got != want || refusalExplanations[got] == "" {
			t.Errorf("%v has the code %q with the explanation %q, want the code %q", err, got, refusalExplanations[got], want)
		}
	}
}

// TestApplyErrorsAreFrozen fails if an error that applying a command can return loses its text, its
// sentinel or its code. Before formatTypedReasons the audit chain hashes the text, and from then on
// the code. The golden file has no -update: errors that only later formats can cause are not in it.
func TestApplyErrorsAreFrozen(t *testing.T) {
	const path = "testdata/apply_errors.txt"
	golden, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	for _, line := range applyErrors(t) {
		found[line]++
	}
	for line := range strings.SplitSeq(strings.TrimSpace(string(golden)), "\n") {
		if found[line]--; found[line] < 0 {
			t.Errorf("an error of %s was changed or removed; restore it, or nodes will compute different audit chains:\n%s", path, line)
		}
	}
	// checkObject wraps this error of another package.
	if got, want := gitobject.ErrCollision.Error(), "object bytes look like a SHA-1 collision attack"; got != want {
		t.Errorf("gitobject.ErrCollision is %q, want %q", got, want)
	}
}

// errorCollector finds the error texts in the declarations that a function reaches.
type errorCollector struct {
	info    types.Info
	decls   map[types.Object]ast.Node // the package's functions and variables
	visited map[types.Object]bool
	lines   []string
}

// applyErrors returns one line for each error that is built in the code below State.Apply.
func applyErrors(t *testing.T) []string {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	c := &errorCollector{decls: map[types.Object]ast.Node{}, visited: map[types.Object]bool{}, info: types.Info{
		Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{},
	}}
	// Only this package's names are needed, so imports stay unresolved and their errors are ignored.
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("cluster", fset, files, &c.info)
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				c.decls[c.info.Defs[n.Name]] = n
				return false
			case *ast.ValueSpec:
				c.decls[c.info.Defs[n.Names[0]]] = n
			}
			return true
		})
	}
	delete(c.decls, nil) // blank identifiers
	c.visit(pkg.Scope().Lookup("Decode"))
	c.visitMethod(pkg.Scope().Lookup("applier").Type(), pkg, "apply")
	return c.lines
}

func (c *errorCollector) visitMethod(receiver types.Type, pkg *types.Package, name string) {
	if method, _, _ := types.LookupFieldOrMethod(receiver, true, pkg, name); method != nil {
		c.visit(method)
	}
}

// visit collects the errors of a declaration and of all declarations that it uses.
func (c *errorCollector) visit(object types.Object) {
	if c.visited[object] {
		return
	}
	c.visited[object] = true
	if fn, ok := object.(*types.Func); ok {
		object = fn.Origin()
		if receiver := fn.Signature().Recv(); receiver != nil && types.IsInterface(receiver.Type()) {
			for other := range c.decls {
				if other.Name() == fn.Name() && !fn.Exported() { // exported interfaces are the stores
					c.visit(other)
				}
			}
		}
	}
	decl := c.decls[object]
	if decl == nil {
		return
	}
	if object.Name() == "String" {
		c.add(decl)
	}
	ast.Inspect(decl, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && c.info.Uses[id] != nil {
			c.visit(c.info.Uses[id])
		}
		if call, ok := n.(*ast.CallExpr); ok && c.returnsError(call) {
			c.add(call)
		}
		return true
	})
}

// returnsError reports whether a call builds an error, or passes texts to a function that may.
func (c *errorCollector) returnsError(call *ast.CallExpr) bool {
	name := types.ExprString(call.Fun)
	if name == "fmt.Errorf" {
		for _, arg := range call.Args {
			if argType := c.info.TypeOf(arg); argType != nil {
				c.visitMethod(argType, nil, "String")
			}
		}
	}
	return name == "fmt.Errorf" || name == "errors.New" || c.info.TypeOf(call) == types.Universe.Lookup("error").Type()
}

// add appends a line with the string constants and sentinel errors below node. It skips errors that
// stop the state machine, which never reach the audit log.
func (c *errorCollector) add(node ast.Node) {
	var parts []string
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			if n.Kind == token.STRING {
				parts = append(parts, n.Value)
			}
		case *ast.Ident:
			if value, ok := c.info.Uses[n].(*types.Const); ok && value.Val().Kind() == constant.String {
				parts = append(parts, strconv.Quote(constant.StringVal(value.Val())))
			} else if strings.HasPrefix(n.Name, "Err") && c.decls[c.info.Uses[n]] != nil {
				parts = append(parts, n.Name)
			}
		}
		_, isClosure := n.(*ast.FuncLit)
		return !isClosure
	})
	if len(parts) > 0 && !slices.Contains(parts, "ErrStorage") && !slices.Contains(parts, "ErrUnknownCommand") {
		c.lines = append(c.lines, strings.Join(parts, " "))
	}
}
