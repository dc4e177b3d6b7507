package approve_test

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// newTeamWithEnvironments returns a team with two approvals, in which erin may not approve production.
func newTeamWithEnvironments(t *testing.T) *clitest.Team {
	t.Helper()
	const erin = "  - {paths: [\"deployments/*/compose.yaml\"], environments: [staging, test], approvals: 2, signers: [alice, bob, carol, erin]}\n"
	m := clitest.NewTeam(t, clitest.TeamRules(2)+erin, "prod", "staging", "test")
	m.Node.OnRefresh = m.Sync
	m.Serve()
	return m
}

func TestOneChangeTakesOneTag(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.As("alice").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.As("bot").Edit("deployments/shop/env/test/images.env", "s/1/2/").Push()
	m.Commit(t, m.Keys["alice"], map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: 'blog:1'}}\n"})
	m.Push()
	wantParts(t, m.As("bob").Run("", "audit review"), "Change of blog@prod, which is new", "To approve it, run: jaco audit review blog@prod --sign")

	out := m.Run("y\n", "audit review shop --sign")
	clitest.WantOnce(t, out, "Change of shop@prod, shop@staging, shop@test\n", "+      A: a1", "a0 → a1", "[y/N]", "Pushed the tag",
		"In test:\n    web  image: shop:1 → 2", "File deployments/shop/env/test/images.env\n")
	wantParts(t, out, "!blog", "!starts nothing", "!error")
	m.WantWaiting("blog")
}

func TestReviewOfSomeEnvironments(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.As("alice").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	wantParts(t, m.As("bob").Run("n\n", "audit review --sign"),
		"Approve this change of shop@prod, shop@staging, shop@test?", "!Pushed")
	wantParts(t, m.Run("y\n", "audit review shop@test --sign"), "!shop@prod", "!shop@staging")
	m.WantWaiting("shop", "shop--staging")

	m.As("alice").Edit(clitest.ShopFile, "s/a1/a2/").Push()
	clitest.WantOnce(t, m.As("erin").Run("y\n", "audit review --sign"), "Approve this change of shop@staging, shop@test?", "Pushed the tag")
	m.WantWaiting("shop")
}

func TestOneTagForAPullRequest(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	clitest.WantOnce(t, m.As("bob").Run("y\n", clitest.SignHead), "+      A: a1", "[y/N]", "Pushed the tag")
	wantParts(t, m.Run("y\n", clitest.SignHead), "you (bob) have already signed", "!Pushed")
	clitest.WantOnce(t, m.As("carol").Run("y\n", clitest.SignHead), "Pushed the tag approve/_list/")
	m.Squash()
	m.WantWaiting()
}

func TestOneTagApprovesEverythingAgain(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.As("bot").Edit("deployments/shop/env/test/images.env", "s/1/2/").Push()
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").Push()
	clitest.WantOnce(t, m.As("carol").Run("y\n", "audit review --sign"), "+      A: a0", "Approve shop@prod, shop@staging, shop@test again?", "Pushed the tag",
		"File deployments/shop/env/*/images.env in prod, staging")
	wantParts(t, m.Run("", "audit review"), "Nothing to approve")
}

func TestOneTagAdmitsAnUnsignedCommit(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.Edit(clitest.ShopFile, "s/a0/a1/").Sh("git commit -q --amend --no-edit --no-gpg-sign")
	m.Push()
	for _, name := range []string{"alice", "bob"} {
		clitest.WantOnce(t, m.As(name).Run("y\n", "audit review --sign"), "+      A: a1", "Pushed the tag")
	}
	m.WantWaiting()
}
