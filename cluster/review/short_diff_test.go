package review

import (
	"slices"
	"strings"
	"testing"
)

const shortDiffCompose = `services:
  web:
    image: web:1
    environment:
      A: a0
    # The ports
    ports:
    - "80:80"
  db:
    image: db:1
    command: |
      set -e
      serve
`

var shortDiffCases = map[string]struct{ file, before, old, new, want string }{
	"nested key": {
		"compose.yaml", shortDiffCompose, "a0", "a1", "@@ services: web: environment:\n-      A: a0\n+      A: a1\n",
	},
	"item in the column of its key": {
		"compose.yaml", shortDiffCompose, "80:80", "81:80",
		"@@ services: web: ports:\n-    - \"80:80\"\n+    - \"81:80\"\n",
	},
	"two services": {
		"compose.yaml", shortDiffCompose, ":1", ":2",
		"@@ services: web:\n-    image: web:1\n+    image: web:2\n" +
			"@@ services: db:\n-    image: db:1\n+    image: db:2\n",
	},
	"script": {
		"compose.yaml", shortDiffCompose, " serve", " stop",
		"@@ -10,4 +10,4 @@\n     image: db:1\n     command: |\n       set -e\n-      serve\n+      stop\n",
	},
	"variables":     {"images.env", "A=1\nB=1\nC=1\n", "B=1", "B=2", "-B=1\n+B=2\n"},
	"other file":    {"nginx.conf", "a\nb\n", "b", "c", "@@ -1,2 +1,2 @@\n a\n-b\n+c\n"},
	"new file":      {"compose.yaml", "", "", "a: 1\n", "+a: 1\n"},
	"removed file":  {"compose.yaml", "a: 1\n", "a: 1\n", "", "-a: 1\n"},
	"no line break": {"images.env", "A=1", "1", "2", "-A=1\n+A=2\n"},
	"escape in a key": {
		"compose.yaml", "a\x1b[8m:\n  b: 1\n", "1\n", "2\n", "@@ " + Printable("a\x1b[8m:") + "\n-  b: 1\n+  b: 2\n",
	},
}

func TestShortDiff(t *testing.T) {
	for name, c := range shortDiffCases {
		before := []byte(c.before)
		after := []byte(strings.ReplaceAll(c.before, c.old, c.new))
		if got := shorten(c.file, hunks(before, after), before, after); got != c.want {
			t.Errorf("%s: got:\n%swant:\n%s", name, got, c.want)
		}
	}
}

// An added line can be less indented than the line above it.
func TestShortDiffNamesTheKeysOfAnAddedLine(t *testing.T) {
	before := []byte("services:\n  web:\n    environment:\n      A: a\n  db:\n    image: db:1\n")
	after := []byte("services:\n  web:\n    environment:\n      A: a\n    privileged: true\n  db:\n    image: db:1\n")
	const want = "@@ services: web:\n+    privileged: true\n"
	if got := shorten("compose.yaml", hunks(before, after), before, after); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

// FuzzShortDiff checks that a short diff has each changed line of the full diff, and only printable text.
func FuzzShortDiff(f *testing.F) {
	for _, c := range shortDiffCases {
		f.Add([]byte(c.before), []byte(strings.ReplaceAll(c.before, c.old, c.new)))
	}
	f.Add([]byte("\n"), []byte("a\r\n  b\r\n"))
	f.Add([]byte("@@ -9,1 +9,1 @@\n - a\n"), []byte("@@ -9,1 +9,1 @@\n - b\n\\ x"))
	changedLines := func(diff string) []string {
		isUnchanged := func(line string) bool { return line[0] != '+' && line[0] != '-' }
		return slices.DeleteFunc(slices.Collect(strings.Lines(diff)), isUnchanged)
	}
	f.Fuzz(func(t *testing.T, before, after []byte) {
		full := hunks(before, after)
		short := shorten("compose.yaml", full, before, after)
		if !slices.Equal(changedLines(short), changedLines(full)) {
			t.Errorf("the short diff:\n%s\nthe full diff:\n%s", short, full)
		}
		if strings.ContainsAny(short, "\x1b\r\b") {
			t.Errorf("the short diff has a control character: %q", short)
		}
	})
}
