package approve_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// withAndWithoutNode runs a test with the state of a node, and with a replay of the clone.
func withAndWithoutNode(t *testing.T, policy string, test func(t *testing.T, m *clitest.Team), environments ...string) {
	for _, name := range []string{"node", "replay"} {
		t.Run(name, func(t *testing.T) {
			m := clitest.NewTeam(t, policy, environments...)
			if name == "node" {
				m.Serve()
			}
			test(t, m)
		})
	}
}

// checkPullRequest runs the check of the branch pr.
func checkPullRequest(m *clitest.Team, flags string) string {
	m.T.Helper()
	m.Sh("git checkout -q pr")
	defer m.Sh("git checkout -q main")
	return m.Run("", "status plan --offline "+flags)
}

func TestReviewRefusesStaleTag(t *testing.T) {
	withAndWithoutNode(t, clitest.TeamRules(1), func(t *testing.T, m *clitest.Team) {
		m.Propose(clitest.ShopFile, "s/a0/a1/")
		wantParts(t, m.As("carol").Run("y\n", clitest.SignHead), "Pushed")
		fork := strings.TrimSpace(m.Sh("git rev-parse main"))
		m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
		for _, base := range []string{"origin/main", fork} {
			wantParts(t, checkPullRequest(m, "--base "+base), "after a squash merge into origin/main",
				"shop waits: alice or bob or carol must approve it",
				"by carol does not count", "A new tag would not count", "git rebase origin/main", "!audit review", "!error")
		}
		m.Sh("git update-ref refs/remotes/origin/main " + fork) // the reviewer has not fetched the bot's commit
		out := m.As("bob").Run("y\n", clitest.SignHead)
		wantParts(t, out, "Your tag would not count: the deployment has changed", "combine_approvals", "![y/N]", "error: nothing was signed")

		m.As("alice").Sh("git checkout -q pr")
		m.Obey(out)
		wantParts(t, m.As("bob").Obey(checkPullRequest(m, "--base origin/main")), "shop starts with 1 approval (bob)",
			"Pushed", "!uncertain")
		wantParts(t, checkPullRequest(m, "--base origin/main -o json"), `"state": "approved"`)
		m.Squash()
		m.WantWaiting()
	})
}

func TestReviewCountsApprovalsOfPullRequest(t *testing.T) {
	withAndWithoutNode(t, clitest.TeamRules(2), func(t *testing.T, m *clitest.Team) {
		m.Propose(clitest.ShopFile, "s/a0/a1/")
		wantParts(t, m.As("erin").Run("y\n", clitest.SignHead), "you (erin) cannot give an approval", "Ask alice or bob or carol", "!Pushed")
		wantParts(t, m.As("bob").Run("y\n", clitest.SignHead),
			"shop waits: alice or carol must approve it",
			"With a merge commit, which keeps the signature of alice, shop starts with 2 approvals (alice, bob).", "Pushed")
		wantParts(t, m.Run("y\n", clitest.SignHead), "you (bob) have already signed this change. Ask alice or carol.",
			"!Pushed")

		// A colleague's clone has not fetched bob's tag.
		m.Sh("git for-each-ref --format='delete %(refname)' refs/tags refs/jaco | git update-ref --stdin")
		wantParts(t, m.As("carol").Run("y\n", clitest.SignHead), "shop starts with 2 approvals (bob, carol)", "Pushed")
		m.Squash()
		m.WantWaiting()
	})
}

func TestReviewRefusesAuthorsSecondSignature(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.As("alice").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	wantParts(t, m.Run("y\n", "audit review shop --sign"),
		"You have signed the change of shop. It waits for bob or carol.", "![y/N]", "!Pushed")
	wantParts(t, m.Run("", "audit review shop -o wide"), "1 of 2 approvals",
		"you (alice) have already signed this change. Ask bob or carol.")
	wantParts(t, m.As("bob").Run("", "audit review -o json"), `"state": "approved"`)
	wantParts(t, m.Run("y\n", "audit review shop --sign"), "shop starts with 2 approvals (alice, bob)", "Pushed")
	m.WantWaiting()
}

func TestPullRequestIsApprovedForOneEnvironment(t *testing.T) {
	withAndWithoutNode(t, clitest.TeamRules(1), func(t *testing.T, m *clitest.Team) {
		m.Propose(clitest.ShopFile, "s/a0/a1/")
		wantParts(t, m.As("bob").Run("n\n", clitest.SignHead), "shop@prod and shop@staging start with", "!Pushed")
		wantParts(t, m.Run("y\n", clitest.SignHead+" shop@staging"), "Pushed the tag approve/shop@staging/")
		wantParts(t, checkPullRequest(m, "--base origin/main"), "shop@prod waits",
			"shop@staging starts with 1 approval (bob)")
		m.Squash()
		m.WantWaiting("shop")
	}, "prod", "staging")
}

func TestPolicyReviewListsReleases(t *testing.T) {
	withAndWithoutNode(t, clitest.TeamRules(1), func(t *testing.T, m *clitest.Team) {
		m.As("erin").Edit(clitest.ShopFile, "s/a0/experiment/").Push()
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/probe/compose.yaml": "services: {probe: {image: probe:1, privileged: true}}\n"})
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/other/compose.yaml": "services: {other: {image: other:1, privileged: true}}\n"})
		m.Push()
		m.Propose("trust.yaml", `s/^version: 1/version: 2\nallow: [{deployment: probe, privileges: [privileged]}]/; s/bob, carol/bob, carol, erin/`)
		releases := []string{
			"This also releases shop", "the waiting change starts with 1 approval (erin)", "erin  Edit " + clitest.ShopFile, "a0 → experiment",
			"This also releases probe", "the new policy allows a revision that the current policy refuses", "!releases other",
		}
		out := m.As("root").Run("", "audit review --head pr")
		wantParts(t, out, releases...)
		wantParts(t, m.Run("y\n", clitest.SignHead), "only after it is on the branch", "!Pushed")
		m.Squash()
		m.WantWaiting("shop", "trust")
		if strings.HasSuffix(t.Name(), "replay") {
			m.Serve()
		}
		wantParts(t, m.As("root").Obey(out), append(releases, "trust takes effect with 1 approval (root)", "shop: this also releases the change", "Pushed")...)
		m.WantWaiting()
	})
}

func TestFirstRootSignerSeesReleases(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.As("root").Edit("trust.yaml", `s/^version: 1/version: 2/; s/signers: \[root\]/threshold: 1, signers: [root, carol]/`).Push()
	m.Edit("trust.yaml", `s/^version: 2/version: 3/; s/threshold: 1/threshold: 2/`).Push()
	wantParts(t, m.As("carol").Run("y\n", "audit review trust --sign -o wide"),
		"The new policy releases no waiting or refused change.", "Pushed")
	m.As("alice").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.Edit("trust.yaml", "s/^version: 3/version: 4/; s/approvals: 2/approvals: 1/").Push()
	wantParts(t, m.As("root").Run("y\n", "audit review trust --sign"), "This also releases shop",
		"trust waits: carol must approve it", "Pushed")
	m.WantWaiting("shop", "trust")
}

func TestPolicyReviewNamesOutdatedDeployments(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.As("alice").Edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").Push()
	wantParts(t, m.As("root").Run("y\n", "audit review trust --sign"), "then need a new approval: shop", "Pushed")
}

func TestReviewUsesPolicyInForce(t *testing.T) {
	for name, script := range map[string]string{
		"swapped names": "s/^version: 1/version: 2/; s/^  alice:/  x:/; s/^  erin:/  alice:/; s/^  x:/  erin:/",
		"typo":          "s/^version: 1/version: 2\\nalow: []/",
	} {
		t.Run(name, func(t *testing.T) {
			m := clitest.NewTeam(t, clitest.TeamRules(2))
			m.As("erin").Edit(clitest.ShopFile, "s/a0/a1/").Sh("git checkout -qb pr")
			m.Edit(clitest.ShopFile, "s/b0/b1/").Sh("git checkout -q main")
			m.Edit("trust.yaml", script).Push()
			byErin := []string{"  erin  Edit", "!alice  Edit", "!error"}
			wantParts(t, m.As("bob").Run("", "audit review --head pr"), append(byErin, "version 1 applies here")...)
			wantParts(t, checkPullRequest(m, "--base origin/main"), "shop waits", "!alow")
			reader := m.LimitedReader("shop")
			wantParts(t, m.Run("", "audit review --head pr"+reader), append(byErin, "An earlier change on the branch", "!uncertain")...)
			wantParts(t, m.Run("", "audit review shop"+reader), append(byErin, "shop waits", "(bob, erin signed", "!uncertain")...)
			wantParts(t, m.Run("", "audit review shop --rollback"+reader), "no earlier revision has run")
		})
	}
}

func TestReplayFollowsPolicyChanges(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Sh("git branch behind")
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; s/bob, carol/bob, carol, erin/").Push()
	m.As("alice").Sh("git reset -q --hard behind")
	m.Edit(clitest.ShopFile, "s/b0/b1/").Sh("git pull -q --no-rebase origin main")
	m.Push()
	m.WantWaiting()

	// carol has left, and the cluster had accepted her commit before.
	m.As("carol").Edit(clitest.ShopFile, "s/b1/b2/").Push()
	m.As("root").Edit("trust.yaml", fmt.Sprintf("s/^version: 2/version: 3/; s/^  carol: {/&valid_until: %s, /", time.Now().Add(-time.Hour).UTC().Format(time.RFC3339))).Push()
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	wantParts(t, m.As("carol").Run("y\n", clitest.SignHead), "revoked, suspended or expired", "!Pushed")
	wantParts(t, m.As("erin").Run("y\n", clitest.SignHead), "shop starts with 1 approval (erin)", "Pushed", "!uncertain")
	m.Squash()
	m.WantWaiting()
}

func TestUncertainReviewSigns(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Sh("git push -q origin :refs/tags/approve/all/1") // the node keeps the approval
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "This is uncertain: this clone lacks approvals for earlier changes", "Pushed")
	wantParts(t, m.Run("y\n", clitest.SignHead), "already signed", "This is uncertain", "Pushed")
	wantParts(t, m.As("carol").Run("y\n", clitest.SignHead), "shop starts with 2 approvals", "Pushed")
	m.Squash()
	m.WantWaiting()
}

func TestReviewNamesEarlierWaitingChange(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Serve()
	m.As("erin").Edit(clitest.ShopFile, "s/b0/b1/").Push()
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	out := m.As("bob").Run("y\n", clitest.SignHead)
	wantParts(t, out, "shop waits", "An earlier change on the branch", "Pushed")
	wantParts(t, m.Obey(out), "Pushed")
	m.Sync()
	m.Squash()
	m.WantWaiting()
}

func TestTagOfUnknownKeyIsVerifiedBeforePush(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	m.Keys["stranger"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "stranger", "ed25519"))
	wantParts(t, m.As("stranger").Run("y\n", clitest.SignHead), "is not listed in trust.yaml", "![y/N]")
	withoutPublicKey := func(name string) *clitest.Team {
		m.As(name).Sh(fmt.Sprintf("cp %s .git/key && git config user.signingkey $PWD/.git/key", m.Keys[name].Private))
		return m
	}
	wantParts(t, withoutPublicKey("stranger").Run("y\n", clitest.SignHead), "Without your approval", "does not accept its signature", "!Pushed")
	wantParts(t, withoutPublicKey("bob").Run("y\n", clitest.SignHead),
		"shop waits: alice or carol must approve it", "Pushed")
	wantParts(t, m.Run("y\n", clitest.SignHead), "already signed", "was not pushed")
	if tags := strings.Fields(m.Sh("git tag --list 'approve/shop/*'")); len(tags) != 1 {
		t.Errorf("the clone has the tags %q", tags)
	}
}

func TestConfiguredKey(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Run("", "version") // sets git's environment
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), &cli.Flags{}, m.Dir))
	defer repo.Close()
	alice := m.Keys["alice"]
	m.As("alice")
	for _, value := range []string{alice.Private, alice.Private + ".pub", "key::" + strings.TrimSpace(alice.Public)} {
		if m.Sh("git config user.signingkey '" + value + "'"); repo.ConfiguredKey(t.Context()) != alice.Fingerprint {
			t.Errorf("no key for %s", value)
		}
	}
	m.Keys["dave"] = rig.Must[*rig.Key](t)(m.GitHome.NewOpenPGPKey(t.Context(), "dave", "ed25519", time.Time{}))
	if m.As("dave"); repo.ConfiguredKey(t.Context()) != m.Keys["dave"].Fingerprint {
		t.Error("no key for OpenPGP")
	}
}

func TestUnsignedCommitIsAdmittedByReview(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.Sh("git config commit.gpgsign false")
	m.Edit(clitest.ShopFile, "s/a0/a1/").Push()
	const advice = "configure the forge to sign edits"
	wantParts(t, m.As("bob").Run("", "audit review shop -o wide"), advice, "1 of 2 approvals (bob)")
	wantParts(t, m.Run("y\n", "audit review shop --sign"), "NOT SIGNED (unsigned: no signature found)", "!"+advice,
		"shop waits: alice or carol must approve it", "Pushed", "!uncertain")
	m.WantWaiting("shop")
}

func TestBlockingTagHasRemedy(t *testing.T) {
	for name, block := range map[string]string{
		"on origin": "git push -q origin main:refs/tags/approve/shop",
		"fetched":   "git tag approve/shop && git push -q origin approve/shop",
	} {
		t.Run(name, func(t *testing.T) {
			m := clitest.NewTeam(t, clitest.TeamRules(1))
			m.Propose(clitest.ShopFile, "s/a0/a1/")
			m.Sh(block)
			out := m.As("bob").Run("y\n", clitest.SignHead)
			wantParts(t, out, "The existing tag approve/shop blocks")
			m.Sh(out[strings.LastIndex(out, "\n"):])
			wantParts(t, m.Run("y\n", clitest.SignHead), "Pushed", "!uncertain")
		})
	}
}

func TestCheckOfIneligibleAuthor(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Sh("git checkout -qb pr")
	m.As("erin").Edit(clitest.ShopFile, "s/a0/a1/")
	wantParts(t, checkPullRequest(m, "--base origin/main"), "shop waits: 2 of alice, bob, carol must approve it",
		"!keeps the signature", "!error")
	m.Sh("git checkout -q main")
	m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
	wantParts(t, checkPullRequest(m, "--base origin/main"), "A new tag would not count: the deployment has changed",
		"!does not count")
}

func TestReviewWithCombinedApprovals(t *testing.T) {
	withAndWithoutNode(t, "combine_approvals: true\n"+clitest.TeamRules(2), func(t *testing.T, m *clitest.Team) {
		m.Propose(clitest.ShopFile, "s/a0/a1/")
		m.As("bot").Edit("deployments/shop/env/prod/images.env", "s/1/2/").Push()
		wantParts(t, checkPullRequest(m, "--base origin/main"),
			"shop@prod waits: 2 of alice, bob, carol must approve it",
			"One tag is enough", "!With a merge commit")
		wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "shop@prod starts with 2 approvals (alice, bob)", "Pushed", "!uncertain")
		m.Squash()
		m.WantWaiting()

		m.Propose(clitest.ShopFile, "s/b0/b1/")
		wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "Pushed")
		m.As("bob").Edit(clitest.ShopFile, "s/Q: q/Q: x/").Sh("git revert --no-edit HEAD")
		m.Push()
		out := checkPullRequest(m, "--base origin/main")
		wantParts(t, out, "shop@prod waits", "by bob does not count: the branch has changed the same or adjacent lines")
		wantParts(t, m.As("carol").Run("y\n", clitest.SignHead), "Your tag would not count: the branch has changed the same or adjacent lines", "!Pushed")
		m.As("alice").Sh("git checkout -q pr")
		m.Obey(out)
		wantParts(t, m.As("bob").Obey(checkPullRequest(m, "--base origin/main")),
			"shop@prod starts with 2 approvals (alice, bob)", "Pushed")
		m.Squash()
		m.WantWaiting()

		m.Propose(clitest.ShopFile, "s/b1/b2/")
		m.As("bob").Edit(clitest.ShopFile, "s/b1/b3/").Push()
		m.As("carol").Sh("git tag -s -m Approve approve/shop@prod/2 && git push -q origin approve/shop@prod/2")
		m.WantWaiting()
		wantParts(t, m.Run("y\n", clitest.SignHead), "the pull request conflicts with origin/main", "!Pushed")
	}, "prod")
}

func TestReviewWarnsOfRebaseAfterFixup(t *testing.T) {
	m := clitest.NewTeam(t, "combine_approvals: true\n"+clitest.TeamRules(1))
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "Pushed", "!rebase button")
	m.Sh("git checkout -q pr")
	m.As("alice").Edit(clitest.ShopFile, "s/a1/a2/").Sh("git checkout -q main")
	wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "Do not use the rebase button", "Pushed")
	m.Squash()
	m.WantWaiting()
}

func TestPlanOfDivergedHeadReadsTheMerge(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
	accepted := rig.Must[signing.Hash](t)(signing.ParseHash(strings.TrimSpace(m.Sh("git rev-parse main"))))
	dir := strings.TrimSpace(m.Sh("git rev-parse --show-toplevel"))
	read := func() (text string) {
		for _, f := range rig.Must[[]dryrun.File](t)(cli.ReadMerge(t.Context(), &cli.Flags{}, dir, "main", accepted)) {
			text += string(f.Data)
		}
		return text
	}
	if text := read(); text != "" {
		t.Errorf("on the branch itself: %s", text)
	}
	m.Sh("git checkout -q pr")
	wantParts(t, read(), "a1", strings.TrimSpace(m.Sh("git show main:"+clitest.ShopImages)))
	m.Sh("sed -i s/b0/b1/ " + clitest.ShopFile)
	wantParts(t, read(), "a1", "b1", "TAG=2")
}

func TestCheckNamesIgnoredTagsOfUnsignedSquash(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; /^  hub:/d").Push()
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "after a squash merge", "shop starts with 1 approval (bob)",
		"Pushed")
	m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
	wantParts(t, checkPullRequest(m, "--base origin/main"), "by bob does not count",
		"With a merge commit that the author signs")
}

func TestReviewApprovesAgain(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").Push()
	wantParts(t, m.As("alice").Run("y\n", "audit review --sign"), "!All files of shop",
		"You have signed the change of shop. It waits for carol.", "!Pushed")
	wantParts(t, m.As("carol").Run("y\n", "audit review --sign"), "All files of shop", "shop is approved again", "Approve shop again?", "Pushed")
	m.Sync()
	wantParts(t, m.Run("", "audit review"), "Nothing to approve")
}

func TestOneTagApprovesAChangeAndARenewal(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	const removeBob = "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/"
	m.As("root").Edit("trust.yaml", removeBob).Push()
	m.Commit(t, m.Keys["alice"], map[string]string{
		"deployments/docs/compose.yaml": "services: {web: {image: web:1}}\n",
	})
	m.Push()
	m.WantWaiting("docs")
	if len(m.Node.Outdated) != 1 {
		t.Fatalf("only shop should need a new approval: %+v", m.Node.Outdated)
	}

	clitest.WantOnce(t, m.As("carol").Run("y\n", "audit review --sign"), "docs starts", "shop is approved again",
		"[y/N]", "Pushed the tag", "approve/_list/")
	m.WantWaiting()
	if len(m.Node.Outdated) > 0 {
		t.Errorf("the tag has not renewed %+v", m.Node.Outdated)
	}
}
