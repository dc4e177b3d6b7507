package main

import (
	"strings"
	"testing"
)

// wantOnce checks that the text has each part exactly once.
func wantOnce(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if n := strings.Count(text, part); n != 1 {
			t.Errorf("want %q once, found it %d times in:\n%s", part, n, text)
		}
	}
}

// newTeamWithEnvironments returns a team with two approvals, in which erin may not approve production.
func newTeamWithEnvironments(t *testing.T) *team {
	t.Helper()
	const erin = "  - {paths: [\"deployments/*/compose.yaml\"], environments: [staging, test], approvals: 2, signers: [alice, bob, carol, erin]}\n"
	m := newTeam(t, teamRules(2)+erin, "prod", "staging", "test")
	m.node.onRefresh = m.sync
	m.serve()
	return m
}

func TestOneChangeTakesOneTag(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.as("alice").edit(shopFile, "s/a0/a1/").push()
	m.as("bot").edit("deployments/shop/env/test/images.env", "s/1/2/").push()
	m.commit(t, m.keys["alice"], map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: 'blog:1'}}\n"})
	m.push()
	wantParts(t, m.as("bob").run("", "audit review"), "Change of blog@prod, which is new", "To approve it, run: jaco audit review blog@prod --sign")

	out := m.run("y\n", "audit review shop --sign")
	wantOnce(t, out, "Change of shop@prod, shop@staging, shop@test\n", "+      A: a1", "a0 → a1", "[y/N]", "Pushed the tag",
		"In test:\n    web  image: shop:1 → 2", "File deployments/shop/env/test/images.env in test")
	wantParts(t, out, "!blog", "!starts nothing", "!error")
	m.wantWaiting("blog")
}

func TestReviewOfSomeEnvironments(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.as("alice").edit(shopFile, "s/a0/a1/").push()
	wantParts(t, m.as("bob").run("n\n", "audit review --sign"), "repeat the command with its name, such as shop@test.")
	wantParts(t, m.run("y\n", "audit review shop@test --sign"), "!shop@prod", "!shop@staging")
	m.wantWaiting("shop", "shop--staging")

	m.as("alice").edit(shopFile, "s/a1/a2/").push()
	wantOnce(t, m.as("erin").run("y\n", "audit review --sign"), "Approve this change of shop@staging, shop@test?", "Pushed the tag")
	m.wantWaiting("shop")
}

func TestOneTagForAPullRequest(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.propose(shopFile, "s/a0/a1/")
	wantOnce(t, m.as("bob").run("y\n", signHead), "+      A: a1", "[y/N]", "Pushed the tag")
	wantParts(t, m.run("y\n", signHead), "you (bob) have already signed", "!Pushed")
	wantOnce(t, m.as("carol").run("y\n", signHead), "Pushed the tag approve/_list/")
	m.squash()
	m.wantWaiting()
}

func TestOneTagApprovesEverythingAgain(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.as("bot").edit("deployments/shop/env/test/images.env", "s/1/2/").push()
	m.as("root").edit("trust.yaml", "s/^version: 1/version: 2/; /^  bob:/d; s/bob, carol/carol/; s/alice, bob/alice/").push()
	wantOnce(t, m.as("carol").run("y\n", "audit review --sign"), "+      A: a0", "Approve shop@prod, shop@staging, shop@test again?", "Pushed the tag",
		"File deployments/shop/env/*/images.env in prod, staging")
	wantParts(t, m.run("", "audit review"), "Nothing to approve")
}

func TestOneTagAdmitsAnUnsignedCommit(t *testing.T) {
	m := newTeamWithEnvironments(t)
	m.edit(shopFile, "s/a0/a1/").sh("git commit -q --amend --no-edit --no-gpg-sign")
	m.push()
	for _, name := range []string{"alice", "bob"} {
		wantOnce(t, m.as(name).run("y\n", "audit review --sign"), "+      A: a1", "Pushed the tag")
	}
	m.wantWaiting()
}
