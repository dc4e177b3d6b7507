package signing

import (
	"strings"
	"testing"
)

// TestLegacyBlockedReasons pins the stored spelling of every problem, as released versions wrote
// it, and checks that it converts back to the same problem.
func TestLegacyBlockedReasons(t *testing.T) {
	for _, c := range []struct {
		unit            string
		cause           blockCause
		stored, message string
	}{
		{"cluster", wrongType(blockWrongType, ModeTree), "cluster.yaml is a folder, it must be a file: put the file back", "must be a regular file"},
		{"cluster", wrongType(blockWrongType, ModeSubmodule), "cluster.yaml is a submodule, it must be a file: put the file back", "is a submodule, but"},
		{"shop", wrongType(blockWrongType, ModeExecutable),
			"deployments/shop is a file, a deployment is a folder with files: put the folder there", "a deployment must be a folder"},
		{"shop", wrongType(blockWrongType, ModeSubmodule), "deployments/shop is a submodule, as `git add` makes of a clone: " +
			"run `git rm --cached deployments/shop`, remove its .git, and add its files", "delete deployments/shop/.git"},
		{"shop", wrongType(blockNoDeploymentsFolder, ModeSymlink),
			"deployments is a symbolic link, it must be a folder: put the folder back", "but must be a folder"},
		{"Shop", blockCause{kind: blockInvalidName},
			"deployments/Shop: the folder's name is the deployment's: a-z, 0-9 and hyphens, at most 63, no hyphen first", "invalid deployment name"},
		{"deployments/all", blockCause{kind: blockTagName}, "deployments/all: this name is taken by the approve/all/… tags", "reserved for approve/all/"},
		{"sync", blockCause{kind: blockCommandName}, "deployments/sync: this name is taken by a command of jaco", "reserved for a jaco command"},
		{"shop", blockCause{kind: blockRenamed, by: "Shop"}, "deployments/shop is gone, and deployments/Shop, which cannot be deployed, " +
			"came in its place: shop runs on until that is renamed or removed", "shop keeps running until you fix or remove deployments/Shop"},
		{"shop", blockCause{kind: blockTooManyFiles}, "deployments/shop: more than 20000 of its files differ", "more than 20000 changed files"},
		{"shop", blockCause{kind: blockTooManyEntries}, "deployments/shop: it holds more than 200000 entries", "has more than 200000 entries"},
		{"shop", blockCause{kind: blockLongPath}, "deployments/shop: it holds a path of more than 4096 bytes", "longer than 4096 bytes"},
		{"cluster", blockCause{kind: blockInvalidYAML, detail: "cluster.yaml:1: bad"}, "cluster.yaml:1: bad", "cluster.yaml:1: bad"},
	} {
		if got := c.cause.legacyReason(c.unit); got != c.stored {
			t.Errorf("%+v is stored as %q, want %q", c.cause, got, c.stored)
		}
		blocked := &Blocked{Reason: c.stored, By: c.cause.by}
		if got := blocked.cause(c.unit); got != c.cause {
			t.Errorf("%q is read as %+v, want %+v", c.stored, got, c.cause)
		}
		if got := blocked.Message(c.unit); !strings.Contains(got, c.message) {
			t.Errorf("%q is shown as %q, want it to contain %q", c.stored, got, c.message)
		}
	}
}

// TestLegacyTreeErrors pins the stored spelling of every error of DecodeTree.
func TestLegacyTreeErrors(t *testing.T) {
	file := rawEntry("100644", "a")
	for stored, tree := range map[string]string{
		"tree of 8388609 bytes: more than 8388608":  strings.Repeat("x", 8<<20+1),
		"tree entry without a mode":                 "x",
		`tree entry mode "100600" is not canonical`: rawEntry("100600", "a"),
		"tree ends in the middle of an entry":       file[:len(file)-1],
		`tree entry "a" is out of order`:            rawEntry("100644", "b") + file,
		`tree entry "a" stands twice`:               file + file,
		`tree entry "a": the zero id`:               "100644 a\x00" + string(make([]byte, len(Hash{}))),
		`tree entry "": empty name`:                 rawEntry("100644", ""),
		`tree entry "..": not a name`:               rawEntry("100644", ".."),
		`tree entry "a/b": a slash in a name`:       rawEntry("100644", "a/b"),

		`tree entry ".git": git's own directory, or what a file system takes for it`: rawEntry("100644", ".git"),
	} {
		r, from := started(t)
		id := r.put(TreeObject, []byte(tree))
		v := r.verify(from, folder(func(*testRepo) Hash { return id })(r, from.Commit))
		blocked := v.Position.Units["shop"].Blocked
		want := "deployments/shop: deployments/shop: tree " + id.String() + ": malformed object: " + stored
		if blocked == nil || blocked.Reason != want {
			t.Fatalf("blocked by %+v, want the reason %q", blocked, want)
		}
		if _, err := DecodeTree([]byte(tree)); !strings.HasSuffix(blocked.Message("shop"), err.Error()) {
			t.Errorf("the message is %q, want it to end with %q", blocked.Message("shop"), err)
		}
	}
}

// TestBlockedSinceIgnoresWording continues from a position in which another version worded a parse
// error differently. The problem must keep its date while the content is unchanged.
func TestBlockedSinceIgnoresWording(t *testing.T) {
	r, from := started(t)
	withEntry := func(name string) func(*testRepo, Hash) Hash {
		return folder(func(r *testRepo) Hash { return r.put(TreeObject, []byte(rawEntry("100644", name))) })
	}
	bad := withEntry("..")(r, from.Commit)
	at := r.verify(from, bad).Position
	at.Units["shop"].Blocked.Reason = "deployments/shop: another wording"
	for name, same := range map[string]bool{"..": true, ".git": false} {
		next := withEntry(name)(r, bad)
		want := next
		if same {
			want = bad
		}
		if got := r.verify(at, next).Position.Units["shop"].Blocked; got == nil || got.Since != want {
			t.Errorf("with the entry %q: blocked by %+v, want it since %s", name, got, want)
		}
	}
}
