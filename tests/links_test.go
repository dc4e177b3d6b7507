package tests

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// docsIndex is the page that must link to every other page below docs/.
const docsIndex = "docs/README.md"

var (
	fencedCode   = regexp.MustCompile("(?ms)^\\s*```.*?^\\s*```")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)

	// docPath matches a mention of a file below docs/. Its groups are a quoted phrase of the page, as in
	// `see "Stopping" in PATH`, the start of a URL, the path and the anchor.
	docPath = regexp.MustCompile(`(?:"([^"\\\n]+)\\?" in )?(https?://\S*/)?\b(docs/[\w/.-]+\.(?:md|png|json))(?:#([\w-]+))?`)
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

// readTextFiles returns the text files that git tracks or would add, by path.
func readTextFiles(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	list, err := exec.CommandContext(t.Context(), "git", "-C", "..", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		t.Fatalf("list the repository's files with git: %v", err)
	}
	files := map[string]string{}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(list), "\x00"), "\x00") {
		switch data, err := fs.ReadFile(root, name); {
		case errors.Is(err, fs.ErrNotExist): // deleted, but not staged yet
		case err != nil:
			t.Fatal(err)
		case bytes.IndexByte(data, 0) < 0:
			files[name] = string(data)
		}
	}
	return files
}

// linkChecker checks references to the files of the repository.
type linkChecker struct {
	t     *testing.T
	root  fs.FS
	files map[string]string
}

// checkTarget fails the test unless the file target exists and has the anchor, if there is one.
func (c linkChecker) checkTarget(source, target, anchor string) {
	if _, err := fs.Stat(c.root, target); err != nil {
		c.t.Errorf("%s refers to %s, which does not exist", source, target)
	} else if anchor != "" && !anchorsOf(fencedCode.ReplaceAllString(c.files[target], ""))[anchor] {
		c.t.Errorf("%s refers to %s#%s, but that page has no such heading", source, target, anchor)
	}
}

// checkLinks checks the relative links of a Markdown file, and returns the files that they lead to.
func (c linkChecker) checkLinks(name string) map[string]bool {
	targets := map[string]bool{}
	for _, link := range markdownLink.FindAllStringSubmatch(fencedCode.ReplaceAllString(c.files[name], ""), -1) {
		if strings.Contains(link[1], ":") {
			continue // an absolute URL
		}
		file, anchor, _ := strings.Cut(link[1], "#")
		target := name
		if file != "" {
			target = path.Join(path.Dir(name), file)
		}
		c.checkTarget(name, target, anchor)
		targets[target] = true
	}
	return targets
}

// checkMentions checks the paths below docs/ in any text file, and returns their number.
func (c linkChecker) checkMentions(name string) (count int) {
	for _, match := range docPath.FindAllStringSubmatch(c.files[name], -1) {
		phrase, url, target, anchor := match[1], match[2], match[3], match[4]
		if url != "" && !strings.Contains(url, "/jaco-sh/jaco/") {
			continue // the docs of another project
		}
		if path.Base(target) == "guide.md" && strings.HasSuffix(name, "_test.go") {
			continue // a file in a test's own repository
		}
		c.checkTarget(name, target, anchor)
		if !strings.Contains(c.files[target], phrase) {
			c.t.Errorf("%s refers to %q in %s, but that page has no such text", name, phrase, target)
		}
		count++
	}
	return count
}

// TestLinks checks that each relative link in a Markdown file, and each path below docs/ in any file,
// names an existing file and heading. It also checks that the index lists every page.
func TestLinks(t *testing.T) {
	root := os.DirFS("..")
	c := linkChecker{t: t, root: root, files: readTextFiles(t, root)}
	var indexed map[string]bool
	mentionsInCode := 0
	for name := range c.files {
		if count := c.checkMentions(name); strings.HasSuffix(name, ".go") {
			mentionsInCode += count
		}
		if name == docsIndex {
			indexed = c.checkLinks(name)
		} else if strings.HasSuffix(name, ".md") {
			c.checkLinks(name)
		}
	}
	for name := range c.files {
		if strings.HasPrefix(name, "docs/") && strings.HasSuffix(name, ".md") && name != docsIndex && !indexed[name] {
			t.Errorf("%s does not list %s", docsIndex, name)
		}
	}
	if len(indexed) == 0 || mentionsInCode == 0 {
		t.Errorf("found %d links in the index and %d paths in Go files; the test does not see the docs", len(indexed), mentionsInCode)
	}
}
