package tests

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/jaco-sh/jaco"

// importTable is the page that lists which of our packages each package may import.
const importTable = "docs/develop/packages.md"

// unrestricted lists the packages that importTable lets every package import.
var unrestricted = []string{"cluster/display", "cluster/wait"}

// readImportTable returns the allowed imports of each package in importTable.
func readImportTable(t *testing.T) map[string][]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", importTable))
	if err != nil {
		t.Fatal(err)
	}
	row, code := regexp.MustCompile("(?m)^\\| `([^`]+)` \\|.*\\| ([^|]+) \\|$"), regexp.MustCompile("`([^`]+)`")
	allowed := map[string][]string{}
	for _, cells := range row.FindAllStringSubmatch(string(page), -1) {
		allowed[cells[1]] = nil
		for _, path := range code.FindAllStringSubmatch(cells[2], -1) {
			allowed[cells[1]] = append(allowed[cells[1]], path[1])
		}
	}
	return allowed
}

// heavy lists the packages that may import each large library. Other libraries are unrestricted.
var heavy = map[string][]string{
	"google.golang.org/grpc":                 {"proto/jaco/v1", "cluster/rpc"},
	"google.golang.org/protobuf":             {"proto/jaco/v1", "cluster", "cluster/rpc"},
	"github.com/go-git/":                     {"gitsync"},
	"github.com/fsnotify/fsnotify":           {"gitsync"},
	"github.com/compose-spec/compose-go":     {"desired", "cmd/jaco/stackimport"},
	"github.com/tidwall/btree":               {"cluster"},
	"github.com/hashicorp/raft":              {"cluster/consensus"},
	"github.com/ProtonMail/go-crypto":        {"signing/signature"},
	"github.com/google/go-containerregistry": {"gitsync/images"},
	"github.com/hiddeco/sshsig":              {"cluster/clustertest", "gitsync/images"},
	"golang.org/x/crypto/ssh":                {"signing/signature", "cluster/clustertest", "gitsync", "gitsync/images", "agent/archive", "cmd/jaco/secretfile"},
	"filippo.io/age":                         {"desired/recovery", "cluster/identity", "cmd/jaco/adopt", "cmd/jaco/cli", "cmd/jaco/secretfile"},
	"github.com/kopia/kopia":                 {"agent/archive"},
	"github.com/minio/minio-go":              {"agent/archive"},
	"github.com/moby/moby/":                  {"agent/docker", "agent/docker/guard", "agent/docker/request", "mesh/bridge", "cmd/jaco/stackimport"},
	"github.com/google/nftables":             {"mesh/firewall", "agent/docker"},
	"golang.zx2c4.com/wireguard":             {"mesh/wireguard"},
	"github.com/miekg/dns":                   {"mesh/dns", "ingress/dns01"},
	"github.com/libdns/":                     {"ingress/dns01"},
	"github.com/vishvananda/netlink":         {"agent/docker", "mesh/wireguard", "mesh/bridge", "mesh/firewall", "mesh/linkwatch", "mesh/vacant", "mesh", "cmd/jacod/edge", "cmd/jacod/host"},
	"github.com/caddyserver/certmagic":       {"ingress", "ingress/storage"},
	"github.com/caddyserver/caddy":           {"ingress"},
	"github.com/mholt/caddy-l4":              {"ingress"},
	"github.com/prometheus/":                 {"cmd/jacod/edge", "cmd/jacod/node/logs", "cmd/jacod/node/metrics"},
	"github.com/docker/docker":               {}, // replaced by github.com/moby/moby/client
	"github.com/spf13/cobra": {
		"cmd/jaco", "cmd/jaco/adopt", "cmd/jaco/approve", "cmd/jaco/audit", "cmd/jaco/bootstrap", "cmd/jaco/cli",
		"cmd/jaco/commands", "cmd/jaco/environment", "cmd/jaco/imagetags", "cmd/jaco/plan", "cmd/jaco/restore",
		"cmd/jaco/secret", "cmd/jaco/show", "cmd/jaco/signer", "cmd/jaco/worktree", "cmd/jacod",
	},
}

// pure lists the packages whose results must depend only on their arguments.
var pure = []string{
	"signing", "signing/gitobject", "signing/signature", "desired", "desired/proxyimport", "desired/secretguess", "desired/sops",
	"cluster", "cluster/claimcheck", "cluster/diagnosis", "cluster/edgestate", "cluster/liveness", "cluster/proof",
	"cluster/status", "cluster/traffic", "cluster/verified",
}

// impure lists, by import path, the identifiers that pure packages must not use. "*" forbids the
// whole package.
var impure = map[string][]string{
	"time":         {"Now", "Since", "Until", "Sleep", "After", "Tick", "NewTimer", "NewTicker"},
	"math/rand":    {"*"},
	"math/rand/v2": {"*"},
	"crypto/rand":  {"*"},
	"log":          {"*"},
	"log/slog":     {"*"},
	"net/http":     {"*"},
	"os/exec":      {"*"},
}

// maxFunctionLines is the length above which a function must be split.
const maxFunctionLines = 100

// source is one parsed file of the module.
type source struct {
	path      string // slash-separated, relative to the module root
	directory string
	file      *ast.File
	test      bool
	generated bool
}

// modulePositions holds the positions of moduleFiles.
var modulePositions = token.NewFileSet()

// moduleFiles parses the module once for all tests, which must not change the result.
var moduleFiles = sync.OnceValues(func() (files []source, err error) {
	root := ".."
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "bin") {
			return filepath.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(modulePositions, path, data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		relative = filepath.ToSlash(relative)
		files = append(files, source{
			path: relative, directory: filepath.ToSlash(filepath.Dir(relative)), file: file,
			test: strings.HasSuffix(name, "_test.go"), generated: ast.IsGenerated(file),
		})
		return nil
	})
	return files, err
})

func parseModule(t *testing.T) (*token.FileSet, []source) {
	t.Helper()
	files, err := moduleFiles()
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 50 {
		t.Fatalf("only %d Go files found: the rules are not looking at the module", len(files))
	}
	return modulePositions, files
}

// ours reports whether the import and context rules apply to the file. Test suites and examples are
// exempt.
func (s source) ours() bool {
	return !strings.HasPrefix(s.path, "tests/") && !strings.HasPrefix(s.path, "examples/")
}

func TestImports(t *testing.T) {
	_, files := parseModule(t)
	allowed := readImportTable(t)
	for directory := range allowed {
		if !slices.ContainsFunc(files, func(f source) bool { return f.directory == directory }) {
			t.Errorf("%s lists the package %s, which does not exist", importTable, directory)
		}
	}
	for _, f := range files {
		if f.test || !f.ours() {
			continue
		}
		rules, listed := allowed[f.directory]
		if !listed {
			t.Errorf("%s: package %s is missing from %s", f.path, f.directory, importTable)
			continue
		}
		for _, spec := range f.file.Imports {
			path, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if inner, found := strings.CutPrefix(path, module+"/"); found {
				if !slices.Contains(unrestricted, inner) && !permits(rules, inner) {
					t.Errorf("%s imports %s: %s may import %v; communicate through cluster.State or an interface that the consumer declares",
						f.path, inner, f.directory, rules)
				}
				continue
			}
			for prefix, packages := range heavy {
				if strings.HasPrefix(path, prefix) && !slices.Contains(packages, f.directory) {
					t.Errorf("%s imports %s: only %v may; wrap it there", f.path, path, packages)
				}
			}
		}
	}
}

func permits(rules []string, path string) bool {
	for _, rule := range rules {
		prefix, below := strings.CutSuffix(rule, "/...")
		if path == prefix || below && strings.HasPrefix(path, prefix+"/") {
			return true
		}
	}
	return false
}

func TestPackagesAreDocumented(t *testing.T) {
	_, files := parseModule(t)
	documented := map[string]bool{}
	for _, f := range files {
		if f.test {
			continue
		}
		documented[f.directory] = documented[f.directory] || f.file.Doc != nil || f.generated
	}
	for directory, found := range documented {
		if !found {
			t.Errorf("package %s has no doc comment: say what it is and its rules", directory)
		}
	}
}

func TestPurePackages(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		if f.test || !slices.Contains(pure, f.directory) {
			continue
		}
		for _, use := range uses(f.file, impure) {
			t.Errorf("%s: %s in a pure package: take it as an argument", fset.Position(use.pos), use.name)
		}
	}
}

func TestSchedulerComputesPurely(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		// Only the loop may read the clock.
		if f.test || f.directory != "scheduler" || strings.HasSuffix(f.path, "/loop.go") {
			continue
		}
		for _, use := range uses(f.file, impure) {
			t.Errorf("%s: %s in the planner: it takes everything as arguments, time included", fset.Position(use.pos), use.name)
		}
	}
}

func TestRootContexts(t *testing.T) {
	fset, files := parseModule(t)
	forbidden := map[string][]string{"context": {"Background", "TODO"}}
	for _, f := range files {
		if f.test || strings.HasPrefix(f.path, "cmd/") || !f.ours() {
			continue
		}
		for _, use := range uses(f.file, forbidden) {
			t.Errorf("%s: %s: only cmd makes a root context; take one as the first argument", fset.Position(use.pos), use.name)
		}
	}
}

func TestNoSleeps(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		for _, use := range uses(f.file, map[string][]string{"time": {"Sleep"}}) {
			t.Errorf("%s: %s: wait on a condition, or use testing/synctest", fset.Position(use.pos), use.name)
		}
	}
}

func TestNoInitFunctions(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		for _, decl := range f.file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" && !f.generated {
				t.Errorf("%s: func init: construct it where it is used", fset.Position(fn.Pos()))
			}
		}
	}
}

func TestFunctionLength(t *testing.T) {
	fset, files := parseModule(t)
	for _, f := range files {
		if f.generated {
			continue
		}
		for _, decl := range f.file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			if lines := fset.Position(fn.End()).Line - fset.Position(fn.Pos()).Line + 1; lines > maxFunctionLines {
				t.Errorf("%s: %s has %d lines, more than %d", fset.Position(fn.Pos()), fn.Name.Name, lines, maxFunctionLines)
			}
		}
	}
}

func TestNoCatchAllPackages(t *testing.T) {
	_, files := parseModule(t)
	for _, f := range files {
		for part := range strings.SplitSeq(f.directory, "/") {
			if slices.Contains([]string{"internal", "pkg", "util", "utils", "common", "types", "helpers"}, part) {
				t.Errorf("%s: a package is named after what it holds, not %s", f.path, part)
			}
		}
	}
}

// use is one mention of a forbidden identifier.
type use struct {
	pos  token.Pos
	name string
}

// uses returns the uses of forbidden identifiers in file. forbidden has the same form as impure.
func uses(file *ast.File, forbidden map[string][]string) []use {
	names := map[string]string{} // local name to import path
	var found []use
	for _, spec := range file.Imports {
		path, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			continue
		}
		identifiers, listed := forbidden[path]
		if !listed {
			continue
		}
		if slices.Contains(identifiers, "*") {
			found = append(found, use{spec.Pos(), path})
			continue
		}
		name := path[strings.LastIndex(path, "/")+1:]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[name] = path
	}
	ast.Inspect(file, func(node ast.Node) bool {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		base, ok := selector.X.(*ast.Ident)
		if !ok {
			return true
		}
		if path, imported := names[base.Name]; imported && slices.Contains(forbidden[path], selector.Sel.Name) {
			found = append(found, use{selector.Pos(), path + "." + selector.Sel.Name})
		}
		return true
	})
	return found
}

// TestRulesCatch checks that the identifier and import checks detect deliberate violations.
func TestRulesCatch(t *testing.T) {
	const text = `package p
import (
	clock "time"
	"math/rand"
)
func f() { clock.Sleep(1); _ = rand.Int(); _ = clock.Now() }
`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, u := range uses(file, impure) {
		names = append(names, u.name)
	}
	slices.Sort(names)
	if want := []string{"math/rand", "time.Now", "time.Sleep"}; !slices.Equal(names, want) {
		t.Errorf("found %v, want %v", names, want)
	}
	allowed := readImportTable(t)
	if permits(allowed["gitsync"], "cluster") || permits(allowed["scheduler"], "agent") {
		t.Error("the import table lets loops import each other")
	}
	if !permits(allowed["cluster/rpc"], "cluster/verifier") || !permits(allowed["cmd/jacod/node"], "agent/docker") {
		t.Error("the import table forbids what it should allow")
	}
}

// largeType is the count from which a type must be in largestTypes.
const largeType = 90

// largestTypes records the results of countOperations for the largest types, so that they do not grow. Lower a
// count when its type shrinks, and never raise it.
var largestTypes = map[string]int{
	"desired.builder":           151,
	"cluster.Snapshot":          137,
	"cluster/diagnosis.Input":   131,
	"scheduler.service":         106,
	"desired.value":             105,
	"signing.Trust":             94,
	"cluster/verifier.Verifier": 96,
	"scheduler/dryrun.planner":  92,
	"scheduler.pass":            73,
	"cmd/jacod/node.member":     59,
}

// ownerOf returns the type that a function operates on: that of its receiver, or else that of its first parameter.
// It skips a leading context.
func ownerOf(fn *ast.FuncDecl) string {
	fields := fn.Type.Params.List
	if fn.Recv != nil {
		fields = fn.Recv.List
	}
	for _, field := range fields {
		if name := strings.TrimPrefix(types.ExprString(field.Type), "*"); name != "context.Context" {
			return name
		}
	}
	return ""
}

// countOperations counts, by type, the methods and the functions of the same package whose first parameter is the type.
func countOperations(files []source) map[string]int {
	counts := map[string]int{}
	for _, f := range files {
		if !f.ours() || f.test || f.generated {
			continue
		}
		for _, decl := range f.file.Decls {
			fn, isFunction := decl.(*ast.FuncDecl)
			if !isFunction {
				continue
			}
			if owner := ownerOf(fn); token.IsIdentifier(owner) && types.Universe.Lookup(owner) == nil {
				counts[f.directory+"."+owner]++
			}
		}
	}
	return counts
}

func TestFunctionsCountAsMethods(t *testing.T) {
	const text = `package p
func (b *builder) method(s *service) {}
func function(b *builder, s *service) {}
func withContext(ctx context.Context, b builder) {}
func others(name string, b *builder) {}
func foreign(s *cluster.Snapshot) {}
`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	got := countOperations([]source{{path: "p/p.go", directory: "p", file: file}})
	if want := map[string]int{"p.builder": 3}; !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}

func TestLargestTypes(t *testing.T) {
	_, files := parseModule(t)
	counts := countOperations(files)
	for name, recorded := range largestTypes {
		switch count := counts[name]; {
		case count > recorded:
			t.Errorf("%s has grown from %d to %d methods and functions: split the type, and do not raise its count",
				name, recorded, count)
		case count < recorded:
			t.Errorf("%s has shrunk from %d to %d methods and functions: lower its count in largestTypes",
				name, recorded, count)
		}
	}
	for name, count := range counts {
		if largestTypes[name] == 0 && count >= largeType {
			t.Errorf("%s has %d methods and functions, and is now among the largest types: split the type", name, count)
		}
	}
}
