package signing

import (
	"go/ast"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPackageDocIsCurrent checks that doc.go has each rule of the manual, and that its files, functions and tests exist.
func TestPackageDocIsCurrent(t *testing.T) {
	_, files := parsePackage(t)
	doc, declared := files["doc.go"].Doc.Text(), map[string]bool{}
	for _, file := range files {
		for _, decl := range file.Decls {
			switch fn, isFunc := decl.(*ast.FuncDecl); {
			case isFunc && fn.Recv != nil:
				declared[strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*")+"."+fn.Name.Name] = true
			case isFunc:
				declared[fn.Name.Name] = true
			}
		}
	}
	for _, pattern := range regexp.MustCompile(`[\w*]+\.go\b`).FindAllString(doc, -1) {
		if found, _ := filepath.Glob(pattern); len(found) == 0 {
			t.Errorf("doc.go names the file %s, which does not exist", pattern)
		}
	}
	lists := regexp.MustCompile(`- (?:Code|Tests)[^:]*: ((?:[\w.]+,\s+)*[\w.]+)\n`).FindAllStringSubmatch(doc, -1)
	for _, list := range lists {
		for name := range strings.SplitSeq(list[1], ",") {
			if name = strings.TrimSpace(name); !declared[name] {
				t.Errorf("doc.go names the function %s, which does not exist", name)
			}
		}
	}
	if items := strings.Count(doc, "- Code") + strings.Count(doc, "- Tests"); len(lists) != items {
		t.Errorf("only %d of the %d items for code and tests are lists of names", len(lists), items)
	}
	manual, err := os.ReadFile("../docs/reference/approval-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	want := len(regexp.MustCompile(`(?m)^\d+\. \*\*`).FindAll(manual, -1))
	if got := len(regexp.MustCompile(`(?m)^Rule \d+: .*\n +- Code`).FindAllString(doc, -1)); got != want || want == 0 {
		t.Errorf("doc.go lists %d rules, and the manual %d", got, want)
	}
}
