package signing

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
)

// Each test in this file fails if one security condition is removed.

const targetMain = "Deploy-Target: main"

// The merge has no change of its own, so only the contested file makes it need a target.
func TestMergeOfContestedFileNeedsTarget(t *testing.T) {
	for message, want := range map[string]string{"Merge": "vault=1 vault?", "Merge\n\n" + targetMain: "vault=2"} {
		b := newBranch(t, "require_target: true")
		base, side := b.tip, b.commit("alice", "Side\n\n"+targetMain, edits{vaultFile: "2"}, b.tip)
		b.add("alice", edits{vaultFile: "2"}, targetMain)
		b.add("alice", edits{vaultFile: "1"}, targetMain)
		b.tip = b.merge("alice", message, nil, base, b.tip, side)
		b.want(want)
	}
}

// A stored signature of a forge would start to count if a later policy gave its key to a person.
func TestMergeByForgeIsNeverAnApproval(t *testing.T) {
	b := newBranch(t, "merges_approve: true")
	b.mergeIn("hub", b.tip, b.commit("alice", "Side", edits{shopFile: "2"}, b.tip), nil)
	b.want("shop=1 shop?")
	b.add("alice", edits{trustFile: strings.Replace(b.policy(2), "class: forge, commits: propose,", "", 1)})
	b.approve("bob", "trust", b.tip)
	b.want("v2 shop=1 shop?")
}

// resign replaces the tip with a changed copy that the same key signs.
func (b *branch) resign(by string, change func(*Commit)) {
	c, err := ReadCommit(b, b.tip)
	if err != nil {
		b.t.Fatal(err)
	}
	change(c)
	c.Signature = nil
	c.Signature = b.sign(by, encodeCommit(c))
	files := b.files[b.tip]
	b.tip = b.put(CommitObject, encodeCommit(c))
	b.files[b.tip] = files
}

// An author can choose a date in the future, at which the signer's rebase then runs.
func TestTrailerOfAnotherAuthorGrantsNothing(t *testing.T) {
	for email, want := range map[string]string{"mallory@example.com": "vault=1 vault?", "someone@example.com": "vault=evil"} {
		b := newBranch(t)
		b.add("alice", nil, "Approves: "+b.add("bob", edits{vaultFile: "evil"}).String()+" vault")
		b.resign("alice", copiedFrom(email))
		b.want(want)
	}
}

// carol edits cluster.yaml while clusters/prod.yaml replaces it, so no commit's change of the unit has her lines.
// Under RulesChanges, only the function unexplained finds them. Under later rules, hiddenShareOf finds them first.
func TestMergeDoesNotApproveLinesThatNoCommitShows(t *testing.T) {
	const own = "clusters/prod.yaml"
	for name, c := range map[string]struct {
		rules        Rules
		hidden, want string
	}{
		"hidden lines, RulesChanges":     {RulesChanges, "backup: evil\n", ClusterUnit + "?"},
		"hidden lines, RulesRelease5":    {RulesRelease5, "backup: evil\n", ClusterUnit + "?"},
		"no hidden lines, RulesChanges":  {RulesChanges, "", ""},
		"no hidden lines, RulesRelease5": {RulesRelease5, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t, `  - {paths: [cluster.yaml], signers: [alice]}`, "environments: [prod]", "cluster_sections: {backup: {signers: [alice]}}")
			b.rules = c.rules
			b.at.Environments = []string{"prod"}
			base := b.add("alice", edits{clusterFile: "sync: 1\n", own: "sync: 1\n"})
			side := b.commit("carol", "Side", edits{clusterFile: "sync: 1\n" + c.hidden}, base)
			b.want("")
			b.approve("alice", "cluster@prod", b.add("alice", edits{own: gone}))
			b.want("")
			side = b.merge("carol", "Update", nil, base, side, b.tip)
			b.mergeIn("hub", b.tip, b.commit("alice", "Edit", edits{clusterFile: "sync: 2\n" + c.hidden}, side), nil)
			b.want(c.want)
		})
	}
}

func TestMergeApprovesOnlyWithTarget(t *testing.T) {
	for message, want := range map[string]string{"Merge": "vault=1 vault?", "Merge\n\n" + targetMain: "vault=2"} {
		b := newBranch(t, "require_target: true", "merges_approve: true")
		b.tip = b.merge("alice", message, nil, b.tip, b.tip, b.commit("bob", "Side\n\n"+targetMain, edits{vaultFile: "2"}, b.tip))
		b.want(want)
	}
}

func TestAdmissionCoversOnlyEarlierCommits(t *testing.T) {
	b := newBranch(t)
	start := b.at
	b.add("", edits{"README": "1"})
	b.add("alice", nil, admitTrailer+": true")
	later := b.add("", edits{"README": "2"})
	if v := b.sync(); v.Refusal == nil || v.Refusal.Commit != later {
		t.Errorf("the later commit is not refused:\n%s", b.show(v))
	}
	b.add("alice", nil, admitTrailer+": true")
	b.at = start // verify both admissions in one range
	b.want("")
}

// copiedFrom returns a change for resign that makes a commit look like a cherry-pick.
func copiedFrom(email string) func(*Commit) { return func(c *Commit) { c.Author.Email = email } }

// authors maps an author's email to whether the commits of testRepo then have their own message.
var authors = map[string]bool{"mallory@example.com": false, "someone@example.com": true}

func TestCopiedTrailerVouchesForNothing(t *testing.T) {
	for email, own := range authors {
		b := newBranch(t)
		b.add("alice", nil, vouchTrailer+": "+b.add("", edits{vaultFile: "evil"}).String())
		b.resign("alice", copiedFrom(email))
		if v := b.sync(); (v.Refusal == nil) != own {
			t.Errorf("written by %s:\n%s", email, b.show(v))
		}
	}
}

func TestCopiedTrailerOrdersNoReanchor(t *testing.T) {
	for email, own := range authors {
		b := newBranch(t)
		order := "Reanchor: " + b.tip.String()
		b.add("", edits{"README": "2"})
		b.add("alice", nil, order)
		b.resign("alice", copiedFrom(email))
		b.approve("bob", ReanchorUnit, b.tip, order)
		if v := b.sync(); (v.Reanchored != nil) != own {
			t.Errorf("written by %s:\n%s", email, b.show(v))
		}
	}
}

func TestVouchDoesNotCoverTrailers(t *testing.T) {
	b := newBranch(t)
	waiting := b.add("bob", edits{vaultFile: "evil"})
	unsigned := b.add("", edits{blogFile: "2"}, "Approves: "+waiting.String()+" vault")
	b.add("alice", nil, vouchTrailer+": "+unsigned.String())
	b.want("blog=2 vault=1 vault?")
}

// revoking returns version 2 of the policy, which revokes a signer's key.
func (b *branch) revoking(name string) edits {
	return edits{trustFile: b.policy(2) + fmt.Sprintf("revoked: [{key: %q, compromised: true}]\n", b.fingerprint(name))}
}

// wantSuspended syncs, and checks whether a signer's key is suspended.
func (b *branch) wantSuspended(name string, want bool) {
	b.t.Helper()
	v := b.sync()
	got := b.at.Policy != nil && slices.Contains(b.at.Policy.Suspended, b.fingerprint(name))
	if got != want || b.at.Commit != b.tip {
		b.t.Errorf("%s is suspended: %v, want %v\n%s", name, got, want, b.show(v))
	}
}

func TestVouchDoesNotCoverPolicy(t *testing.T) {
	b := newBranch(t)
	b.add("alice", nil, vouchTrailer+": "+b.add("", b.revoking("carol")).String())
	b.wantSuspended("carol", false)
	b.approve("bob", TrustUnit, b.tip)
	b.want("v1 trust?")
}

func TestCommitFromBeforeReanchorSuspendsNothing(t *testing.T) {
	b := newBranch(t)
	base, old := b.tip, b.commit("alice", "Old", b.revoking("carol"), b.tip)
	b.add("", edits{"README": "2"})
	for _, root := range []string{"alice", "bob"} {
		b.approve(root, ReanchorUnit, b.tip, "Reanchor: "+base.String())
	}
	b.want("")
	b.mergeIn("hub", base, old, nil)
	b.wantSuspended("carol", false)
}

func TestKeyThatBecomesForgeIsSuspended(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: strings.Replace(b.policy(2), "  carol: {", "  carol: {class: forge, ", 1)})
	b.wantSuspended("carol", true)
}

func TestSuspensionEndsOnlyWithDirectCommitOfAnotherRootSigner(t *testing.T) {
	for name, c := range map[string]struct {
		restore   func(b *branch, revert edits)
		suspended bool
	}{
		"direct commit":  {func(b *branch, revert edits) { b.add("alice", revert, targetMain) }, false},
		"suspended key":  {func(b *branch, revert edits) { b.add("bob", revert, targetMain) }, true},
		"without target": {func(b *branch, revert edits) { b.add("alice", revert) }, true},
		"merged commit": {func(b *branch, revert edits) {
			b.mergeIn("hub", b.tip, b.commit("alice", "Side\n\n"+targetMain, revert, b.tip), nil)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t, "require_target: true")
			b.add("alice", b.revoking("bob"), targetMain)
			b.wantSuspended("bob", true)
			c.restore(b, edits{trustFile: b.policy(1)})
			b.wantSuspended("bob", c.suspended)
		})
	}
}

func TestOnlyTagOfWholeUnitClearsSuspect(t *testing.T) {
	for name, c := range map[string]struct {
		approve func(b *branch, earlier Hash)
		suspect bool
	}{
		"whole unit": {func(b *branch, _ Hash) { b.approve("alice", "blog", b.tip) }, false},
		"base":       {func(b *branch, earlier Hash) { b.approve("alice", "blog", b.tip, BaseTrailer+": "+earlier.String()) }, true},
		"reviewed change": {func(b *branch, _ Hash) {
			b.approve("alice", "blog", b.tip, fmt.Sprintf("%s: %s %s", ReviewedTrailer, Content{Tree: Hash{1}}, Content{Tree: b.at.Units["blog"].Tree}))
		}, true},
		"pull request": {func(b *branch, _ Hash) {
			head := b.commit("bob", "Side", edits{"README": "2"}, b.tip)
			b.approve("alice", "blog", head)
			b.mergeIn("hub", b.tip, head, nil)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			earlier := b.add("carol", edits{blogEnv: "stolen"})
			b.approve("bob", TrustUnit, b.add("alice", b.revoking("carol")))
			b.want("v2 blog=stolen+1")
			c.approve(b, earlier)
			b.want("")
			trust, err := b.at.Trust(b)
			if err != nil {
				t.Fatal(err)
			}
			if got := trust.Judge("blog", b.at.Units["blog"]).Suspect; got != c.suspect {
				t.Errorf("suspect: %v, want %v", got, c.suspect)
			}
		})
	}
}

func TestUnapprovedFilesAreNotReadForImages(t *testing.T) {
	for by, want := range map[string]bool{"erin": false, "carol": true} {
		r := newPromotionRepo(t)
		r.push(by, edits{shopProdImages: pinnedWeb("2")})
		read, opts := false, changeOptions(nil)
		opts.Images = func(files fs.FS, folder, name, environment string) ([]DeclaredImage, error) {
			read = true
			return listedImages(files, folder, name, environment)
		}
		if _, err := Verify(r, r.at, r.tip, opts); err != nil || read != want {
			t.Errorf("signed by %s: read %v, want %v; error %v", by, read, want, err)
		}
	}
}
