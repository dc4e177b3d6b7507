package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// graft stores a copy of the tree with the entry put at path. The parent folders must exist.
func (r *testRepo) graft(tree Hash, path string, put TreeEntry) Hash {
	r.tb.Helper()
	entries, err := ReadTree(r, tree)
	if err != nil {
		r.tb.Fatal(err)
	}
	name, rest, nested := strings.Cut(path, "/")
	if nested {
		at := slices.IndexFunc(entries, func(e TreeEntry) bool { return e.Name == name })
		put = TreeEntry{Mode: ModeTree, ID: r.graft(entries[at].ID, rest, put)}
	}
	put.Name = name
	entries = append(slices.DeleteFunc(slices.Clone(entries), func(e TreeEntry) bool { return e.Name == name }), put)
	slices.SortFunc(entries, compareEntries)
	return r.put(TreeObject, encodeTree(entries))
}

// bomb returns a git bomb: seven levels of trees with ten entries each, which expand to ten million
// files.
func (r *testRepo) bomb() Hash {
	id, mode := r.put(BlobObject, []byte("x")), ModeFile
	for range 7 {
		var entries []TreeEntry
		for i := range 10 {
			entries = append(entries, TreeEntry{Mode: mode, Name: fmt.Sprint("f", i), ID: id})
		}
		id, mode = r.put(TreeObject, encodeTree(entries)), ModeTree
	}
	return id
}

// wide returns a folder with compose.yaml and more than maxUnitPaths other files.
func (r *testRepo) wide(compose string) Hash {
	blob := r.put(BlobObject, []byte("x"))
	var modules []TreeEntry
	for i := range maxUnitPaths + 1 {
		modules = append(modules, TreeEntry{Mode: ModeFile, Name: fmt.Sprintf("%06d", i), ID: blob})
	}
	return r.put(TreeObject, encodeTree([]TreeEntry{
		{Mode: ModeFile, Name: "compose.yaml", ID: r.put(BlobObject, []byte(compose))},
		{Mode: ModeTree, Name: "modules", ID: r.put(TreeObject, encodeTree(modules))},
	}))
}

func (r *testRepo) deep() Hash {
	id, mode := r.put(BlobObject, []byte("x")), ModeFile
	for range 3_000 {
		id, mode = r.put(TreeObject, encodeTree([]TreeEntry{{Mode: mode, Name: "d", ID: id}})), ModeTree
	}
	return id
}

// folder returns a function that commits the given tree as deployments/shop.
func folder(make func(r *testRepo) Hash) func(r *testRepo, at Hash) Hash {
	return func(r *testRepo, at Hash) Hash {
		c, err := ReadCommit(r, at)
		if err != nil {
			r.tb.Fatal(err)
		}
		return r.commitTree("bob", r.graft(c.Tree, "deployments/shop", TreeEntry{Mode: ModeTree, ID: make(r)}), at)
	}
}

func edited(change edits) func(r *testRepo, at Hash) Hash {
	return func(r *testRepo, at Hash) Hash { return r.commit("bob", "Bad", change, at) }
}

// TestOneFolderStopsItself covers every problem that can block a unit. The commit must be accepted,
// approved revisions must stay approved, and a later commit must be able to fix the problem and
// change another deployment.
func TestOneFolderStopsItself(t *testing.T) {
	with := func(path, content string) edits { return edits{"deployments/shop/compose.yaml": gone, path: content} }
	for _, c := range []struct {
		name, unit, says string
		bad              func(r *testRepo, at Hash) Hash
	}{
		{"upper case", "My_App", "deployments/My_App: the folder's name", edited(edits{"deployments/My_App/compose.yaml": "x"})},
		{"a template", "_template", "deployments/_template: the folder's name", edited(edits{"deployments/_template/compose.yaml": "x"})},
		{"no text", `"\xff\x1b"`, "the folder's name", edited(edits{"deployments/\xff\x1b/compose.yaml": "x"})},
		{"the name of a unit", "deployments/cluster", "deployments/cluster: this name is taken by the approve/cluster/", edited(edits{"deployments/cluster/x": "x"})},
		{"the name of all units", "deployments/all", "taken", edited(edits{"deployments/all/x": "x"})},
		{"a command's name", "sync", "taken by a command", edited(edits{"deployments/sync/compose.yaml": "x"})},
		{"a new link", "new", "deployments/new is a symbolic link", edited(edits{"deployments/new": symlink})},
		{"a new clone", "new", "run `git rm --cached deployments/new`", edited(edits{"deployments/new": submodule})},
		{"a link for the folder", "shop", "deployments/shop is a symbolic link", edited(with("deployments/shop", symlink))},
		{"a clone for the folder", "shop", "deployments/shop is a submodule", edited(with("deployments/shop", submodule))},
		{"a file for the folder", "shop", "deployments/shop is a file", edited(with("deployments/shop", "../x"))},
		{"renamed to what is no name", "shop", "deployments/shop is gone, and deployments/Shop", edited(with("deployments/Shop/compose.yaml", "shop 1"))},
		{"renamed and edited", "shop", "shop runs on until", edited(with("deployments/shop_2/compose.yaml", "shop 2"))},
		{"deployments is a file", "shop", "deployments is a file", edited(edits{
			"deployments/shop/compose.yaml": gone, "deployments/blog/compose.yaml": gone, "deployments": "x",
		})},
		{"cluster.yaml is a link", "cluster", "cluster.yaml is a symbolic link", edited(edits{"cluster.yaml": symlink})},
		{"cluster.yaml is a folder", "cluster", "cluster.yaml is a folder", edited(edits{"cluster.yaml/x": "x"})},
		{"too many files", "shop", "more than 20000 of its files differ", folder(func(r *testRepo) Hash { return r.wide("shop 1") })},
		{"a tree of itself", "shop", "more than", folder((*testRepo).bomb)},
		{"too deep", "shop", "a path of more than 4096 bytes", folder((*testRepo).deep)},
		{"a tree that is none", "shop", "not a name", folder(func(r *testRepo) Hash {
			return r.put(TreeObject, encodeTree([]TreeEntry{{Mode: ModeFile, Name: "..", ID: r.put(BlobObject, []byte("x"))}}))
		})},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, from := started(t)
			bad := c.bad(r, from.Commit)
			v := r.verify(from, bad)
			if v.Refusal != nil || v.Position.Commit != bad || len(v.Approved) != 0 || len(v.Pending) != 0 {
				t.Fatalf("got\n%s%+v", r.show(v), v.Refusal)
			}
			at := v.Position.Units[c.unit].Blocked
			if at == nil || !strings.Contains(at.Reason, c.says) || at.Since != bad {
				t.Fatalf("blocked: %+v, want %q", at, c.says)
			}
			sameApproved(t, from, v.Position)

			r.files[bad] = r.files[from.Commit] // base the next commit on the valid files
			next := r.commit("bob", "Mended, and another's", edits{"deployments/blog/compose.yaml": "blog 2"}, bad)
			mended := r.verify(v.Position, next)
			if mended.Refusal != nil || !cmp.Equal(mended.Approved, []string{"blog"}) || len(mended.Pending) != 0 {
				t.Errorf("after it was taken back:\n%s", r.show(mended))
			}
			for name, u := range mended.Position.Units {
				if u.Blocked != nil {
					t.Errorf("%s is blocked still: %+v", name, u.Blocked)
				}
			}
			if whole := r.verify(from, next); !cmp.Equal(whole.Position, mended.Position) {
				t.Errorf("in one go (-) and in two steps (+):\n%s", cmp.Diff(whole.Position, mended.Position))
			}
		})
	}
}

// sameApproved checks that no unit's approved revision has changed.
func sameApproved(t *testing.T, before, after Position) {
	t.Helper()
	for name, u := range before.Units {
		if got := after.Units[name]; got.Tree != u.Tree || got.Revision != u.Revision {
			t.Errorf("%s was approved at %s, and is at %s", name, u.Revision, got.Revision)
		}
	}
}

// TestBlockedUnitDoesNotBlockOthers changes other deployments while one unit stays blocked.
func TestBlockedUnitDoesNotBlockOthers(t *testing.T) {
	r, from := started(t)
	bad := r.commit("bob", "Bad", edits{"deployments/My_App/compose.yaml": "x"}, from.Commit)
	next := r.commit("carol", "Blog", edits{"deployments/blog/compose.yaml": "blog 2"}, bad)
	last := r.commit("bob", "No more shop", edits{"deployments/shop/compose.yaml": gone}, next)
	v := r.verify(from, last)
	if _, there := v.Position.Units["shop"]; v.Refusal != nil || there || !cmp.Equal(v.Approved, []string{"blog", "shop"}) {
		t.Errorf("got\n%s", r.show(v))
	}
	if at := v.Position.Units["My_App"].Blocked; at == nil || at.Since != bad {
		t.Errorf("My_App: %+v", at)
	}
}

// TestRenamedByMistake renames a folder to an invalid name. The old deployment must stay approved
// until the folder gets a valid name, and its removal then needs no further approval.
func TestRenamedByMistake(t *testing.T) {
	r, from := started(t)
	bad := r.commit("bob", "Rename", edits{"deployments/shop/compose.yaml": gone, "deployments/Shop/compose.yaml": "shop 1"}, from.Commit)
	edit := r.commit("bob", "Edit", edits{"deployments/Shop/compose.yaml": "shop 2"}, bad)
	v := r.verify(from, edit)
	if u := v.Position.Units["shop"]; u.Blocked == nil || u.Blocked.By != "Shop" || u.Blocked.Since != bad || u.Tree != from.Units["shop"].Tree {
		t.Fatalf("shop: %+v", u)
	}
	store := r.commit("bob", "Store", edits{"deployments/Shop/compose.yaml": gone, "deployments/store/compose.yaml": "shop 2"}, edit)
	after := r.verify(v.Position, store)
	if _, there := after.Position.Units["shop"]; there || !cmp.Equal(after.Approved, []string{"shop", "store"}) {
		t.Errorf("renamed again:\n%s", r.show(after))
	}
}

// TestRemovalNeedsItsApprovals replaces shop with a symlink and then deletes the symlink. An
// approval of the symlink must not count for the removal, which needs two approvals.
func TestRemovalNeedsItsApprovals(t *testing.T) {
	useRules(t, RulesWholeFile)
	r, from := rooted(t)
	link := r.commit("bob", "Link", edits{"deployments/shop/compose.yaml": gone, "deployments/shop": symlink}, from.Commit)
	away := r.commit("bob", "Away", edits{"deployments/shop": gone}, link)
	v := r.verifyTags(from, away, r.tag("alice", "approve/shop/link", link, "yes"))
	if u := v.Position.Units["shop"]; u.Tree.IsZero() || len(v.Pending) != 1 || !cmp.Equal(v.Pending[0].Have, []string{"bob"}) {
		t.Errorf("got\n%s", r.show(v))
	}
}

// TestLinksInFolders checks that symlinks and submodules inside a deployment are approved like
// other files. Rejecting them is left to the compiler of deployments.
func TestLinksInFolders(t *testing.T) {
	for _, content := range []string{symlink, submodule} {
		r, from := started(t)
		tip := r.commit("bob", "Link", edits{"deployments/shop/lib": content}, from.Commit)
		if v := r.verify(from, tip); v.Refusal != nil || !cmp.Equal(v.Approved, []string{"shop"}) {
			t.Errorf("by bob:\n%s", r.show(v))
		}
		tip = r.commit("carol", "Link", edits{"deployments/shop/lib": content}, from.Commit)
		if v := r.verify(from, tip); v.Refusal != nil || len(v.Approved) != 0 || len(v.Pending) != 1 {
			t.Errorf("by carol, who may not:\n%s", r.show(v))
		}
	}
}

// TestNoRule checks that a folder without a matching rule is pending until a rule is added, and
// does not block other units.
func TestNoRule(t *testing.T) {
	r := newTestRepo(t)
	text := strings.Replace(r.trustText(1), `"deployments/*/**"`, `"deployments/blog/**"`, 1)
	anchor := r.commit("", "Anchor", edits{"trust.yaml": text, "keys/bob.pub": r.public("bob"), "deployments/README.md": "x"})
	tip := r.commit("bob", "New", edits{"deployments/new/compose.yaml": "1", "deployments/shop/compose.yaml": "1"}, anchor)
	v := r.verify(Position{Commit: anchor, Anchor: true}, tip)
	if v.Refusal != nil || !cmp.Equal(v.Approved, []string{"shop"}) || len(v.Pending) != 1 ||
		!strings.Contains(v.Pending[0].Reason, "no rule in trust.yaml matches deployments/new/compose.yaml") {
		t.Fatalf("got\n%s%+v", r.show(v), v.Pending)
	}
	ruled := r.commit("alice", "Rule", edits{"trust.yaml": r.trustText(2)}, tip)
	if v = r.verify(v.Position, ruled); !cmp.Equal(v.Approved, []string{"new"}) {
		t.Errorf("with a rule:\n%s", r.show(v))
	}
}

// TestFixedFolderKeepsSigner checks that the compose file keeps its approval after excess files are
// removed from its folder.
func TestFixedFolderKeepsSigner(t *testing.T) {
	r, from := started(t)
	bad := folder(func(r *testRepo) Hash { return r.wide("shop 2") })(r, from.Commit)
	r.files[bad] = r.files[from.Commit]
	tip := r.commit("bob", "Fewer", shop("shop 2"), bad)
	if v := r.verify(from, tip); v.Refusal != nil || !cmp.Equal(v.Approved, []string{"shop"}) {
		t.Errorf("got\n%s", r.show(v))
	}
}

// TestPlainNames checks that plainName maps distinct names to distinct results.
func TestPlainNames(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		name := rapid.Custom(func(t *rapid.T) string {
			return strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", `"`, `\`, "x", "f", "\xff", "\x1b", "é"}), 1, 6).Draw(t, "parts"), "")
		})
		a, b := name.Draw(rt, "a"), name.Draw(rt, "b")
		if (a == b) != (plainName(a) == plainName(b)) {
			rt.Fatalf("%q and %q are %s and %s", a, b, plainName(a), plainName(b))
		}
	})
}
