package approve_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const releaseToProd = "audit review shop@prod --promote-from staging"

func TestReleaseByOnePerson(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	runs := m.Stage("good")
	before := m.Stage("bad")
	m.Node.Held = map[string]string{"shop--staging": runs}
	m.Sh("git reset -q --hard HEAD~2 && echo draft >> README.md && git add README.md")

	wantParts(t, m.As("erin").Run("y\n", releaseToProd+" --sign"), "error: you (erin) may not approve", "![y/N]")
	wantParts(t, m.As("alice").Run("", releaseToProd), "Release of shop@prod", "shop:1 → good", "shop@staging is Held", "starts with 1 approval (alice)",
		"add --sign", "!bad", "!NOT SIGNED")
	wantParts(t, m.Run("", releaseToProd+" --revision "+before), "bad", "shop@staging runs other images now")
	wantParts(t, m.Run("n\n", releaseToProd+" --sign"), "error: nothing was signed")
	if m.Tip() != before {
		t.Fatal("a review without a signature has changed the branch")
	}

	wantParts(t, m.Run("y\n", releaseToProd+" --sign"), "to main", "shop@prod  Synced  Healthy", "!Pushed the tag")
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("prod"), "# order TAG 1\nTAG=good@")
	wantParts(t, m.Sh("git status --short"), "M  README.md", "!images.env")
	wantParts(t, m.Run("y\n", releaseToProd+" --sign"), "Nothing to release", "!error")
}

func TestReleaseWaitsOffTheBranch(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	before := m.Stage("a")
	first := m.As("alice").Run("", releaseToProd+" --sign --yes")
	wantParts(t, first, "Pushed the tag", "bob or carol runs")
	wantParts(t, m.Run("y\n", releaseToProd+" --sign"), "already approved this release", "!to main", "!Pushed the tag")
	if m.WantWaiting(); m.Tip() != before {
		t.Fatal("one approval has changed the branch")
	}

	m.Stage("b")
	newer := m.As("bob").Run("", releaseToProd)
	wantParts(t, newer, "alice has approved another build", first[strings.LastIndex(first, "jaco audit"):])
	wantParts(t, m.Obey(newer), "starts with 2 approvals (alice, bob)", "to main")
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
}

func TestReviewListsAWaitingRelease(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	m.Stage("a")
	m.As("alice").Run("y\n", releaseToProd+" --sign")
	m.Stage("b")
	const proposed = "shop@prod: a release is approved by alice, but has not reached the branch"
	wantParts(t, m.Run("", "status"), proposed, "run: jaco audit review --sign")
	wantParts(t, m.Run("", "status shop@staging"), "!a release")
	wantParts(t, m.As("alice").Run("", "audit review"), proposed, "!waits for you")
	wantParts(t, m.As("erin").Run("", "audit review"), proposed, "!waits for you") // she may not approve production
	wantParts(t, m.As("bob").Run("", "audit review shop@staging"), "Nothing to approve")
	wantParts(t, m.Run("", "audit review shop"), "A release of shop@prod is approved by alice")

	wantParts(t, m.Run("n\n", "audit review --sign"), "Release this to shop@prod?", "error: nothing was signed")
	listed := m.Run("", "audit review --sign --yes")
	wantParts(t, listed, "A release of shop@prod is approved by alice", "!Nothing to approve", "!to main")
	wantParts(t, m.Obey(listed), "starts with 2 approvals (alice, bob)", "to main")
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
	wantParts(t, m.As("carol").Run("", "audit review"), "Nothing to approve")

	m.Sh("git pull -q --ff-only origin main && git revert --no-edit -S HEAD && git push -q origin HEAD:main")
	wantParts(t, m.As("bob").Run("y\n", "audit review --sign"), "Pushed the tag", "!A release of", "!a release is")
	wantParts(t, m.As("carol").Run("", "audit review"), "Nothing to approve")
}

func TestReleaseDuringARollback(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	release := func(tag string) string {
		m.Stage(tag)
		m.As("alice").Run("y\n", releaseToProd+" --sign")
		m.Sh("git pull -q --ff-only origin main")
		return m.Tip()
	}
	good := release("good")
	bad := release("bad")
	m.Sync()
	m.Node.Rollback = &status.Deployment{Name: "shop", Environment: "prod", Revision: good, Target: bad, Withdrawn: bad, RolledBackOnRequest: true}
	wantParts(t, m.Run("", releaseToProd+" --revision "+good), "shop@prod returns to an older build")
	m.Stage("fix")
	wantParts(t, m.Run("", releaseToProd+" --sign --yes"), "ends the requested rollback", "to main", "!older build")
}

func TestReleaseOnABusyBranch(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	const release = releaseToProd + " --sign"
	m.Stage("a")
	wantParts(t, answerLate(m.As("alice"), release, func() { m.Stage("b") }), "to main", "!error")
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")

	m.Sh("git pull -q --ff-only origin main")
	hotfix := func() { m.Edit("deployments/shop/env/prod/images.env", "s/=a@/=fix@/").Push() }
	wantParts(t, answerLate(m.Team, release, hotfix), "error: nothing was pushed, because shop@prod has changed")
	wantParts(t, m.ApprovedImages("prod"), "TAG=fix@")
}

func TestReleaseOnAProtectedBranch(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	m.Stage("a")
	hook := m.Origin + "/hooks/update"
	m.Sh("printf '#!/bin/sh\\n[ $1 != refs/heads/main ]\\n' | install -m 755 /dev/stdin " + hook)
	first := m.As("alice").Run("y\n", releaseToProd+" --sign")
	out := m.As("bob").Obey(first)
	branch := regexp.MustCompile(`Pushed the branch (release/\S+)`).FindStringSubmatch(out)
	if branch == nil {
		t.Fatalf("no branch was pushed:\n%s", out)
	}
	m.Sh("rm " + hook + " && git fetch -q origin " + branch[1] + ":pr")
	m.Stage("b")
	m.Squash()
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
}

// A release and a change of the compose file may need each other, so they are approved together.
func TestReleaseAfterAWaitingChange(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2)
	m.Stage("a")
	m.As("alice").Edit(clitest.TeamCompose, "s/a0/a1/").Push()
	wantParts(t, m.Run("y\n", releaseToProd+" --sign"), "An earlier change", "to main", "The release waits")
	wantParts(t, m.Obey(m.As("bob").Run("y\n", releaseToProd+" --sign")), "Pushed the tag")
	wantParts(t, m.As("alice").Run("y\n", "audit review shop@prod --sign"), "!error")
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")
}
