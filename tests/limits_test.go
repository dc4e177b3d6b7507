package tests

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// limitsPage is the page that lists the limits.
const limitsPage = "docs/reference/limits.md"

// limitUnits holds the factor of each unit in the docs.
var limitUnits = map[string]int64{
	"": 1, "levels": 1, "bytes": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "PiB": 1 << 50,
	"s": int64(time.Second), "minutes": int64(time.Minute), "hour": int64(time.Hour), "days": int64(24 * time.Hour),
}

// TestLimitsPage compares each value in limitsPage with the constant that the comment after it names.
// It also checks that the page has every exported limit of package desired.
func TestLimitsPage(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", limitsPage))
	if err != nil {
		t.Fatal(err)
	}
	cells := regexp.MustCompile(`\| ([0-9,]+) ?(\w*) <!-- ([\w/]+)\.(\w+) --> \|`).FindAllStringSubmatch(string(page), -1)
	if want := strings.Count(string(page), "--> |"); len(cells) != want {
		t.Errorf("%s has %d values with a comment, but only %d have the form \"1,000 KiB <!-- package.Name -->\"", limitsPage, want, len(cells))
	}
	packages, listed := constantImporter{}, map[string]bool{}
	for _, cell := range cells {
		listed[cell[3]+"."+cell[4]] = true
		packages.checkFigure(t, limitsPage, cell)
	}
	scope := packages.scope(t, "desired")
	for _, name := range scope.Names() {
		if _, isConstant := scope.Lookup(name).(*types.Const); isConstant && strings.HasPrefix(name, "Max") && !listed["desired."+name] {
			t.Errorf("%s does not list desired.%s", limitsPage, name)
		}
	}
}

// constantImporter type-checks our packages just far enough to evaluate their constants, including
// unexported constants. It caches the packages by import path. Of all other packages, it
// provides only the units of package time.
type constantImporter map[string]*types.Package

func (c constantImporter) scope(t *testing.T, path string) *types.Scope {
	t.Helper()
	pkg, err := c.Import(module + "/" + path)
	if err != nil {
		t.Fatal(err)
	}
	return pkg.Scope()
}

// checkFigure compares a figure with its constant. The groups of the match are the number, the unit, the
// package's directory and the constant's name.
func (c constantImporter) checkFigure(t *testing.T, page string, match []string) {
	t.Helper()
	number, unit, path, name := match[1], match[2], match[3], match[4]
	documented, err := strconv.ParseInt(strings.ReplaceAll(number, ",", ""), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	declared, found := c.scope(t, path).Lookup(name).(*types.Const)
	if !found {
		t.Errorf("%s names %s.%s, which is not a constant", page, path, name)
	} else if value, _ := constant.Int64Val(constant.ToInt(declared.Val())); value != documented*limitUnits[unit] || value == 0 {
		t.Errorf("%s.%s is %s, but %s says %s %s", path, name, declared.Val(), page, number, unit)
	}
}

// Import implements types.Importer.
func (c constantImporter) Import(path string) (pkg *types.Package, err error) {
	if c[path] != nil {
		return c[path], nil
	}
	if dir, ours := strings.CutPrefix(path, module+"/"); ours {
		pkg, err = c.check(path, filepath.Join("..", dir))
	} else if path == "time" {
		pkg = timeUnits()
	} else {
		err = fmt.Errorf("%s is not loaded", path)
	}
	c[path] = pkg
	return pkg, err
}

// timeUnits returns a package time that has only Second, Minute and Hour.
func timeUnits() *types.Package {
	pkg := types.NewPackage("time", "time")
	for name, unit := range map[string]time.Duration{"Second": time.Second, "Minute": time.Minute, "Hour": time.Hour} {
		pkg.Scope().Insert(types.NewConst(token.NoPos, pkg, name, types.Typ[types.Int64], constant.MakeInt64(int64(unit))))
	}
	pkg.MarkComplete()
	return pkg
}

func (c constantImporter) check(path, dir string) (*types.Package, error) {
	source, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range source.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := config.Check(path, positions, files, nil) // the missing imports cause errors
	return pkg, nil
}
