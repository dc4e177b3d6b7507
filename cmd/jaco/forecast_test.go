package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	shopFile   = "deployments/shop/compose.yaml"
	shopImages = "deployments/shop/images.env"
	signHead   = "audit review --head pr --sign"
)

// withAndWithoutNode runs a test with the state of a node, and with a replay of the clone.
func withAndWithoutNode(t *testing.T, policy string, test func(t *testing.T, m *team), environments ...string) {
	for _, name := range []string{"node", "replay"} {
		t.Run(name, func(t *testing.T) {
			m := newTeam(t, policy, environments...)
			if name == "node" {
				m.serve()
			}
			test(t, m)
		})
	}
}

// checkPullRequest runs the check of the branch pr.
func (m *team) checkPullRequest(flags string) string {
	m.t.Helper()
	m.sh("git checkout -q pr")
	defer m.sh("git checkout -q main")
	return m.run("", "status plan --offline "+flags)
}

func TestReviewRefusesStaleTag(t *testing.T) {
	withAndWithoutNode(t, teamRules(1), func(t *testing.T, m *team) {
		m.propose(shopFile, "s/a0/a1/")
		wantParts(t, m.as("carol").run("y\n", signHead), "Pushed")
		fork := strings.TrimSpace(m.sh("git rev-parse main"))
		m.as("bot").edit(shopImages, "s/1/2/").push()
		for _, base := range []string{"origin/main", fork} {
			wantParts(t, m.checkPullRequest("--base "+base), "after a squash merge into origin/main", "shop waits: deployments/shop/compose.yaml: 0 of 1 approvals",
				"by carol does not count", "A new tag would not count", "git rebase origin/main", "!audit review", "!error")
		}
		m.sh("git update-ref refs/remotes/origin/main " + fork) // the reviewer has not fetched the bot's commit
		out := m.as("bob").run("y\n", signHead)
		wantParts(t, out, "Your tag would not count: the deployment has changed", "combine_approvals", "![y/N]", "error: nothing was signed")

		m.as("alice").sh("git checkout -q pr")
		m.obey(out)
		wantParts(t, m.as("bob").obey(m.checkPullRequest("--base origin/main")), "shop starts with 1 approval (bob)", "Pushed", "!uncertain")
		wantParts(t, m.checkPullRequest("--base origin/main -o json"), `"state": "approved"`)
		m.squash()
		m.wantWaiting()
	})
}

func TestReviewCountsApprovalsOfPullRequest(t *testing.T) {
	withAndWithoutNode(t, teamRules(2), func(t *testing.T, m *team) {
		m.propose(shopFile, "s/a0/a1/")
		wantParts(t, m.as("erin").run("y\n", signHead), "you (erin) cannot give an approval", "Ask alice or bob or carol", "!Pushed")
		wantParts(t, m.as("bob").run("y\n", signHead), "shop waits: deployments/shop/compose.yaml: 1 of 2 approvals (bob); waiting for alice or carol",
			"With a merge commit, which keeps the signature of alice, shop starts with 2 approvals (alice, bob).", "Pushed")
		wantParts(t, m.run("y\n", signHead), "you (bob) have already signed this change. Ask alice or carol.", "!Pushed")

		// A colleague's clone has not fetched bob's tag.
		m.sh("git for-each-ref --format='delete %(refname)' refs/tags refs/jaco | git update-ref --stdin")
		wantParts(t, m.as("carol").run("y\n", signHead), "shop starts with 2 approvals (bob, carol)", "Pushed")
		m.squash()
		m.wantWaiting()
	})
}

func TestReviewRefusesAuthorsSecondSignature(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.serve()
	m.as("alice").edit(shopFile, "s/a0/a1/").push()
	wantParts(t, m.run("y\n", "audit review shop --sign"), "1 of 2 approvals", "you (alice) have already signed this change. Ask bob or carol.", "!Pushed")
	wantParts(t, m.as("bob").run("", "audit review -o json"), `"state": "approved"`)
	wantParts(t, m.run("y\n", "audit review shop --sign"), "shop starts with 2 approvals (alice, bob)", "Pushed")
	m.wantWaiting()
}

func TestPipedAnswersAreForEachEnvironment(t *testing.T) {
	withAndWithoutNode(t, teamRules(1), func(t *testing.T, m *team) {
		m.propose(shopFile, "s/a0/a1/")
		wantParts(t, m.as("bob").run("n\ny\n", signHead), "Approve these changes of shop@prod, shop@staging?", "approve only shop@staging.",
			"shop@prod starts", "shop@staging starts", "Pushed the tag approve/shop@staging/", "!approve/shop@prod/")
		wantParts(t, m.checkPullRequest("--base origin/main"), "shop@prod waits", "shop@staging starts with 1 approval (bob)")
		m.squash()
		m.wantWaiting("shop")
	}, "prod", "staging")
}

// A script for 0.4.0 answers once, and a script for 0.5.0 answers each question.
func TestSingleAnswerApprovesEveryEnvironment(t *testing.T) {
	for input, waiting := range map[string][]string{"y\n": nil, "y": nil, "y\ny\ny\n": nil, "y\n\n": {"shop--staging"}, "n\n": {"shop", "shop--staging"}} {
		m := newTeam(t, teamRules(1), "prod", "staging")
		m.propose(shopFile, "s/a0/a1/")
		m.as("bob").run(input, signHead)
		m.squash()
		m.wantWaiting(waiting...)
	}
}

func TestPolicyReviewListsReleases(t *testing.T) {
	withAndWithoutNode(t, teamRules(1), func(t *testing.T, m *team) {
		m.as("erin").edit(shopFile, "s/a0/experiment/").push()
		m.commit(t, m.keys["alice"], map[string]string{"deployments/probe/compose.yaml": "services: {probe: {image: probe:1, privileged: true}}\n"})
		m.commit(t, m.keys["alice"], map[string]string{"deployments/other/compose.yaml": "services: {other: {image: other:1, privileged: true}}\n"})
		m.push()
		m.propose("trust.yaml", `s/^version: 1/version: 2\nallow: [{deployment: probe, privileges: [privileged]}]/; s/bob, carol/bob, carol, erin/`)
		releases := []string{
			"This also releases shop", "the waiting change starts with 1 approval (erin)", "erin  Edit " + shopFile, "a0 → experiment",
			"This also releases probe", "the new policy allows a revision that the current policy refuses", "!releases other",
		}
		out := m.as("root").run("y\n", signHead)
		wantParts(t, out, append(releases, "only after it is on the branch", "!Pushed")...)
		m.squash()
		m.wantWaiting("shop", "trust")
		if strings.HasSuffix(t.Name(), "replay") {
			m.serve()
		}
		wantParts(t, m.as("root").obey(out), append(releases, "trust takes effect with 1 approval (root)", "shop: this also releases the change", "Pushed")...)
		m.wantWaiting()
	})
}

func TestFirstRootSignerSeesReleases(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.serve()
	m.as("root").edit("trust.yaml", `s/^version: 1/version: 2/; s/signers: \[root\]/threshold: 1, signers: [root, carol]/`).push()
	m.edit("trust.yaml", `s/^version: 2/version: 3/; s/threshold: 1/threshold: 2/`).push()
	wantParts(t, m.as("carol").run("y\n", "audit review trust --sign"), "The new policy releases no waiting or refused change.", "Pushed")
	m.as("alice").edit(shopFile, "s/a0/a1/").push()
	m.edit("trust.yaml", "s/^version: 3/version: 4/; s/approvals: 2/approvals: 1/").push()
	wantParts(t, m.as("root").run("y\n", "audit review trust --sign"), "This also releases shop", "trust waits", "1 of 2", "Pushed")
	m.wantWaiting("shop", "trust")
}

func TestPolicyReviewNamesOutdatedDeployments(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.serve()
	m.as("alice").edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").push()
	wantParts(t, m.as("root").run("y\n", "audit review trust --sign"), "then need a new approval: shop", "Pushed")
}

func TestReviewUsesPolicyInForce(t *testing.T) {
	for name, script := range map[string]string{
		"swapped names": "s/^version: 1/version: 2/; s/^  alice:/  x:/; s/^  erin:/  alice:/; s/^  x:/  erin:/",
		"typo":          "s/^version: 1/version: 2\\nalow: []/",
	} {
		t.Run(name, func(t *testing.T) {
			m := newTeam(t, teamRules(2))
			m.as("erin").edit(shopFile, "s/a0/a1/").sh("git checkout -qb pr")
			m.edit(shopFile, "s/b0/b1/").sh("git checkout -q main")
			m.edit("trust.yaml", script).push()
			byErin := []string{"  erin  Edit", "!alice  Edit", "!error"}
			wantParts(t, m.as("bob").run("", "audit review --head pr"), append(byErin, "version 1 applies here")...)
			wantParts(t, m.checkPullRequest("--base origin/main"), "shop waits", "!alow")
			reader := m.limitedReader("shop")
			wantParts(t, m.run("", "audit review --head pr"+reader), append(byErin, "An earlier change on the branch", "!uncertain")...)
			wantParts(t, m.run("", "audit review shop"+reader), append(byErin, "shop waits", "(bob, erin signed", "!uncertain")...)
			wantParts(t, m.run("", "audit review shop --rollback"+reader), "no earlier revision has run")
		})
	}
}

func TestReplayFollowsPolicyChanges(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.sh("git branch behind")
	m.as("root").edit("trust.yaml", "s/^version: 1/version: 2/; s/bob, carol/bob, carol, erin/").push()
	m.as("alice").sh("git reset -q --hard behind")
	m.edit(shopFile, "s/b0/b1/").sh("git pull -q --no-rebase origin main")
	m.push()
	m.wantWaiting()

	// carol has left, and the cluster had accepted her commit before.
	m.as("carol").edit(shopFile, "s/b1/b2/").push()
	m.as("root").edit("trust.yaml", fmt.Sprintf("s/^version: 2/version: 3/; s/^  carol: {/&valid_until: %s, /", time.Now().Add(-time.Hour).UTC().Format(time.RFC3339))).push()
	m.propose(shopFile, "s/a0/a1/")
	wantParts(t, m.as("carol").run("y\n", signHead), "revoked, suspended or expired", "!Pushed")
	wantParts(t, m.as("erin").run("y\n", signHead), "shop starts with 1 approval (erin)", "Pushed", "!uncertain")
	m.squash()
	m.wantWaiting()
}

func TestUncertainReviewSigns(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.sh("git push -q origin :refs/tags/approve/all/1") // the node keeps the approval
	m.propose(shopFile, "s/a0/a1/")
	wantParts(t, m.as("bob").run("y\n", signHead), "This is uncertain: this clone lacks approvals for earlier changes", "Pushed")
	wantParts(t, m.run("y\n", signHead), "already signed", "This is uncertain", "Pushed")
	wantParts(t, m.as("carol").run("y\n", signHead), "shop starts with 2 approvals", "Pushed")
	m.squash()
	m.wantWaiting()
}

func TestReviewNamesEarlierWaitingChange(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.serve()
	m.as("erin").edit(shopFile, "s/b0/b1/").push()
	m.propose(shopFile, "s/a0/a1/")
	out := m.as("bob").run("y\n", signHead)
	wantParts(t, out, "shop waits", "An earlier change on the branch", "Pushed")
	wantParts(t, m.obey(out), "Pushed")
	m.sync()
	m.squash()
	m.wantWaiting()
}

func TestTagOfUnknownKeyIsVerifiedBeforePush(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.propose(shopFile, "s/a0/a1/")
	m.keys["stranger"] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), "stranger", "ed25519"))
	wantParts(t, m.as("stranger").run("y\n", signHead), "is not listed in trust.yaml", "![y/N]")
	withoutPublicKey := func(name string) *team {
		m.as(name).sh(fmt.Sprintf("cp %s .git/key && git config user.signingkey $PWD/.git/key", m.keys[name].Private))
		return m
	}
	wantParts(t, withoutPublicKey("stranger").run("y\n", signHead), "Without your approval", "does not accept its signature", "!Pushed")
	wantParts(t, withoutPublicKey("bob").run("y\n", signHead), "1 of 2 approvals (bob)", "Pushed")
	wantParts(t, m.run("y\n", signHead), "already signed", "was not pushed")
	if tags := strings.Fields(m.sh("git tag --list 'approve/shop/*'")); len(tags) != 1 {
		t.Errorf("the clone has the tags %q", tags)
	}
}

func TestConfiguredKey(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.run("", "version") // sets git's environment
	repo := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), m.Dir, nil))
	defer repo.Close()
	alice := m.keys["alice"]
	m.as("alice")
	for _, value := range []string{alice.Private, alice.Private + ".pub", "key::" + strings.TrimSpace(alice.Public)} {
		if m.sh("git config user.signingkey '" + value + "'"); repo.ConfiguredKey(t.Context()) != alice.Fingerprint {
			t.Errorf("no key for %s", value)
		}
	}
	m.keys["dave"] = rig.Must[*rig.Key](t)(m.git.NewOpenPGPKey(t.Context(), "dave", "ed25519", time.Time{}))
	if m.as("dave"); repo.ConfiguredKey(t.Context()) != m.keys["dave"].Fingerprint {
		t.Error("no key for OpenPGP")
	}
}

func TestUnsignedCommitIsAdmittedByReview(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.serve()
	m.sh("git config commit.gpgsign false")
	m.edit(shopFile, "s/a0/a1/").push()
	wantParts(t, m.as("bob").run("y\n", "audit review shop --sign"), "1 of 2 approvals (bob)", "Pushed", "!uncertain")
	m.wantWaiting("shop")
}

func TestBlockingTagHasRemedy(t *testing.T) {
	for name, block := range map[string]string{
		"on origin": "git push -q origin main:refs/tags/approve/shop",
		"fetched":   "git tag approve/shop && git push -q origin approve/shop",
	} {
		t.Run(name, func(t *testing.T) {
			m := newTeam(t, teamRules(1))
			m.propose(shopFile, "s/a0/a1/")
			m.sh(block)
			out := m.as("bob").run("y\n", signHead)
			wantParts(t, out, "The existing tag approve/shop blocks")
			m.sh(out[strings.LastIndex(out, "\n"):])
			wantParts(t, m.run("y\n", signHead), "Pushed", "!uncertain")
		})
	}
}

func TestCheckOfIneligibleAuthor(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.sh("git checkout -qb pr")
	m.as("erin").edit(shopFile, "s/a0/a1/")
	wantParts(t, m.checkPullRequest("--base origin/main"), "0 of 2 approvals", "!keeps the signature", "!error")
	m.sh("git checkout -q main")
	m.as("bot").edit(shopImages, "s/1/2/").push()
	wantParts(t, m.checkPullRequest("--base origin/main"), "A new tag would not count: the deployment has changed", "!does not count")
}

func TestReviewWithCombinedApprovals(t *testing.T) {
	withAndWithoutNode(t, "combine_approvals: true\n"+teamRules(2), func(t *testing.T, m *team) {
		m.propose(shopFile, "s/a0/a1/")
		m.as("bot").edit("deployments/shop/env/prod/images.env", "s/1/2/").push()
		wantParts(t, m.checkPullRequest("--base origin/main"), "0 of 2 approvals", "One tag is enough", "!With a merge commit")
		wantParts(t, m.as("bob").run("y\n", signHead), "shop@prod starts with 2 approvals (alice, bob)", "Pushed", "!uncertain")
		m.squash()
		m.wantWaiting()

		m.propose(shopFile, "s/b0/b1/")
		wantParts(t, m.as("bob").run("y\n", signHead), "Pushed")
		m.as("bob").edit(shopFile, "s/Q: q/Q: x/").sh("git revert --no-edit HEAD")
		m.push()
		out := m.checkPullRequest("--base origin/main")
		wantParts(t, out, "shop@prod waits", "by bob does not count: the branch has changed the same or adjacent lines")
		wantParts(t, m.as("carol").run("y\n", signHead), "Your tag would not count: the branch has changed the same or adjacent lines", "!Pushed")
		m.as("alice").sh("git checkout -q pr")
		m.obey(out)
		wantParts(t, m.as("bob").obey(m.checkPullRequest("--base origin/main")), "shop@prod starts with 2 approvals (alice, bob)", "Pushed")
		m.squash()
		m.wantWaiting()

		m.propose(shopFile, "s/b1/b2/")
		m.as("bob").edit(shopFile, "s/b1/b3/").push()
		m.as("carol").sh("git tag -s -m Approve approve/shop@prod/2 && git push -q origin approve/shop@prod/2")
		m.wantWaiting()
		wantParts(t, m.run("y\n", signHead), "the pull request conflicts with origin/main", "!Pushed")
	}, "prod")
}

func TestReviewWarnsOfRebaseAfterFixup(t *testing.T) {
	m := newTeam(t, "combine_approvals: true\n"+teamRules(1))
	m.propose(shopFile, "s/a0/a1/")
	wantParts(t, m.as("bob").run("y\n", signHead), "Pushed", "!rebase button")
	m.sh("git checkout -q pr")
	m.as("alice").edit(shopFile, "s/a1/a2/").sh("git checkout -q main")
	wantParts(t, m.as("bob").run("y\n", signHead), "Do not use the rebase button", "Pushed")
	m.squash()
	m.wantWaiting()
}

func TestPlanOfDivergedHeadReadsTheMerge(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.propose(shopFile, "s/a0/a1/")
	m.as("bot").edit(shopImages, "s/1/2/").push()
	accepted := rig.Must[signing.Hash](t)(signing.ParseHash(strings.TrimSpace(m.sh("git rev-parse main"))))
	dir := strings.TrimSpace(m.sh("git rev-parse --show-toplevel"))
	read := func() (text string) {
		for _, f := range rig.Must[[]preview.File](t)(cli.ReadMerge(t.Context(), dir, accepted)) {
			text += string(f.Data)
		}
		return text
	}
	if text := read(); text != "" {
		t.Errorf("on the branch itself: %s", text)
	}
	m.sh("git checkout -q pr")
	wantParts(t, read(), "a1", strings.TrimSpace(m.sh("git show main:"+shopImages)))
	m.sh("sed -i s/b0/b1/ " + shopFile)
	wantParts(t, read(), "a1", "b1", "TAG=2")
}

func TestCheckNamesIgnoredTagsOfUnsignedSquash(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.as("root").edit("trust.yaml", "s/^version: 1/version: 2/; /^  hub:/d").push()
	m.propose(shopFile, "s/a0/a1/")
	wantParts(t, m.as("bob").run("y\n", signHead), "after a squash merge", "shop starts with 1 approval (bob)", "Pushed")
	m.as("bot").edit(shopImages, "s/1/2/").push()
	wantParts(t, m.checkPullRequest("--base origin/main"), "by bob does not count", "With a merge commit that the author signs")
}

func TestReviewApprovesAgain(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.serve()
	m.as("root").edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").push()
	wantParts(t, m.as("alice").run("y\n", "audit review --sign"), "All files of shop", "you (alice) have already signed", "Ask carol.", "!Pushed")
	wantParts(t, m.as("carol").run("y\n", "audit review --sign"), "shop is approved again", "Approve shop again?", "Pushed")
	m.sync()
	wantParts(t, m.run("", "audit review"), "Nothing to approve")
}
