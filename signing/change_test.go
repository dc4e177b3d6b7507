package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCommitDoesNotApproveWaitingLines(t *testing.T) {
	for _, by := range []string{"bob", "hub", "", "mallory"} {
		for _, file := range []string{vaultFile, vaultEnv} {
			b := newBranch(t, waitLine)
			earlier := b.add(by, edits{file: "evil"})
			b.add("alice", edits{vaultFile: b.files[b.tip][vaultFile] + ",2"})
			b.want("vault=1 vault?")
			b.wantReason("an approval would cover commit " + earlier.Short())
			b.approve("alice", "vault", b.tip)
			b.want("")
		}
	}
}

func TestReasonNamesACommitOnce(t *testing.T) {
	part := ChangePart{Commit: Hash{1}, Ignored: IgnoredUnseen}
	list := changeList{changes: []Change{{Parts: []ChangePart{part, part}}}}
	var p Pending
	list.explain(&p)
	if strings.Count(p.Reason, part.Commit.Short()) != 1 {
		t.Errorf("the reason is %q", p.Reason)
	}
}

// TestDocumentedExample follows the table in docs/reference/approval-rules.md.
func TestDocumentedExample(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{shopFile: "B"})
	b.want("shop=1 shop?")
	b.wantReason("1 of 2 approvals (alice); waiting for bob or carol")
	b.add("bob", edits{shopFile: "C"})
	b.want("shop=1 shop?")
	b.wantReason("1 of 2 approvals (alice, bob signed, which counts only in part); waiting for carol")
	names := []string{b.last.Pending[0].Command}
	b.approve("alice", "shop", b.tip)
	b.want("shop=1 shop?")
	b.wantReason("1 of 2 approvals (alice); waiting for bob or carol")
	if slices.Contains(names, b.last.Pending[0].Command) {
		t.Errorf("the tag's name is used twice: %s", names)
	}
	b.approve("carol", "shop", b.tip)
	b.want("shop=C")
}

func TestReverts(t *testing.T) {
	t.Run("complete", func(t *testing.T) {
		b := newBranch(t)
		b.add("bob", edits{vaultFile: "evil"})
		b.add("carol", edits{vaultFile: "1"})
		b.add("alice", edits{vaultFile: "2"})
		b.want("vault=2")
	})
	t.Run("partial", func(t *testing.T) {
		b := newBranch(t)
		b.add("alice", edits{shopFile: "login", "deployments/shop/jaco.yaml": "route"})
		b.add("hub", edits{shopFile: "1"})
		b.approve("bob", "shop", b.tip)
		b.want("shop=1 shop?")
	})
	t.Run("of the content that a signature was made on", func(t *testing.T) {
		b := newBranch(t)
		b.add("hub", edits{blogFile: "other registry"})
		b.add("ci", edits{"deployments/blog/images.env": "digest"})
		b.add("hub", edits{blogFile: "1"})
		b.want("blog=1 blog?")
	})
	t.Run("does not revive a tag", func(t *testing.T) {
		b := newBranch(t)
		b.approve("bob", "shop", b.add("carol", edits{shopFile: "2"}))
		b.want("shop=2")
		b.approve("bob", "shop", b.add("carol", edits{shopFile: "1"}))
		b.add("carol", edits{shopFile: "2"})
		b.want("shop=1 shop?")
	})
	t.Run("to content that a tag's signer did not see", func(t *testing.T) {
		b := newBranch(t)
		b.add("carol", edits{shopFile: "evil"})
		seen := b.add("carol", edits{shopFile: "good"})
		b.add("carol", edits{shopFile: "later"})
		b.want("shop=1 shop?")
		b.approve("bob", "shop", seen)
		b.want("shop=1 shop?")
		b.add("carol", edits{shopFile: "evil"})
		b.want("shop=1 shop?")
	})
	t.Run("of one's own file under a stricter rule", func(t *testing.T) {
		b := newBranch(t)
		b.add("bob", edits{"deployments/blog/images.env": "x", blogFile: "2"})
		b.want("blog=1 blog?")
		b.add("bob", edits{"deployments/blog/images.env": gone})
		b.want("blog=2")
	})
}

func TestPullRequestTags(t *testing.T) {
	change := edits{vaultFile: "2"}
	ways := map[string]func(b *branch, base, head Hash){
		"merge":  func(b *branch, base, head Hash) { b.mergeIn("hub", base, head, nil) },
		"squash": func(b *branch, _, _ Hash) { b.add("hub", change) },
		"rebase": func(b *branch, _, _ Hash) { b.add("", edits{vaultFile: "draft"}); b.add("", change) },
		"squash and merge": func(b *branch, _, _ Hash) {
			b.mergeIn("hub", b.tip, b.commit("hub", "Squash", change, b.tip), nil)
		},
	}
	open := func(b *branch) (base, head Hash) {
		return b.tip, b.commit("", "Head", change, b.commit("", "Draft", edits{vaultFile: "draft"}, b.tip))
	}
	for name, land := range ways {
		t.Run(name, func(t *testing.T) {
			for _, late := range []bool{false, true} {
				b := newBranch(t, waitLine)
				base, head := open(b)
				b.add("bob", edits{blogFile: "2"})
				land(b, base, head)
				if late {
					b.sync()
				}
				b.approve("alice", "vault", head, "Base: "+base.String())
				b.want("vault=2")
			}
		})
		t.Run(name+" after a waiting change", func(t *testing.T) {
			b := newBranch(t, waitLine)
			waiting := b.add("hub", edits{vaultEnv: "evil"})
			base, head := open(b)
			b.approve("alice", "vault", head)
			land(b, base, head)
			b.want("vault=1 vault?")
			b.approve("alice", "vault", waiting)
			b.want("vault=evil+2")
		})
		t.Run(name+" for a second time", func(t *testing.T) {
			b := newBranch(t, waitLine)
			base, head := open(b)
			b.approve("alice", "vault", head)
			b.add("hub", change)
			b.want("vault=2")
			b.add("alice", edits{vaultFile: "1"})
			land(b, base, head)
			b.add("bob", nil)
			b.want("vault=1 vault?")
		})
	}
	t.Run("for all deployments", func(t *testing.T) {
		b := newBranch(t)
		base := b.add("hub", edits{vaultFile: "evil"})
		head := b.commit("hub", "Head", edits{blogFile: "2"}, base)
		b.approve("alice", "all", head)
		b.mergeIn("hub", base, head, nil)
		b.want("blog=2 vault=1 vault?")
	})
}

func TestBaseTrailer(t *testing.T) {
	for name, c := range map[string]struct {
		message func(start, waiting Hash) string
		want    string
	}{
		"the approved content":   {func(start, _ Hash) string { return "Base: " + start.String() }, "vault=evil+2"},
		"waiting content":        {func(_, waiting Hash) string { return "Base: " + waiting.String() }, "vault=1 vault?"},
		"not the last paragraph": {func(_, waiting Hash) string { return "base: " + waiting.String() + "\n\nThanks" }, "vault=1 vault?"},
		"abbreviated":            {func(start, _ Hash) string { return "Base: " + start.Short() }, "vault=1 vault?"},
		"empty":                  {func(_, _ Hash) string { return "Base:" }, "vault=1 vault?"},
		"no such commit":         {func(_, _ Hash) string { return "Base: " + Hash{1}.String() }, "vault=1 vault?"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			start := b.tip
			waiting := b.add("hub", edits{vaultEnv: "evil"})
			b.approve("alice", "vault", b.add("bob", edits{vaultFile: "2"}), c.message(start, waiting))
			b.want(c.want)
		})
	}
}

func TestMergedSignatures(t *testing.T) {
	t.Run("carry over changes of other files", func(t *testing.T) {
		b := newBranch(t)
		base, side := b.tip, b.commit("bob", "Side", edits{blogFile: "2"}, b.tip)
		b.add("ci", edits{"deployments/blog/images.env": "v2"})
		b.mergeIn("hub", base, side, nil)
		b.want("blog=2+v2")
	})
	t.Run("count whole or not at all", func(t *testing.T) {
		b := newBranch(t)
		b.mergeIn("hub", b.tip, b.commit("alice", "Side", edits{vaultFile: "login", vaultEnv: "route"}, b.tip), edits{vaultFile: "1"})
		b.want("vault=1 vault?")
	})
	t.Run("count once", func(t *testing.T) {
		for by, want := range map[string]string{"hub": "vault=1 vault?", "alice": "vault=2"} {
			b := newBranch(t)
			base, side := b.tip, b.commit("alice", "Side", edits{vaultFile: "2"}, b.tip)
			b.add("alice", edits{vaultFile: "2"})
			b.add("alice", edits{vaultFile: "1"})
			b.mergeIn(by, base, side, nil)
			b.want(want)
		}
	})
	t.Run("do not bring back a removed deployment", func(t *testing.T) {
		const file = "deployments/vault2/compose.yaml"
		b := newBranch(t)
		base, side := b.tip, b.commit("alice", "Side", edits{file: "1"}, b.tip)
		b.add("alice", edits{file: "1"})
		b.add("alice", edits{file: gone})
		b.want("")
		b.mergeIn("hub", base, side, nil)
		b.want("vault2= vault2?")
	})
	t.Run("do not count on reverted content", func(t *testing.T) {
		b := newBranch(t)
		base := b.add("hub", edits{blogFile: "other registry"})
		side := b.commit("ci", "Side", edits{"deployments/blog/images.env": "digest"}, base)
		b.add("hub", edits{blogFile: "1"})
		b.mergeIn("hub", base, side, nil)
		b.want("blog=1 blog?")
	})
	t.Run("do not count on content that a merge has dropped", func(t *testing.T) {
		b := newBranch(t)
		junk := b.commit("hub", "Junk", edits{blogFile: "other registry"}, b.tip)
		b.tip = b.commit("hub", "Keep ours", nil, b.tip, junk)
		b.mergeIn("hub", junk, b.commit("ci", "Side", edits{"deployments/blog/images.env": "digest"}, junk), nil)
		b.want("blog=1 blog?")
	})
	t.Run("a resolved conflict needs both sides and the merge", func(t *testing.T) {
		for signers, want := range map[[2]string]string{{"alice", "alice"}: "vault=4", {"bob", "alice"}: "vault=3 vault?", {"alice", "bob"}: "vault=3 vault?"} {
			b := newBranch(t)
			base, side := b.tip, b.commit(signers[0], "Side", edits{vaultFile: "2"}, b.tip)
			b.add("alice", edits{vaultFile: "3"})
			b.mergeIn(signers[1], base, side, edits{vaultFile: "4"})
			b.want(want)
		}
	})
	t.Run("a conflict can be resolved in the pull request", func(t *testing.T) {
		b := newBranch(t)
		side := b.commit("alice", "Side", edits{vaultFile: "2"}, b.tip)
		main := b.add("alice", edits{vaultFile: "3"})
		b.mergeIn("hub", main, b.commit("alice", "Update", edits{vaultFile: "4"}, side, main), nil)
		b.want("vault=4")
	})
	for _, setting := range []string{"merges_approve: true", "history: first-parent"} {
		t.Run(setting, func(t *testing.T) {
			for by, want := range map[string]string{"bob": "vault=2", "hub": "vault=1 vault?"} {
				b := newBranch(t, setting)
				b.mergeIn("alice", b.tip, b.commit(by, "Side", edits{vaultFile: "2"}, b.tip), nil)
				b.want(want)
			}
		})
	}
}

func TestMovedFiles(t *testing.T) {
	rename := func(b *branch, from string) edits {
		return edits{from: gone, "deployments/vault2/compose.yaml": b.files[b.tip][from]}
	}
	b := newBranch(t)
	b.add("alice", rename(b, vaultFile))
	b.want("vault= vault2=1")

	b = newBranch(t)
	b.add("bob", edits{vaultFile: "evil"})
	b.add("alice", rename(b, vaultFile))
	b.want("vault=1 vault2= vault? vault2?")

	for by, want := range map[string]string{"alice": "vault= vault2=2", "bob": "vault=1 vault2= vault? vault2?"} {
		b = newBranch(t)
		edited := b.commit(by, "Edit", edits{vaultFile: "2"}, b.tip)
		b.mergeIn("hub", b.tip, b.commit("alice", "Rename", edits{vaultFile: gone, "deployments/vault2/compose.yaml": "2"}, edited), nil)
		b.want(want)
	}

	b = newBranch(t)
	b.add("alice", edits{"deployments/vault_2/compose.yaml": "2"})
	b.sync()
	b.add("alice", rename(b, "deployments/vault_2/compose.yaml"))
	b.want("vault2=2")
}

func TestMoveToStricterRuleNeedsTag(t *testing.T) {
	const draft = "deployments/vault/drafts/app.env"
	b := newBranch(t)
	b.add("carol", edits{blogFile: "evil"})
	b.add("alice", edits{blogFile: gone, "deployments/vault2/compose.yaml": "evil"})
	b.want("blog= vault2= vault2?")
	b.wantReason(IgnoredMoved.describe())
	b.approve("alice", "vault2", b.tip)
	b.want("vault2=evil")

	b = newBranch(t, `  - {paths: ["deployments/vault/drafts/**"], signers: [alice, carol]}`)
	b.add("carol", edits{draft: "evil"})
	b.want("")
	b.add("alice", edits{draft: gone, vaultEnv: "evil"})
	b.want("vault?")

	b = newBranch(t) // each file keeps its rule
	b.add("ci", edits{"deployments/blog/images.env": "tags"})
	b.add("bob", edits{blogFile: gone, "deployments/blog/images.env": gone, "deployments/news/compose.yaml": "edited", "deployments/news/images.env": "tags"})
	b.approve("ci", "all", b.tip)
	b.want("blog= news=edited+tags")

	b = newBranch(t) // from the stricter rule
	b.add("alice", edits{vaultFile: gone, "deployments/news/compose.yaml": "1"})
	b.want("vault= news=1")

	for _, file := range []string{".template/compose.yaml", "_template/compose.yaml", "news.yaml"} {
		b = newBranch(t)
		b.add("hub", edits{"deployments/" + file: "evil"})
		b.add("alice", edits{"deployments/" + file: gone, "deployments/news/compose.yaml": "evil"})
		b.want("news= news?")
	}
}

// The merge has the result that git computes if it takes the protected file for a renamed copy.
func TestMergeDoesNotApproveEditOfCopy(t *testing.T) {
	for _, setting := range []string{"", "history: first-parent", "merges_approve: true"} {
		for file, want := range map[string]string{vaultEnv: "vault?", clusterFile: ClusterUnit + "?"} {
			b := newBranch(t, setting)
			copied := b.commit("carol", "Copy", edits{"example": "sync: 1\n"}, b.tip)
			b.add("alice", edits{file: "sync: 1\n"})
			b.approve("bob", "cluster", b.tip)
			b.tip = b.commit("alice", "Merge -s ours", nil, b.tip, copied)
			b.want("")
			edited := b.commit("carol", "Edit", edits{"example": "sync: 2\n"}, copied)
			b.tip = b.commit("alice", "Merge", edits{file: "sync: 2\n"}, b.tip, edited)
			b.want(want)
			b.wantReason(IgnoredMoved.describe())
		}
	}
}

func TestCommitApprovesOnlyVisibleFiles(t *testing.T) {
	const prod, staging = "deployments/vault2/env/prod/.env", "deployments/vault2/env/staging/.env"
	start := func() *branch {
		b := newBranch(t, "environments: [staging, prod]")
		b.at.Environments = []string{"prod"}
		b.add("bob", edits{staging: "s"})
		return b
	}
	b := start()
	b.add("alice", edits{prod: "p"})
	b.want("vault2=p")

	b = start()
	b.add("bob", edits{"deployments/vault2/compose.yaml": "evil"})
	b.add("alice", edits{prod: "p", "deployments/vault2/compose.yaml": "evil,2"})
	b.want("vault2= vault2?")
	b.wantReason(IgnoredUnseen.describe())

	b = start()
	b.add("alice", edits{staging: gone, prod: "s"})
	b.want("vault2= vault2?")
}

func TestChangesOfClusterFile(t *testing.T) {
	b := newBranch(t, `  - {paths: [cluster.yaml], signers: [carol]}`)
	approved := func() bool { return b.at.Units[ClusterUnit].Revision == b.tip }
	b.add("carol", edits{clusterFile: "sync: ["})
	b.add("carol", edits{clusterFile: "sync: 1\n"})
	if b.want(""); !approved() {
		t.Error("carol cannot fix her own syntax error")
	}
	b.add("hub", edits{clusterFile: "sync: 1\nbackup: evil\n"})
	b.add("carol", edits{clusterFile: "sync: 2\nbackup: evil\n"})
	b.approve("carol", "cluster", b.tip)
	b.want("cluster?")
	b.approve("alice", "cluster", b.tip)
	b.approve("bob", "cluster", b.tip)
	if b.want(""); !approved() {
		t.Error("the root signers' tags do not approve the section")
	}
}

func TestImageTagsOfProposal(t *testing.T) {
	b := newBranch(t, `  - {paths: ["deployments/blog/**"], image_tags_by: [hub]}`)
	b.add("bob", edits{blogFile: composeWith("blog:1")})
	b.add("hub", edits{blogFile: composeWith("blog:2")})
	b.want("")
	b.add("ci", edits{blogFile: composeWith("blog:3")})
	b.add("hub", edits{blogFile: composeWith("blog:4")})
	b.want("blog?")
}

func TestRequireTargetWithholdsSignature(t *testing.T) {
	b := newBranch(t, "require_target: true")
	b.add("alice", edits{vaultFile: "2"}, "Deploy-Target: other", "Give-Up: node-1/data")
	b.add("bob", edits{blogFile: "2"}, "Deploy-Target: main")
	b.want("blog=2 vault=1 vault?")
	if b.wantReason(IgnoredNoTarget.describe()); len(b.last.GiveUps) > 0 {
		t.Error("a trailer of a commit for another branch counts")
	}
	b.approve("alice", "vault", b.tip)
	b.want("vault=2")
}

func TestUnsignedCommitsWait(t *testing.T) {
	b := newBranch(t, waitLine)
	accepted := b.tip
	unsigned := b.add("", edits{vaultFile: "2"}, "Allow-Prune: 9")
	b.add("mallory", edits{"README": "2"})
	b.approve("mallory", "vault", b.tip)
	b.approve("hub", "vault", b.tip)
	b.want("vault=1")
	u := b.last.Unsigned
	if b.at.Commit != accepted || len(b.last.Commits) > 0 || u == nil || u.Commits != 2 || len(u.Pending) != 1 || !slices.Equal(u.Pending[0].Unsigned, []Hash{unsigned}) {
		t.Fatalf("at %s: %+v", b.subject(b.at.Commit), u)
	}
	b.add("bob", edits{blogFile: "2"})
	b.want("blog=2 vault=1 vault?")
	b.wantReason(unsigned.Short() + " (" + IgnoredUnsigned.describe())
	if first := b.last.Commits[0]; first.Signer != "" || first.AllowPrune != 0 {
		t.Errorf("unsigned commit: %+v", first)
	}
	b.approve("alice", "vault", b.add("", edits{vaultFile: "3"}))
	b.want("vault=3")
}

func TestStoredChangesAreBounded(t *testing.T) {
	b := newBranch(t, waitLine)
	first := b.add("", edits{vaultFile: "0"})
	for i := range 2 * maxChangeParts {
		b.add("bob", edits{vaultFile: fmt.Sprint("v", i)})
	}
	b.want("vault=1 vault?")
	if n := len(partsOf(b.at.Units["vault"].Changes)); n > maxChangeParts {
		t.Errorf("%d parts are stored", n)
	}
	b.wantReason(first.Short())
	b.approve("alice", "vault", b.tip)
	b.want("")
}

// TestPendingChangeSurvivesUpgrade verifies commits under the previous rules, and continues under
// RulesChanges.
func TestPendingChangeSurvivesUpgrade(t *testing.T) {
	upgrade := func(b *branch) {
		opts := changeOptions(b.tags)
		opts.Rules = RulesFleetSize
		v, err := Verify(b, b.at, b.tip, opts)
		if err != nil {
			t.Fatal(err)
		}
		b.at = b.stored(v.Position)
		if b.want("shop=1 shop?"); len(b.last.Approved) > 0 {
			t.Errorf("the upgrade approved %v", b.last.Approved)
		}
	}
	b := newBranch(t)
	b.add("alice", edits{shopFile: "2"})
	upgrade(b)
	b.approve("bob", "shop", b.tip)
	b.want("shop=2")

	b = newBranch(t)
	b.add("ci", edits{shopFile: "evil"})
	b.add("alice", edits{shopFile: "evil,2"})
	upgrade(b)
	b.approve("bob", "shop", b.tip)
	b.want("shop=1 shop?")
}

func TestNewFieldNeedsNewRules(t *testing.T) {
	useRules(t, RulesWholeFile)
	r, from := started(t)
	v := r.verify(from, r.commit("alice", "Policy", edits{trustFile: r.trustText(2, waitLine)}, from.Commit))
	if v.Refusal == nil || !strings.Contains(v.Refusal.Detail, "finish the upgrade") {
		t.Errorf("refusal %+v", v.Refusal)
	}
}

func TestTagOfOneChangeDoesNotClearSuspect(t *testing.T) {
	b := newBranch(t)
	b.add("carol", edits{blogEnv: "stolen"})
	b.add("alice", edits{trustFile: b.policy(2) + fmt.Sprintf("revoked: [{key: %q, compromised: true}]\n", b.fingerprint("carol"))})
	b.approve("bob", "trust", b.tip)
	b.approve("alice", "blog", b.add("hub", edits{blogFile: "2"}))
	suspect := func() bool {
		b.want("blog=stolen+2 v2")
		trust, err := b.at.Trust(b)
		return err == nil && trust.Judge("blog", b.at.Units["blog"]).Suspect
	}
	if first, second := suspect(), suspect(); !first || !second {
		t.Fatal("the approval of another file cleared the suspicion")
	}
	if b.approve("alice", "blog", b.tip); suspect() {
		t.Error("a second tag does not clear the suspicion")
	}
}
