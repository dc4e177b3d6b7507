package tests

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	fencedCode   = regexp.MustCompile("(?ms)^\\s*```.*?^\\s*```")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchorsOf returns the anchors that GitHub generates for the headings of a page.
func anchorsOf(page string) map[string]bool {
	anchors, seen := map[string]bool{}, map[string]int{}
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")
		if n := seen[anchor]; n > 0 {
			anchors[anchor+"-"+strconv.Itoa(n)] = true
		}
		anchors[anchor] = true
		seen[anchor]++
	}
	return anchors
}

// readPages returns the Markdown files of the repository by path, without their code blocks.
func readPages(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	pages := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "testdata"):
			return fs.SkipDir
		case strings.HasSuffix(name, ".md"):
			data, err := fs.ReadFile(root, name)
			pages[name] = fencedCode.ReplaceAllString(string(data), "")
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// TestLinks checks that each relative link in the docs names an existing file and heading, and that
// each page below docs/ is linked from another page.
func TestLinks(t *testing.T) {
	root := os.DirFS("..")
	pages, linked := readPages(t, root), map[string]bool{}
	for name, page := range pages {
		for _, link := range markdownLink.FindAllStringSubmatch(page, -1) {
			if strings.Contains(link[1], ":") {
				continue // an absolute URL
			}
			file, anchor, _ := strings.Cut(link[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
				linked[target] = true
			}
			if _, err := fs.Stat(root, target); err != nil {
				t.Errorf("%s links to %s: %v", name, link[1], err)
			} else if anchor != "" && !anchorsOf(pages[target])[anchor] {
				t.Errorf("%s links to %s, but %s has no such heading", name, link[1], target)
			}
		}
	}
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !linked[name] {
			t.Errorf("no page links to %s", name)
		}
	}
	if !linked["docs/develop/architecture.md"] {
		t.Error("found no link to docs/develop/architecture.md; the test does not see the docs")
	}
}
