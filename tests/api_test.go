package tests

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var pinAPI = flag.String("pin-api", "", "write the exported names to testdata/api/`RELEASE`.txt")

// TestReleasedAPI checks that the public packages still have every exported name of each release,
// with the same type. New names are allowed.
func TestReleasedAPI(t *testing.T) {
	api := slices.Concat(exportedAPI(t, "desired"), exportedAPI(t, "signing"))
	if *pinAPI != "" {
		if err := os.WriteFile(filepath.Join("testdata", "api", *pinAPI+".txt"), []byte(strings.Join(api, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	releases, _ := filepath.Glob(filepath.Join("testdata", "api", "*.txt"))
	if len(releases) == 0 {
		t.Fatal("testdata/api has no release")
	}
	for _, release := range releases {
		pinned, err := os.ReadFile(release)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(pinned)) {
			if line = strings.TrimSpace(line); !slices.Contains(api, line) {
				t.Errorf("%s: removed or changed: %s", release, line)
			}
		}
	}
}

// exportedAPI returns one line for each exported name of a package, including fields and methods.
func exportedAPI(t *testing.T, dir string) []string {
	t.Helper()
	pkg := checkPackage(t, dir)
	var lines []string
	add := func(name, kind string, of types.Type) {
		lines = append(lines, fmt.Sprintf("%s.%s %s %s", dir, name, kind, typeText(of)))
	}
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		switch object := object.(type) {
		case *types.Const:
			add(name, "const", object.Type())
		case *types.Var:
			add(name, "var", object.Type())
		case *types.Func:
			add(name, "is", object.Type())
		case *types.TypeName:
			lines = append(lines, typeAPI(dir+"."+name, object.Type())...)
		}
	}
	return withAliasNames(pkg, lines)
}

// withAliasNames replaces the names of other packages' types with the aliases that pkg declares for
// them. A type can then move to another package, and its fields and methods are still compared.
func withAliasNames(pkg *types.Package, lines []string) []string {
	aliases := map[string]string{}
	for _, name := range pkg.Scope().Names() {
		object, isType := pkg.Scope().Lookup(name).(*types.TypeName)
		if !isType || !object.IsAlias() || !object.Exported() {
			continue
		}
		if target, isNamed := types.Unalias(object.Type()).(*types.Named); isNamed && target.Obj().Pkg() != pkg {
			aliases[typeText(target)] = pkg.Name() + "." + name
		}
	}
	qualified := regexp.MustCompile(`\w+\.\w+`)
	for i, line := range lines {
		lines[i] = qualified.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(aliases[name], name) })
	}
	return lines
}

// typeAPI describes a type with its exported fields and methods. An interface is one line, because a
// new method would break its implementations.
func typeAPI(name string, of types.Type) []string {
	lines := []string{name + " type " + typeText(of.Underlying())}
	if fields, isStruct := of.Underlying().(*types.Struct); isStruct {
		lines = []string{name + " type struct"}
		for i := range fields.NumFields() {
			if f := fields.Field(i); f.Exported() {
				lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s.%s field %s %s", name, f.Name(), typeText(f.Type()), fields.Tag(i))))
			}
		}
	}
	if types.Comparable(of) {
		lines = append(lines, name+" is comparable")
	}
	for receiver, set := range map[string]types.Type{"value": of, "pointer": types.NewPointer(of)} {
		for method := range types.NewMethodSet(set).Methods() {
			if method.Obj().Exported() {
				lines = append(lines, fmt.Sprintf("%s.%s method of %s %s", name, method.Obj().Name(), receiver, typeText(method.Type())))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// typeText formats a type. It omits the names of a function's parameters, which callers do not use.
func typeText(of types.Type) string {
	if f, isFunc := of.(*types.Signature); isFunc && f.TypeParams() == nil {
		unnamed := func(tuple *types.Tuple) *types.Tuple {
			var list []*types.Var
			for v := range tuple.Variables() {
				list = append(list, types.NewParam(token.NoPos, nil, "", v.Type()))
			}
			return types.NewTuple(list...)
		}
		of = types.NewSignatureType(nil, nil, nil, unnamed(f.Params()), unnamed(f.Results()), f.Variadic())
	}
	return types.TypeString(of, (*types.Package).Name)
}

// checkPackage type-checks a package. It reads the source files in this process, so that the test
// cache notices their changes.
func checkPackage(t *testing.T, dir string) *types.Package {
	t.Helper()
	set := token.NewFileSet()
	paths, _ := filepath.Glob(filepath.Join("..", dir, "*.go"))
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	listing, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", module+"/"+dir).Output()
	if err != nil {
		t.Fatalf("list the imports of %s: %v", dir, err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(listing)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	open := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	config := types.Config{Importer: importer.ForCompiler(set, "gc", open), IgnoreFuncBodies: true}
	pkg, err := config.Check(module+"/"+dir, set, files, nil)
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}
