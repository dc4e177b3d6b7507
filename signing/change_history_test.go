package signing

import (
	"slices"
	"strings"
	"testing"
)

// runCommand adds the tag of a printed approval command.
func (b *branch) runCommand(by string, p Pending) {
	b.t.Helper()
	_, rest, _ := strings.Cut(p.Command, approvePrefix)
	words := strings.Fields(rest)
	if len(words) < 2 || !slices.Contains(p.Eligible, by) {
		b.t.Fatalf("no command for %s: %+v", by, p)
	}
	commit, err := ParseHash(words[1])
	if err != nil {
		b.t.Fatal(err)
	}
	b.tags = append(b.tags, b.tag(by, approvePrefix+words[0], commit, "Approve"))
}

func TestTagOfRenameDoesNotApproveWaitingLines(t *testing.T) {
	for name, land := range map[string]func(b *branch, base, head Hash, rename edits){
		"squash": func(b *branch, _, head Hash, rename edits) { b.approve("alice", "vault2", head); b.add("hub", rename) },
		"merge": func(b *branch, base, head Hash, _ edits) {
			b.approve("alice", "vault2", head)
			b.mergeIn("hub", base, head, nil)
		},
		"fast-forward with Base": func(b *branch, base, head Hash, _ edits) {
			b.approve("alice", "vault2", head, "Base: "+base.String())
			b.tip = head
		},
	} {
		t.Run(name, func(t *testing.T) {
			for content, want := range map[string]string{"1": "vault2=1 vault?", "evil": "vault2= vault? vault2?"} {
				b := newBranch(t)
				base := b.add("hub", edits{vaultFile: content})
				rename := edits{vaultFile: gone, "deployments/vault2/compose.yaml": content}
				land(b, base, b.commit("bob", "Rename", rename, base), rename)
				b.want(want)
			}
		})
	}
}

func TestPullRequestTagDoesNotGrowWithAnotherTag(t *testing.T) {
	b := newBranch(t)
	base := b.add("hub", edits{"deployments/shop/app.env": "evil"})
	head := b.commit("hub", "Head", edits{shopFile: "2"}, base)
	b.approve("alice", "shop", head)
	b.approve("bob", "shop", b.mergeIn("hub", base, head, nil))
	b.want("shop=1 shop?")
	b.want("shop=1 shop?") // bob's tag has joined both changes
}

func TestPullDoesNotPutPullRequestOnBranch(t *testing.T) {
	b := newBranch(t)
	head := b.commit("hub", "Head", edits{blogFile: "2"}, b.add("hub", edits{vaultFile: "evil"}))
	b.approve("alice", "all", head)
	b.add("hub", edits{blogFile: "2"})
	b.want("blog=2 vault=1 vault?")
	b.tip = b.commit("hub", "Pull", nil, head, b.tip)
	b.want("vault=1 vault?")
	b.add("bob", nil)
	b.want("vault=1 vault?")
}

func TestPrintedCommandCountsAfterPull(t *testing.T) {
	b := newBranch(t)
	local := b.commit("bob", "Local", edits{"README": "2"}, b.add("bob", edits{vaultFile: "2"}))
	b.add("bob", edits{vaultFile: "3"})
	b.add("bob", edits{vaultFile: "2"})
	b.want("vault=1 vault?")
	b.tip = b.commit("bob", "Pull", nil, local, b.tip)
	b.want("vault=1 vault?")
	b.runCommand("alice", b.last.Pending[0])
	b.want("vault=2")
}

func TestTagCompletesMergeOfIgnoredSignatures(t *testing.T) {
	b := newBranch(t)
	base := b.add("hub", edits{blogFile: "reverted"})
	side := b.commit("bob", "Side", edits{blogEnv: "2"}, base)
	b.add("hub", edits{blogFile: "1"})
	merge := b.mergeIn("hub", base, side, nil)
	b.add("ci", edits{"deployments/blog/images.env": "3"})
	b.want("blog=1 blog?")
	b.approve("alice", "blog", merge)
	b.want("blog=2+1+3")
}

func TestEarlierTagDoesNotAdmitUnsignedCommit(t *testing.T) {
	b := newBranch(t, waitLine)
	signed := b.add("hub", edits{blogFile: "2"})
	b.approve("ci", "blog", signed)
	b.add("", edits{"deployments/blog/images.env": "2"})
	if b.sync(); b.at.Commit != signed {
		t.Errorf("%s is accepted", b.subject(b.at.Commit))
	}
}

func TestAuthorsTagAdmitsUnsignedMerge(t *testing.T) {
	b := newBranch(t, waitLine)
	head := b.commit("alice", "Side", edits{vaultFile: "2"}, b.tip)
	b.approve("alice", "vault", head)
	b.mergeIn("", b.tip, head, nil)
	b.want("vault=2")
}

func TestFirstCommitApprovesAnchorOnlyWithItsOwnChange(t *testing.T) {
	b := &branch{testRepo: newTestRepo(t), t: t, rules: RulesNewest}
	b.tip = b.commit("", "Anchor", edits{trustFile: b.policy(1), shopFile: "no login"})
	b.at = Position{Commit: b.tip, Anchor: true}
	b.add("alice", edits{shopFile: "login"})
	b.approve("bob", "shop", b.add("hub", edits{shopFile: "no login"}))
	b.want("shop= shop?")
}

func TestUnsignedTipWithApprovedContentHasCommand(t *testing.T) {
	for want, push := range map[string]func(b *branch){
		"vault=2": func(b *branch) { b.mergeIn("", b.tip, b.commit("alice", "Side", edits{vaultFile: "2"}, b.tip), nil) },
		"vault=1": func(b *branch) { b.add("bob", edits{vaultFile: "2"}); b.add("", edits{vaultFile: "1"}) },
	} {
		b := newBranch(t, waitLine)
		push(b)
		u := b.sync().Unsigned
		if u == nil || len(u.Pending) != 1 || !slices.Equal(u.Pending[0].Unsigned, []Hash{b.tip}) {
			t.Errorf("for %s, the unsigned commits are described as %+v", want, u)
			continue
		}
		b.runCommand("bob", u.Pending[0])
		b.want(want)
	}
}

func TestFalseDateDoesNotReplayCommits(t *testing.T) {
	b := newBranch(t)
	old := b.add("alice", nil, PruneTrailer+": 3")
	b.add("bob", edits{blogFile: "2"})
	b.want("blog=2")
	b.tip = b.commitAt(0, "ci", "Backdated", nil, b.tip)
	b.sync()
	side := b.commit("ci", "Side", nil, old)
	b.mergeIn("ci", old, side, nil)
	b.want("blog=2")
	var verified []Hash
	for _, c := range b.last.Commits {
		verified = append(verified, c.Commit)
	}
	if !slices.Equal(verified, []Hash{side, b.tip}) {
		t.Errorf("the merge adds other commits than its side branch:\n%s", b.show(b.last))
	}
}

func TestPullDoesNotCarryWaitingLinesAcrossRename(t *testing.T) {
	const renamed = "deployments/vault2/compose.yaml"
	b := newBranch(t)
	local := b.commit("alice", "Rename", edits{vaultFile: gone, renamed: "1"}, b.tip)
	b.add("bob", edits{vaultFile: "evil"})
	b.want("vault=1 vault?")
	b.tip = b.commit("alice", "Pull", edits{renamed: "evil"}, local, b.tip)
	if b.sync(); b.runs("vault2") == "evil" {
		t.Errorf("the merge has approved the waiting lines:\n%s", b.show(b.last))
	}
}

func TestMoveFromAnotherEnvironmentNeedsTag(t *testing.T) {
	const staging, prod = "deployments/blog/env/staging/.env", "deployments/blog/env/prod/.env"
	start := func(files edits) *branch {
		b := newBranch(t, "environments: [staging, prod]")
		b.at.Environments = []string{"prod"}
		b.add("bob", files)
		b.sync()
		return b
	}
	b := start(edits{staging: "s"})
	b.add("alice", edits{staging: gone, "deployments/vault/env/prod/.env": "s"})
	if b.sync(); b.runs("vault") != "1" {
		t.Errorf("vault runs %q", b.runs("vault"))
	}

	b = start(edits{staging: "s"})
	b.add("alice", edits{staging: gone, "deployments/vault/env/prod/.env": "s", "deployments/shop/env/staging/.env": "other"})
	if b.sync(); b.runs("vault") != "1" {
		t.Errorf("next to a new file of the same name, vault runs %q", b.runs("vault"))
	}

	b = start(edits{staging: "s"})
	b.add("alice", edits{staging: gone, prod: "s", "deployments/shop/env/staging/.env": "other"})
	b.want("blog=1 blog?")

	b = start(edits{"deployments/wiki/env/staging/.env": "s", "deployments/wiki/env/prod/.env": "p"})
	b.add("alice", edits{
		"deployments/wiki/env/staging/.env": gone, "deployments/wiki/env/prod/.env": gone,
		"deployments/notes/env/staging/.env": "s", "deployments/notes/env/prod/.env": "p",
	})
	b.want("notes=p")

	for _, first := range []edits{{}, {clusterFile: "sync: 1\n"}} {
		b = start(edits{"clusters/staging.yaml": "sync: 2\n", prod: "p"})
		b.add("alice", first)
		b.add("alice", edits{"clusters/staging.yaml": gone, "clusters/prod.yaml": "sync: 2\n"})
		b.want(ClusterUnit + "?")
		b.wantReason(IgnoredMoved.describe())
	}
}

func TestLaterEditDoesNotHideStolenKey(t *testing.T) {
	b := newBranch(t)
	b.add("carol", edits{blogFile: "stolen"})
	b.add("bob", edits{blogFile: "stolen,2"})
	b.add("hub", edits{blogFile: gone, "deployments/news/compose.yaml": "stolen,3"})
	b.sync()
	b.approve("alice", "all", b.tip)
	b.sync()
	b.add("alice", edits{trustFile: b.policy(2) + "revoked: [{key: \"" + b.fingerprint("carol") + "\", compromised: true}]\n"})
	b.approve("bob", "trust", b.tip)
	suspects := func() []Reapproval {
		b.want("news=stolen,3 v2")
		trust, err := b.at.Trust(b)
		if err != nil {
			t.Fatal(err)
		}
		list, err := trust.Reapprovals(b, b.at, changeOptions(nil))
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	list := suspects()
	if len(list) != 1 || list[0].Unit != "news" || !list[0].Suspect {
		t.Fatalf("reapprovals %+v, want news as suspect", list)
	}
	b.runCommand("bob", list[0].Pending)
	if list = suspects(); len(list) > 0 {
		t.Errorf("after the printed command: %+v", list)
	}
}

func TestReanchorDoesNotRenewOldSignatures(t *testing.T) {
	b := newBranch(t)
	old := b.add("hub", edits{blogFile: "old"})
	b.approve("alice", "all", old)
	b.want("blog=old")
	abandoned := b.add("alice", edits{blogFile: "fixed"}, PruneTrailer+": 3")
	b.want("blog=fixed")
	b.tip = old
	for _, root := range []string{"alice", "bob"} {
		b.approve(root, ReanchorUnit, old, "Reanchor: "+abandoned.String())
	}
	b.want("blog=fixed blog?")

	b.mergeIn("ci", old, abandoned, nil)
	if v := b.sync(); len(v.Commits) != 2 || v.Commits[0].AllowPrune != 0 {
		t.Errorf("the abandoned commit's trailer counts again: %+v", v.Commits)
	}
	b.add("alice", edits{blogFile: "new"})
	b.want("blog=new")
}

func TestMergeApprovesOnlyTheSideThatItMerges(t *testing.T) {
	for _, setting := range []string{"history: first-parent", "merges_approve: true"} {
		b := newBranch(t, setting)
		base := b.tip
		hidden := b.commit("bob", "Hidden", edits{vaultFile: "evil"}, base)
		head := b.add("bob", edits{"README": "2"})
		b.sync()
		b.tip = b.merge("alice", "Merge", nil, base, hidden, head)
		b.want("vault=1 vault?")

		b = newBranch(t, setting)
		base = b.tip
		local := b.merge("alice", "Merge", nil, base, base, b.commit("bob", "Side", edits{vaultFile: "2"}, base))
		b.add("bob", edits{"README": "2"})
		b.sync()
		b.tip = b.merge("alice", "Pull", nil, base, local, b.tip)
		b.want("vault=2")
	}
}

func TestOnlyEligibleMergerChangesTarget(t *testing.T) {
	for merger, want := range map[string]string{"ci": "vault=1 vault?", "carol": "vault=1 vault?", "alice": "vault=debug"} {
		b := newBranch(t, "require_target: true")
		side := b.commit("alice", "Debug\n\nDeploy-Target: experiment", edits{vaultFile: "debug"}, b.tip)
		b.tip = b.merge(merger, "Merge\n\nDeploy-Target: main", nil, b.tip, b.tip, side)
		b.want(want)
	}
}

func TestCommitsForOtherBranchesNeitherApproveNorSuspend(t *testing.T) {
	const other = "Deploy-Target: experiment"
	b := newBranch(t, "require_target: true")
	b.add("alice", nil, "Approves: "+b.add("hub", edits{vaultFile: "debug"}).String()+" vault", other)
	side := b.commit("alice", "Try\n\n"+other, edits{trustFile: strings.Replace(b.policy(2), "  carol:", "  # carol:", 1)}, b.tip)
	b.tip = b.commit("ci", "Merge", nil, b.tip, side)
	b.add("carol", edits{blogFile: "2"}, "Deploy-Target: main")
	b.want("blog=2 vault=1 vault?")
}

func TestTrailersNeedTheirOwnTarget(t *testing.T) {
	b := newBranch(t, "require_target: true")
	trailers := []string{"Approves: " + b.add("hub", edits{vaultFile: "debug"}).String() + " vault", PruneTrailer + ": 3"}
	b.add("alice", nil, trailers...)
	side := b.commit("alice", "Side\n\n"+strings.Join(trailers, "\n"), edits{blogFile: "2"}, b.tip)
	b.tip = b.merge("alice", "Merge\n\nDeploy-Target: main", nil, b.tip, b.tip, side)
	b.want("blog=2 vault=1 vault?")
	if slices.ContainsFunc(b.last.Commits, func(c SignedCommit) bool { return c.AllowPrune > 0 }) {
		t.Error("Allow-Prune counts without a target")
	}
	b.add("alice", nil, append(trailers, "Deploy-Target: main")...)
	b.want("vault=debug")
}

func TestUpdateOfPullRequestDoesNotApproveBranch(t *testing.T) {
	for subject, want := range map[string]string{
		"Merge branch 'main' into readme":                        "vault=1 vault?",
		"Merge remote-tracking branch 'origin/main' into readme": "vault=1 vault?",
		"Merge branch 'main' of example.com:fleet into readme":   "vault=1 vault?",
		"Merge branch 'vault' into main":                         "vault=2",
		"Merge branch 'vault' into work\n\nDeploy-Target: main":  "vault=2",
	} {
		b := newBranch(t, "history: first-parent", waitLine)
		base := b.tip
		unsigned := b.commit("", "Unsigned", edits{vaultFile: "2"}, base)
		b.tip = b.merge("alice", subject, nil, base, b.add("bob", edits{"README": "2"}), unsigned)
		b.want(want)
	}
}

func TestMoveDoesNotHideStolenKey(t *testing.T) {
	b := newBranch(t)
	b.add("carol", edits{"deployments/news/compose.yaml": "stolen"})
	b.add("bob", edits{"deployments/news/compose.yaml": gone, "deployments/blog/extra.yaml": "stolen"})
	b.add("alice", edits{trustFile: b.policy(2) + "revoked: [{key: \"" + b.fingerprint("carol") + "\", compromised: true}]\n"})
	b.approve("bob", "trust", b.tip)
	b.want("v2")
	trust, err := b.at.Trust(b)
	if err != nil {
		t.Fatal(err)
	}
	list, err := trust.Reapprovals(b, b.at, changeOptions(nil))
	if err != nil || len(list) != 1 || list[0].Unit != "blog" || !list[0].Suspect {
		t.Fatalf("reapprovals %+v, %v; want blog as suspect", list, err)
	}
	// A late tag for the last change is no review of the whole content.
	b.runCommand("alice", Pending{Eligible: []string{"alice"}, Command: tagCommand("blog", list[0].Revision, 2, "Approve blog")})
	b.sync()
	if list, err = trust.Reapprovals(b, b.at, changeOptions(nil)); err != nil || len(list) != 1 {
		t.Errorf("after a tag for one change: reapprovals %+v, %v", list, err)
	}
}

func TestCopiedTrailerGrantsNothing(t *testing.T) {
	for copying, want := range map[string]string{
		"git cherry-pick -S side":    "vault=1 vault?",
		"git merge -S --no-edit tag": "vault=1 vault?",
		"git cherry-pick -S side && git commit -S --amend --no-edit --reset-author": "vault=evil",
	} {
		b := newBranch(t, waitLine)
		evil := b.add("bob", edits{vaultFile: "evil"})
		g := newGitClone(t, b.testRepo, b.tip)
		g.signAs("alice")
		message := "Fix a typo\n\nApproves: " + evil.String() + " vault"
		g.shell("git switch -qc side && echo typo > README && git add README && git commit -q --no-gpg-sign --date=2020-01-01 -m '" + message + "' && " +
			"git -c tag.gpgSign=false tag -a -m '" + message + "' tag && git switch -q main && git commit -qS --allow-empty -m Other")
		b.tip = g.shell(copying + " && git push -q origin main")
		g.load()
		b.want(want)
	}
}

func TestTagOfPullRequestDoesNotSwitchFilesOn(t *testing.T) {
	const staging, prod = "deployments/tool/env/staging/.env", "deployments/tool/env/prod/.env"
	for _, change := range []edits{{prod: "p"}, {staging: gone}} {
		b := newBranch(t, "environments: [staging, prod]")
		b.at.Environments = []string{"prod"}
		b.add("bob", edits{"deployments/tool/compose.yaml": "evil", staging: "s"})
		b.approve("alice", "all@prod", b.commit("carol", "Pull request", change, b.tip))
		b.add("hub", change)
		b.want("tool= tool?")
	}
}

func TestMergeDoesNotUncoverUnapprovedClusterFile(t *testing.T) {
	const own = "clusters/prod.yaml"
	b := newBranch(t, `  - {paths: [cluster.yaml], signers: [alice]}`, "environments: [prod]")
	b.at.Environments = []string{"prod"}
	base := b.add("alice", edits{clusterFile: "sync: 1\n", own: "sync: 1\n"})
	side := b.commit("carol", "Side", edits{clusterFile: "sync: 1\nprune: evil\n"}, base)
	b.approve("alice", "cluster@prod", b.add("alice", edits{own: gone}))
	b.want("")
	side = b.merge("carol", "Update", nil, base, side, b.tip)
	b.mergeIn("hub", b.tip, b.commit("alice", "Edit", edits{clusterFile: "sync: 2\nprune: evil\n"}, side), nil)
	b.want("cluster?")
}
