package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// revokedFleet returns a fleet in which carol wrote the files of blog, and root then revoked her
// key. The second result is carol's commit.
func revokedFleet(t *testing.T, compromised bool, files edits) (*sectionFleet, Hash) {
	f := newSectionFleet(t)
	written := f.change("carol", files)
	f.accept()
	f.change("alice", edits{trustFile: f.trustText(2, fmt.Sprintf("revoked: [{key: %q, compromised: %t}]", f.fingerprint("carol"), compromised))})
	f.accept()
	return f, written
}

func TestReapproval(t *testing.T) {
	blog := edits{"deployments/blog/compose.yaml": "blog 2"}
	cases := map[string]struct {
		act               func(f *sectionFleet, written Hash)
		outdated, suspect bool // whether the action clears that state
	}{
		"tag at the tip": {func(f *sectionFleet, _ Hash) { f.approve("bob", "blog", f.tip) }, true, true},
		"tag, then more commits": {func(f *sectionFleet, _ Hash) {
			f.approve("bob", "blog", f.change("bob", shop("2")))
			f.change("bob", shop("3"))
		}, true, true},
		"trailer": {func(f *sectionFleet, _ Hash) {
			f.tip = f.commit("bob", "Approve\n\nApproves: "+f.tip.String()+" blog", nil, f.tip)
		}, true, true},
		"tag from before the revocation": {func(f *sectionFleet, written Hash) { f.approve("bob", "blog", written) }, true, false},
		"revoked key":                    {func(f *sectionFleet, _ Hash) { f.approve("carol", "blog", f.tip) }, false, false},
		"expired signer":                 {func(f *sectionFleet, _ Hash) { f.approve("dave", "blog", f.tip) }, false, false},
		"signer outside the rule":        {func(f *sectionFleet, _ Hash) { f.approve("ci", "blog", f.tip) }, false, false},
		"another unit":                   {func(f *sectionFleet, _ Hash) { f.approve("bob", "shop", f.tip) }, false, false},
		"all":                            {func(f *sectionFleet, _ Hash) { f.approve("bob", allUnits, f.tip) }, false, false},
		"commit off the branch": {func(f *sectionFleet, _ Hash) {
			f.approve("bob", "blog", f.commit("bob", "Elsewhere", nil, f.tip))
		}, false, false},
		"other content": {func(f *sectionFleet, _ Hash) {
			f.approve("bob", "blog", f.change("ci", edits{"deployments/blog/compose.yaml": "blog 3"}))
			tags := f.tags
			f.tags = nil
			f.change("ci", blog)
			f.accept()
			f.tags = tags
		}, false, false},
	}
	for name, c := range cases {
		for compromised, clears := range map[bool]bool{false: c.outdated, true: c.suspect} {
			t.Run(fmt.Sprint(name, " compromised=", compromised), func(t *testing.T) {
				f, written := revokedFleet(t, compromised, blog)
				before := f.at.Units["blog"]
				r := f.reapprovals()
				if len(r) != 1 || r[0].Unit != "blog" || r[0].Suspect != compromised || !strings.Contains(r[0].Command, f.tip.String()) {
					t.Fatalf("before: %+v", r)
				}
				c.act(f, written)
				v := f.accept()
				if cleared := len(f.reapprovals()) == 0; cleared != clears || slices.Contains(v.Reapproved, "blog") != clears {
					t.Errorf("cleared: %t, want %t; reapproved: %v", cleared, clears, v.Reapproved)
				}
				if after := f.at.Units["blog"]; after.Revision != before.Revision || after.Tree != before.Tree {
					t.Errorf("the revision moved to %s", after.Revision)
				}
				if v := f.accept(); len(v.Tags) > 0 {
					t.Errorf("tags counted twice: %v", v.Tags)
				}
			})
		}
	}
}

func TestNoReapprovalUnderOldRules(t *testing.T) {
	f, _ := revokedFleet(t, false, edits{"deployments/blog/compose.yaml": "blog 2"})
	f.rules = RulesWholeFile
	f.approve("bob", "blog", f.tip)
	if v := f.accept(); len(v.Tags)+len(v.Reapproved) > 0 {
		t.Errorf("verdict %+v", v)
	}
}

// TestReapprovalCountsSigners checks that earlier approvals count for an outdated unit, and that a
// suspect unit needs the full number again.
func TestReapprovalCountsSigners(t *testing.T) {
	for compromised, signers := range map[bool][]string{false: {"carol"}, true: {"carol", "alice"}} {
		r, at := rooted(t) // alice and bob approved shop
		f := &sectionFleet{testRepo: r, t: t, at: at, tip: at.Commit, rules: r.version}
		revoked := fmt.Sprintf("revoked: [{key: %q, compromised: %t}]\n", f.fingerprint("bob"), compromised)
		f.approve("bob-laptop", TrustUnit, f.change("alice", edits{trustFile: f.rootText(2, 2, "alice", "bob") + revoked}))
		f.accept()
		commands := map[string]bool{}
		for _, signer := range signers {
			i := slices.IndexFunc(f.reapprovals(), func(r Reapproval) bool { return r.Unit == "shop" })
			if i < 0 || commands[f.reapprovals()[i].Command] {
				t.Fatalf("compromised=%t, before %s signs: %+v", compromised, signer, f.reapprovals())
			}
			commands[f.reapprovals()[i].Command] = true
			f.tags = nil // a tag that counted may be deleted
			f.approve(signer, "shop", f.tip)
			f.approve(signer+"-laptop", "shop", f.tip)
			f.accept()
		}
		if r := f.reapprovals(); len(r) != 1 || r[0].Unit != "blog" {
			t.Errorf("compromised=%t: %+v", compromised, r)
		}
	}
}

// TestReapprovalOfLargeFolder checks that the rules of paths that a unit does not remember apply too.
func TestReapprovalOfLargeFolder(t *testing.T) {
	files := edits{}
	for i := range maxGroundPaths {
		files[fmt.Sprintf("deployments/blog/%03d", i)] = "1"
	}
	f := newSectionFleet(t)
	f.change("ci", edits{"deployments/blog/images.env": "1"})
	f.change("carol", files)
	f.change("alice", edits{trustFile: f.trustText(2, fmt.Sprintf("revoked: [{key: %q, compromised: true}]", f.fingerprint("carol")))})
	f.approve("bob", "blog", f.tip)
	f.accept()
	if r := f.reapprovals(); len(r) != 1 || !slices.Equal(r[0].Eligible, []string{"ci"}) {
		t.Fatalf("after bob's tag: %+v", r)
	}
	f.approve("ci", "blog", f.tip)
	f.accept()
	if r := f.reapprovals(); len(r) > 0 {
		t.Errorf("after both tags: %+v", r)
	}
}

func TestReapprovalWithoutCommand(t *testing.T) {
	f, _ := revokedFleet(t, false, edits{"deployments/blog/compose.yaml": "blog 2"})
	noRules, _, _ := strings.Cut(f.trustText(3), "rules:")
	f.change("alice", edits{trustFile: noRules})
	f.accept()
	if r := f.reapprovals()[0]; r.Command != "" || !strings.HasSuffix(r.Reason, "a root signer must add one") {
		t.Errorf("without a rule: %+v", r)
	}
	f.change("bob", edits{"deployments/blog/compose.yaml": "blog 3"})
	f.accept()
	if r := f.reapprovals()[0]; r.Command != "" || !strings.Contains(r.Reason, "a newer change") {
		t.Errorf("with a waiting change: %+v", r)
	}
}
