package tests

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const failuresPage = "docs/reference/failures.md"

var (
	// blockStart separates the headings, paragraphs and bullets of a page.
	blockStart   = regexp.MustCompile(`\n\n+(?:- )?|\n- `)
	testsComment = regexp.MustCompile(`<!-- tests:((?:\s+[\w.-]+)+)\s+-->$`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
)

// TestFailuresPage checks that each paragraph and bullet of failuresPage ends with a comment that names
// existing tests. A name that several packages use needs the name of its directory, as in "sim.TestFailover".
func TestFailuresPage(t *testing.T) {
	root := os.DirFS("..")
	page, err := fs.ReadFile(root, failuresPage)
	if err != nil {
		t.Fatal(err)
	}
	files := findTests(t, root)
	for _, block := range blockStart.Split(strings.TrimSpace(string(page)), -1) {
		if strings.HasPrefix(block, "#") || strings.HasPrefix(block, "<!--") {
			continue
		}
		comment := testsComment.FindStringSubmatch(block)
		if comment == nil {
			t.Errorf("%s: this text does not end with a comment such as <!-- tests: TestFoo TestBar -->:\n%s", failuresPage, block)
			continue
		}
		for name := range strings.FieldsSeq(comment[1]) {
			switch found := files[name]; {
			case len(found) == 0:
				t.Errorf("%s names the test %s, which does not exist", failuresPage, name)
			case slices.ContainsFunc(found, func(file string) bool { return path.Dir(file) != path.Dir(found[0]) }):
				t.Errorf("%s names the test %s, which is in %v: write DIRECTORY.%[2]s", failuresPage, name, found)
			}
		}
	}
}

// TestFailuresFigures compares each figure in failuresPage with the constant that the comment after it names.
func TestFailuresFigures(t *testing.T) {
	page, err := os.ReadFile(path.Join("..", failuresPage))
	if err != nil {
		t.Fatal(err)
	}
	figures := regexp.MustCompile(`([0-9,]+) (\w+) <!-- ([\w/]+)\.(\w+) -->`).FindAllStringSubmatch(string(page), -1)
	if want := len(regexp.MustCompile(`<!-- \S+ -->`).FindAll(page, -1)); len(figures) != want {
		t.Errorf("%s names %d constants, but only %d have the form \"10 s <!-- package.Name -->\"", failuresPage, want, len(figures))
	}
	packages := constantImporter{}
	for _, figure := range figures {
		packages.checkFigure(t, failuresPage, figure)
	}
}

// findTests returns the files that declare each test, both by "TestFoo" and by "directory.TestFoo".
func findTests(t *testing.T, root fs.FS) map[string][]string {
	t.Helper()
	files := map[string][]string{}
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "testdata" || file == "tmp"):
			return fs.SkipDir
		case !strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, file)
		for _, match := range testFunction.FindAllStringSubmatch(string(source), -1) {
			for _, name := range []string{match[1], path.Base(path.Dir(file)) + "." + match[1]} {
				files[name] = append(files[name], file)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
