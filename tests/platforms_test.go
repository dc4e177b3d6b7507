package tests

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// listedPackage is a package in the output of "go list -json".
type listedPackage struct {
	ImportPath, Dir string
	Standard        bool
	GoFiles         []string
	ImportMap       map[string]string
}

// checkedImports resolves the imports of one package to the packages that have been checked.
type checkedImports struct {
	checked  map[string]*types.Package
	vendored map[string]string
}

func (c checkedImports) Import(path string) (*types.Package, error) {
	if found := c.checked[cmp.Or(c.vendored[path], path)]; found != nil {
		return found, nil
	}
	return nil, fmt.Errorf("go list has not named %s", path)
}

// TestCLIIsPortable checks the types of the CLI and its libraries for the other systems of a release. That finds the
// same errors as "make packages", in a tenth of the time.
func TestCLIIsPortable(t *testing.T) {
	for system, architecture := range map[string]string{"darwin": "arm64", "windows": "amd64"} {
		t.Run(system, func(t *testing.T) {
			list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json", "../cmd/jaco")
			list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+architecture, "CGO_ENABLED=0")
			list.Stderr = t.Output()
			out, err := list.Output()
			if err != nil {
				t.Fatal(err)
			}
			positions := token.NewFileSet()
			checked := map[string]*types.Package{"unsafe": types.Unsafe}
			for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); {
				var p listedPackage
				if err := listed.Decode(&p); err != nil {
					t.Fatal(err)
				}
				if checked[p.ImportPath] != nil {
					continue
				}
				config := types.Config{
					Importer:         checkedImports{checked, p.ImportMap},
					Sizes:            types.SizesFor("gc", architecture),
					IgnoreFuncBodies: p.Standard,
				}
				checked[p.ImportPath], err = config.Check(p.ImportPath, positions, p.parse(t, positions), nil)
				if err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func (p *listedPackage) parse(t *testing.T, positions *token.FileSet) (files []*ast.File) {
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}
