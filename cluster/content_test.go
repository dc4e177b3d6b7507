package cluster_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// content describes a fleet repository: its files, and the revision of each unit.
type content struct {
	files map[string]string
	units map[string]signing.Hash
}

func plainContent() content {
	return content{
		files: map[string]string{
			"trust.yaml": "version: 1", "keys/alice.pub": "A", "keys/old/bob.pub": "B", "cluster.yaml": "sync: {}",
			"deployments/shop/compose.yaml": "services: {}", "deployments/shop/conf/nginx.conf": "x", "deployments/blog/compose.yaml": "y",
		},
		units: map[string]signing.Hash{"shop": {1}, "blog": {1}, signing.ClusterUnit: {1}},
	}
}

func (c content) clone() content {
	return content{files: maps.Clone(c.files), units: maps.Clone(c.units)}
}

// contentSource is an in-memory signing.Source.
type contentSource map[signing.Hash]signing.Object

// Object implements signing.Source.
func (s contentSource) Object(id signing.Hash) (signing.Object, error) {
	o, found := s[id]
	if !found {
		return o, signing.ErrNotFound
	}
	return o, nil
}

// position creates the content's git objects and a position that pins them. The commit contains
// only the trust files, so that the digest can cover the units only through their own trees, and
// not through the commit id.
func (c content) position(t *testing.T) (contentSource, signing.Position) {
	t.Helper()
	h := clustertest.NewHistory(t)
	p := signing.Position{Commit: h.Commit(signing.Hash{}, c.trustFiles(), "all", nil), Units: map[string]signing.Unit{}}
	for name, revision := range c.units {
		unit := signing.Unit{Revision: revision}
		if name == signing.ClusterUnit {
			unit.Tree = h.Add(signing.BlobObject, []byte(c.files["cluster.yaml"]))
		} else if below := c.below("deployments/" + name + "/"); len(below) > 0 {
			unit.Tree = h.Tree(below)
		}
		p.Units[name] = unit
	}
	source := contentSource{}
	for _, o := range h.Taken() {
		source[o.ID] = o.Object
	}
	return source, p
}

func (c content) below(prefix string) map[string]string {
	files := map[string]string{}
	for path, data := range c.files {
		if rest, found := strings.CutPrefix(path, prefix); found {
			files[rest] = data
		}
	}
	return files
}

func (c content) trustFiles() map[string]string {
	files := map[string]string{}
	for path, data := range c.files {
		if path == "trust.yaml" || strings.HasPrefix(path, "keys/") {
			files[path] = data
		}
	}
	return files
}

func (c content) digest(t *testing.T) [32]byte {
	t.Helper()
	source, p := c.position(t)
	digest, err := cluster.ContentDigest(source, p)
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

func TestContentDigestCoversEverything(t *testing.T) {
	base := plainContent().digest(t)
	seen := map[[32]byte]string{base: "nothing"}
	for _, test := range []struct {
		name   string
		change func(*content)
	}{
		{"a byte of a file", func(c *content) { c.files["deployments/shop/compose.yaml"] = "services: {} " }},
		{"a byte of a nested file", func(c *content) { c.files["deployments/shop/conf/nginx.conf"] = "y" }},
		{"a byte moved from one file to the next", func(c *content) {
			c.files["deployments/shop/compose.yaml"], c.files["deployments/shop/conf/nginx.conf"] = "services: {", "}x"
		}},
		{"a file's name", func(c *content) {
			c.files["deployments/shop/compose.yml"] = c.files["deployments/shop/compose.yaml"]
			delete(c.files, "deployments/shop/compose.yaml")
		}},
		{"a folder's name", func(c *content) {
			c.files["deployments/shop/config/nginx.conf"] = c.files["deployments/shop/conf/nginx.conf"]
			delete(c.files, "deployments/shop/conf/nginx.conf")
		}},
		{"an added file", func(c *content) { c.files["deployments/shop/zero"] = "" }},
		{"a removed file", func(c *content) { delete(c.files, "deployments/shop/conf/nginx.conf") }},
		{"a file of another unit", func(c *content) { c.files["deployments/blog/compose.yaml"] = "z" }},
		{"cluster.yaml", func(c *content) { c.files["cluster.yaml"] = "sync: { }" }},
		{"trust.yaml", func(c *content) { c.files["trust.yaml"] = "version: 2" }},
		{"a key", func(c *content) { c.files["keys/alice.pub"] = "C" }},
		{"a nested key", func(c *content) { c.files["keys/old/bob.pub"] = "C" }},
		{"an added key", func(c *content) { c.files["keys/carol.pub"] = "C" }},
		{"a unit's revision", func(c *content) { c.units["shop"] = signing.Hash{2} }},
		{"the other unit's revision", func(c *content) { c.units["blog"] = signing.Hash{2} }},
		{"a removed unit", func(c *content) { delete(c.units, "blog") }},
		{"an empty unit", func(c *content) { c.units["none"] = signing.Hash{1} }},
		{"an emptied unit", func(c *content) { delete(c.files, "deployments/blog/compose.yaml") }},
		{"two units swapped", func(c *content) {
			blog := c.files["deployments/blog/compose.yaml"]
			delete(c.files, "deployments/blog/compose.yaml")
			for path, data := range c.below("deployments/shop/") {
				delete(c.files, "deployments/shop/"+path)
				c.files["deployments/blog/"+path] = data
			}
			c.files["deployments/shop/compose.yaml"] = blog
		}},
	} {
		c := plainContent().clone()
		test.change(&c)
		digest := c.digest(t)
		if other, taken := seen[digest]; taken {
			t.Errorf("changing %s gives the digest of %s", test.name, other)
		}
		seen[digest] = test.name
	}
}

// TestContentDigestCoversModes checks that changing only a file's mode changes the digest.
func TestContentDigestCoversModes(t *testing.T) {
	blob := func(mode string) [32]byte {
		h := clustertest.NewHistory(t)
		id := h.Add(signing.BlobObject, []byte("#!/bin/sh\n"))
		tree := h.Add(signing.TreeObject, []byte(mode+" run.sh\x00"+string(id[:])))
		commit := h.Commit(signing.Hash{}, map[string]string{"trust.yaml": "x"}, "all", nil)
		source := contentSource{}
		for _, o := range h.Taken() {
			source[o.ID] = o.Object
		}
		digest, err := cluster.ContentDigest(source, signing.Position{Commit: commit, Units: map[string]signing.Unit{"shop": {Revision: commit, Tree: tree}}})
		if err != nil {
			t.Fatal(err)
		}
		return digest
	}
	if blob("100644") == blob("100755") {
		t.Error("the digest does not cover a file's mode")
	}
}

// TestContentDigestIsInjective checks on random pairs that digests are equal exactly if the
// contents are.
func TestContentDigestIsInjective(t *testing.T) {
	draw := func(rt *rapid.T, label string) content {
		c := content{files: map[string]string{"trust.yaml": "t"}, units: map[string]signing.Hash{}}
		for i := range rapid.IntRange(0, 4).Draw(rt, label+" files") {
			path := rapid.SampledFrom([]string{"deployments/a/f", "deployments/a/g/f", "deployments/aa/f", "deployments/b/f", "keys/f"}).Draw(rt, fmt.Sprint(label, i))
			c.files[path] = rapid.StringMatching(`[ab]{0,2}`).Draw(rt, fmt.Sprint(label, i, " data"))
		}
		for _, name := range []string{"a", "aa", "b"} {
			if len(c.below("deployments/"+name+"/")) > 0 {
				c.units[name] = signing.Hash{byte(rapid.IntRange(1, 2).Draw(rt, label+name))}
			}
		}
		return c
	}
	rapid.Check(t, func(rt *rapid.T) {
		a, b := draw(rt, "a"), draw(rt, "b")
		same := maps.Equal(a.files, b.files) && maps.Equal(a.units, b.units)
		if equal := a.digest(t) == b.digest(t); equal != same {
			rt.Fatalf("digests equal: %v, contents equal: %v\n%v\n%v", equal, same, a, b)
		}
	})
}

func TestContentDigestBounds(t *testing.T) {
	deep := func(n int) string { return "deployments/shop/" + strings.Repeat("d/", n) + "f" }
	many := func(n int) func(*content) {
		return func(c *content) {
			for i := range n {
				c.files[fmt.Sprintf("deployments/shop/%d", i)] = ""
			}
		}
	}
	other, bytes := len(plainContent().files), 0
	for _, data := range plainContent().files {
		bytes += len(data)
	}
	for _, test := range []struct {
		name   string
		change func(*content)
		want   string // substring of the error; "" for no error
	}{
		{"as deep as may be", func(c *content) { c.files[deep(desired.MaxFolders-1)] = "" }, ""},
		{"as many files as may be", many(cluster.MaxContentFiles - other), ""},
		{"too many files", many(cluster.MaxContentFiles - other + 1), "at most 10000 files and 16 MiB"},
		{"one folder with too many files", many(cluster.MaxContentFiles + 1), ""},
		{"one folder with too many bytes", func(c *content) { c.files["deployments/shop/f"] = strings.Repeat("x", cluster.MaxContentBytes+1) }, ""},
		{"one folder too deep", func(c *content) { c.files[deep(desired.MaxFolders)] = "" }, ""},
		{"as many bytes as may be", func(c *content) { c.files["deployments/shop/f"] = strings.Repeat("x", cluster.MaxContentBytes-bytes) }, ""},
		{"too many bytes", func(c *content) { c.files["deployments/shop/f"] = strings.Repeat("x", cluster.MaxContentBytes-bytes+1) }, "at most 10000 files and 16 MiB"},
		{"too many bytes in keys", func(c *content) { c.files["keys/f"] = strings.Repeat("x", cluster.MaxContentBytes) }, "at most 10000 files and 16 MiB"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := plainContent()
			test.change(&c)
			source, p := c.position(t)
			_, err := cluster.ReadContent(source, p, signing.RulesSections, nil)
			if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, cluster.ErrContentTooLarge) || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("error is %v, want %q", err, test.want)
			}
		})
	}
}

// TestContentDigestOfTooMuch checks that the digest distinguishes content that it does not read:
// oversized folders and submodules.
func TestContentDigestOfTooMuch(t *testing.T) {
	large := func(first string) content {
		c := plainContent()
		c.files["deployments/shop/f"] = first + strings.Repeat("x", cluster.MaxContentBytes)
		return c
	}
	link := func(to byte) [32]byte {
		h := clustertest.NewHistory(t)
		id := signing.Hash{to}
		tree := h.Add(signing.TreeObject, []byte("160000 lib\x00"+string(id[:])))
		commit := h.Commit(signing.Hash{}, map[string]string{"trust.yaml": "x"}, "all", nil)
		source := contentSource{}
		for _, o := range h.Taken() {
			source[o.ID] = o.Object
		}
		digest, err := cluster.ContentDigest(source, signing.Position{Commit: commit, Units: map[string]signing.Unit{"shop": {Tree: tree}}})
		if err != nil {
			t.Fatal(err)
		}
		return digest
	}
	if large("a").digest(t) == large("b").digest(t) || large("a").digest(t) == plainContent().digest(t) || link(1) == link(2) {
		t.Error("two contents have one digest")
	}
}

// TestContentDigestMissingEvidence removes each object in turn and expects signing.ErrNotFound.
func TestContentDigestMissingEvidence(t *testing.T) {
	source, p := plainContent().position(t)
	for id, object := range maps.Clone(source) {
		delete(source, id)
		if _, err := cluster.ContentDigest(source, p); !errors.Is(err, signing.ErrNotFound) {
			t.Errorf("without the %v %s: %v", object.Type, id.Short(), err)
		}
		source[id] = object
	}
	if _, err := cluster.ContentDigest(source, p); err != nil {
		t.Error(err)
	}
}
