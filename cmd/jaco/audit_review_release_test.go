package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

const releaseToProd = "audit review shop@prod --promote-from staging"

func TestReleaseByOnePerson(t *testing.T) {
	m := newPipelineTeam(t, 1)
	runs := m.stage("good")
	before := m.stage("bad")
	m.node.held = map[string]string{"shop--staging": runs}
	m.sh("git reset -q --hard HEAD~2 && echo draft >> README.md && git add README.md")

	wantParts(t, m.as("erin").run("y\n", releaseToProd+" --sign"), "error: you (erin) may not approve", "![y/N]")
	wantParts(t, m.as("alice").run("", releaseToProd), "Release of shop@prod", "shop:1 → good", "shop@staging is Held", "starts with 1 approval (alice)",
		"add --sign", "!bad", "!NOT SIGNED")
	wantParts(t, m.run("", releaseToProd+" --revision "+before), "bad", "shop@staging runs other images now")
	wantParts(t, m.run("n\n", releaseToProd+" --sign"), "error: nothing was signed")
	if m.tip() != before {
		t.Fatal("a review without a signature has changed the branch")
	}

	wantParts(t, m.run("y\n", releaseToProd+" --sign"), "to main", "jaco status shop@prod --wait", "!Pushed the tag")
	m.wantWaiting()
	wantParts(t, m.approvedImages("prod"), "# order TAG 1\nTAG=good@")
	wantParts(t, m.sh("git status --short"), "M  README.md", "!images.env")
	wantParts(t, m.run("y\n", releaseToProd+" --sign"), "Nothing to release", "!error")
}

func TestReleaseWaitsOffTheBranch(t *testing.T) {
	m := newPipelineTeam(t, 2)
	before := m.stage("a")
	first := m.as("alice").run("y\n", releaseToProd+" --sign")
	wantParts(t, first, "Pushed the tag", "bob or carol runs")
	wantParts(t, m.run("y\n", releaseToProd+" --sign"), "already approved this release", "!to main", "!Pushed the tag")
	if m.wantWaiting(); m.tip() != before {
		t.Fatal("one approval has changed the branch")
	}

	m.stage("b")
	newer := m.as("bob").run("", releaseToProd)
	wantParts(t, newer, "alice has approved another build", first[strings.LastIndex(first, "jaco audit"):])
	wantParts(t, m.obey(newer), "starts with 2 approvals (alice, bob)", "to main")
	m.wantWaiting()
	wantParts(t, m.approvedImages("prod"), "TAG=a@")
}

func TestReviewListsAWaitingRelease(t *testing.T) {
	m := newPipelineTeam(t, 2)
	m.stage("a")
	m.as("alice").run("y\n", releaseToProd+" --sign")
	m.stage("b")
	const proposed = "shop@prod: a release is approved by alice, but has not reached the branch"
	wantParts(t, m.run("", "status"), proposed, "run: jaco audit review shop@prod")
	wantParts(t, m.run("", "status shop@staging"), "!a release")
	wantParts(t, m.as("alice").run("", "audit review"), proposed, "!waits for you")
	wantParts(t, m.as("erin").run("", "audit review"), proposed, "!waits for you") // she may not approve production
	wantParts(t, m.as("bob").run("", "audit review shop@staging"), "Nothing to approve")
	wantParts(t, m.run("", "audit review shop"), "A release of shop@prod is approved by alice")

	listed := m.run("", "audit review --sign")
	wantParts(t, listed, "A release of shop@prod is approved by alice", "!Nothing to approve")
	wantParts(t, m.obey(listed), "starts with 2 approvals (alice, bob)", "to main")
	wantParts(t, m.approvedImages("prod"), "TAG=a@")
	wantParts(t, m.as("carol").run("", "audit review"), "Nothing to approve")

	m.sh("git pull -q --ff-only origin main && git revert --no-edit -S HEAD && git push -q origin HEAD:main")
	wantParts(t, m.as("bob").run("y\n", "audit review --sign"), "Pushed the tag", "!A release of", "!a release is")
	wantParts(t, m.as("carol").run("", "audit review"), "Nothing to approve")
}

func TestReleaseDuringARollback(t *testing.T) {
	m := newPipelineTeam(t, 1)
	release := func(tag string) string {
		m.stage(tag)
		m.as("alice").run("y\n", releaseToProd+" --sign")
		m.sh("git pull -q --ff-only origin main")
		return m.tip()
	}
	good := release("good")
	bad := release("bad")
	m.sync()
	m.node.rollback = &status.Deployment{Name: "shop", Environment: "prod", Revision: good, Target: bad, Withdrawn: bad, RolledBackOnRequest: true}
	wantParts(t, m.run("", releaseToProd+" --revision "+good), "shop@prod returns to an older build")
	m.stage("fix")
	wantParts(t, m.run("y\n", releaseToProd+" --sign"), "ends the requested rollback", "to main", "!older build")
}

func TestReleaseOnABusyBranch(t *testing.T) {
	m := newPipelineTeam(t, 1)
	args := strings.Fields(releaseToProd + " --sign")
	m.stage("a")
	wantParts(t, m.as("alice").jacoReading(t, lateAnswer(func() { m.stage("b") }), args), "to main", "!error")
	wantParts(t, m.approvedImages("prod"), "TAG=a@")

	m.sh("git pull -q --ff-only origin main")
	hotfix := func() { m.edit("deployments/shop/env/prod/images.env", "s/=a@/=fix@/").push() }
	wantParts(t, m.jacoReading(t, lateAnswer(hotfix), args), "error: nothing was pushed, because shop@prod has changed")
	wantParts(t, m.approvedImages("prod"), "TAG=fix@")
}

func TestReleaseOnAProtectedBranch(t *testing.T) {
	m := newPipelineTeam(t, 2)
	m.stage("a")
	hook := m.origin + "/hooks/update"
	m.sh("printf '#!/bin/sh\\n[ $1 != refs/heads/main ]\\n' | install -m 755 /dev/stdin " + hook)
	first := m.as("alice").run("y\n", releaseToProd+" --sign")
	out := m.as("bob").obey(first)
	branch := regexp.MustCompile(`Pushed the branch (release/\S+)`).FindStringSubmatch(out)
	if branch == nil {
		t.Fatalf("no branch was pushed:\n%s", out)
	}
	m.sh("rm " + hook + " && git fetch -q origin " + branch[1] + ":pr")
	m.stage("b")
	m.squash()
	m.wantWaiting()
	wantParts(t, m.approvedImages("prod"), "TAG=a@")
}

// A release and a change of the compose file may need each other, so they are approved together.
func TestReleaseAfterAWaitingChange(t *testing.T) {
	m := newPipelineTeam(t, 2)
	m.stage("a")
	m.as("alice").edit(teamCompose, "s/a0/a1/").push()
	wantParts(t, m.run("y\n", releaseToProd+" --sign"), "An earlier change", "to main", "The release waits")
	wantParts(t, m.obey(m.as("bob").run("y\n", releaseToProd+" --sign")), "Pushed the tag")
	wantParts(t, m.as("alice").run("y\n", "audit review shop@prod --sign"), "!error")
	wantParts(t, m.approvedImages("prod"), "TAG=a@")
}
