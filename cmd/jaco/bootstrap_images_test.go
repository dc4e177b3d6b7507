package main

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	stagingImages = "deployments/shop/env/staging/images.env"
	promoteToProd = "--promote shop/staging:prod"
)

// Users may delete the tags that the cluster has counted. The history then shows no approval of the deployment.
func TestBotWorksAfterApprovalTagsAreDeleted(t *testing.T) {
	m := newPipelineTeam(t, 2, "prod")
	m.sh("git push -q --delete origin $(git tag)")
	for tag, bot := range map[string]func(string) string{"asks": m.bot, "offline": m.botWithoutToken} {
		wantParts(t, bot(promoteToProd+" --revision "+m.stage(tag)), "Pushed", "!error", "!waits")
		wantParts(t, m.approvedImages("prod"), "TAG="+tag+"@")

		wantParts(t, bot("--preview 7 "+m.build("shop/TAG", tag)), "Preview 7 uses shop@pr1")
		wantParts(t, bot("--preview-ttl 1ns"), "Preview 7 in shop@pr1 has expired")
		wantParts(t, m.approvedImages("pr1"), "!JACO_PREVIEW")
	}

	// A manual job promotes a build that staging has already replaced.
	older := m.stage("older")
	m.stage("newer")
	wantParts(t, m.bot(promoteToProd+" --revision "+older), "Pushed", "!error")
	wantParts(t, m.approvedImages("prod"), "TAG=older@")
}

func TestBotPromotesOnlyWhatStagingApprovedAndKept(t *testing.T) {
	m := newPipelineTeam(t, 1, "prod")
	good := m.stage("good")
	m.pushAsGuest(stagingImages, "s/=good@/=guest@/")
	wantParts(t, m.botWithoutToken(promoteToProd), "error: ", "the signature of erin is not enough", "set JACO_SERVER and JACO_TOKEN")
	refusal := m.bot(promoteToProd)
	wantParts(t, refusal, "error: ", "shop@staging is not approved")
	wantParts(t, m.as("alice").obey(refusal), "Pushed the tag")
	wantParts(t, m.bot(promoteToProd+" --dry-run"), "guest@", "!error")

	// A commit that the cluster never approved does not count once staging has moved on.
	unapproved := m.pushAsGuest(stagingImages, "s/=guest@/=never@/")
	m.stage("bad")
	m.sh("git push -q --delete origin $(git ls-remote --refs origin 'approve/*' | cut -f2)")
	wantParts(t, m.bot(promoteToProd+" --revision "+unapproved), "error: ", "does not show an approval")

	m.node.held = map[string]string{"shop--staging": good}
	wantParts(t, m.bot(promoteToProd), "error: ", "shop@staging does not run these tags, and is Held")
	wantParts(t, m.approvedImages("prod"), "TAG=1", "!@")
}

func TestPipelineEndsAtStagingUnlessTheBotMayRelease(t *testing.T) {
	m := newPipelineTeam(t, 1)
	revision := m.stage("a")
	out := m.bot(promoteToProd + " --if-allowed --print-revision --revision " + revision)
	if !strings.HasPrefix(out, "The bot may not release shop@prod") || m.tip() != revision {
		t.Fatalf("the bot printed a revision or pushed a commit:\n%s", out)
	}
	wantParts(t, m.as("alice").obey(out), "Pushed")
	wantParts(t, m.approvedImages("prod"), "TAG=a@")

	// Released pipelines promote anyway.
	m.stage("b")
	wantParts(t, m.botWithoutToken(promoteToProd), "Pushed", "shop@prod waits")
	m.stage("c")
	out = m.bot(promoteToProd)
	wantParts(t, out, "Pushed", "shop@prod waits", "!Pushed the tag")
	wantParts(t, m.as("alice").obey(out), "Pushed the tag")
	wantParts(t, m.approvedImages("prod"), "TAG=c@")
}

func TestBuildsRunAgainAfterARevert(t *testing.T) {
	m := newPipelineTeam(t, 1)
	m.bot("--preview 7 " + m.build("shop/TAG", "a"))
	rejected := m.pushAsGuest(teamCompose, "s/a0/a1/")
	wantParts(t, m.bot(m.build("shop@staging/TAG", "b")), "shop@staging waits", "!Pushed the tag")
	wantParts(t, m.bot("--preview 7 --close shop --order 100"), "shop@pr1 waits", "keeps running", "!is closed")
	m.as("alice").sh("git revert --no-edit " + rejected)
	m.push()

	wantParts(t, m.bot(m.build("shop@staging/TAG", "c")), "Pushed the tag", "!waits")
	wantParts(t, m.bot("--preview 8 "+m.build("shop/TAG", "d")), "Pushed the tag", "!waits")
	m.wantWaiting()
	wantParts(t, m.approvedImages("staging"), "TAG=c@")
	wantParts(t, m.approvedImages("pr1"), "JACO_PREVIEW=8-", "TAG=d@")
}

func TestBotApprovesNoLineOfAnotherAuthor(t *testing.T) {
	m := newPipelineTeam(t, 1)
	m.bot(strings.Replace(m.build("shop@staging/TAG", "a"), " --order", ",API=a@sha256:"+strings.Repeat("a", 64)+" --order", 1))
	approved := m.tip()
	for _, script := range []string{"s/^API=a/API=guest/", "/^API=/d", "s/order API .*/order API 99/", "1i# a note"} {
		m.sh("git checkout -q " + approved + " -- " + stagingImages)
		m.pushAsGuest(stagingImages, script)
		wantParts(t, m.bot(m.build("shop@staging/TAG", "b")), "shop@staging waits", "!Pushed the tag")
		wantParts(t, m.approvedImages("staging"), "TAG=a@", "API=a@")
	}
}

func TestBuildsAreOrderedByTime(t *testing.T) {
	m := newPipelineTeam(t, 1)
	set := func(tag, order string) string {
		return m.botWithoutToken("--set shop@staging/TAG=" + tag + "@sha256:" + strings.Repeat("a", 64) + " --order " + order)
	}
	set("old", "412")
	wantParts(t, set("renamed", "1"), "Superseded", "pass the time")
	wantParts(t, set("renamed", "2027-01-02T16:00:00+01:00"), "Pushed")
	wantParts(t, set("rerun", "1798902000"), "Pushed") // the same time
	wantParts(t, set("slow", "2027-01-02T14:59:59Z"), "Superseded", "!Pushed", "!pass the time")
	wantParts(t, m.approvedImages("staging"), "TAG=rerun@")
	wantParts(t, set("new", "yesterday"), `invalid --order "yesterday"`)

	t.Chdir(m.origin)
	for _, path := range []string{"../" + filepath.Base(m.origin), m.origin + "/refs/.."} {
		wantParts(t, m.botWithoutToken(m.build("shop@staging/API", "a")+" --repo "+path), "Pushed", "!error")
	}
}

func TestBotWorksWithoutItsCluster(t *testing.T) {
	m := newPipelineTeam(t, 1)
	other := newPipelineTeam(t, 1)
	wantParts(t, m.bot(m.build("shop@staging/TAG", "a")+" --socket "+other.socket), "Warning: continuing without", "Pushed", "!error")
	wantParts(t, m.bot(promoteToProd+" --socket "+other.socket), "error: ", "ask the cluster about shop@staging", "!Pushed")

	m.sh("printf '#!/bin/sh\\necho protected >&2; exit 1\\n' | install -m 755 /dev/stdin " + m.origin + "/hooks/pre-receive")
	wantParts(t, m.bot(m.build("shop@staging/TAG", "b")), "error: ", "protected", "#let-the-bot-push")
}

func TestPreviewRunsProductionsOtherImages(t *testing.T) {
	m := newPipelineTeam(t, 1)
	release := func(tag string) string {
		m.setImages("alice", "TAG=1\nAPI="+tag+"\n")
		return m.tip()
	}
	wantAPI := func(bot func(string) string, pullRequest, want string) {
		t.Helper()
		wantParts(t, bot("--preview "+pullRequest+" "+m.build("shop/TAG", "pr")), "!error", "!waits")
		wantParts(t, m.approvedImages("pr1"), "TAG=pr@", "API="+want)
	}
	good := release("2")
	slow := m.build("shop/API", "own")
	wantAPI(m.bot, "7", "2")
	release("3")
	wantAPI(m.botWithoutToken, "7", "3")

	release("4")
	m.setImages("bot", "TAG=1\nAPI=unapproved\n")
	wantAPI(m.botWithoutToken, "7", "4")
	m.node.held = map[string]string{"shop": good}
	wantAPI(m.bot, "7", "2")
	m.node.held = nil

	// The pull request's second pipeline started first, and ends last.
	m.bot("--preview 7 " + slow)
	wantParts(t, m.approvedImages("pr1"), "TAG=pr@", "API=own@")
	wantAPI(m.bot, "7", "own@")

	m.bot("--preview 7 --close shop --order 100")
	wantAPI(m.bot, "8", "4")
}

func TestBotReportsThePreviewThatRuns(t *testing.T) {
	const closeIt = "--preview 7 --close shop --order 100"
	m := newPipelineTeam(t, 1)
	wantParts(t, m.bot("--preview 7 "+m.build("shop/TAG", "a")), "uses shop@pr1\n")
	rejected := m.pushAsGuest(teamCompose, "s/a0/a1/")
	wantParts(t, m.botWithoutToken(closeIt), "closes once the cluster accepts", "!is closed")
	wantParts(t, m.bot(closeIt), "keeps running in shop@pr1", "!is closed", "!Pushed")
	wantParts(t, m.bot("--preview 8 -o json "+m.build("shop/TAG", "b")), "does not run this build", `"waits": true`, "!uses")
	wantParts(t, m.bot("--preview 8 --close shop --order 101"), "Preview 8 is closed.", "!keeps running")

	m.as("alice").sh("git revert --no-edit " + rejected)
	m.push()
	wantParts(t, m.bot(closeIt), "Preview 7 is closed", "!waits")
	wantParts(t, m.approvedImages("pr1"), "!JACO_PREVIEW")
}

func TestTwoPipelinesRunAgainAfterARevert(t *testing.T) {
	m := newPipelineTeam(t, 1)
	buildAround := func(script, tag string) string {
		rejected := m.pushAsGuest(teamCompose, script)
		m.bot(m.build("shop@staging/API", tag))
		m.as("alice").sh("git revert --no-edit " + rejected)
		m.push()
		return m.bot(m.build("shop@staging/TAG", tag))
	}
	wantParts(t, buildAround("s/a0/a1/", "a"), "Pushed the tag", "!waits")
	wantParts(t, buildAround(`s/"api:/"other:/`, "b"), "shop@staging waits", "!Pushed the tag") // the digest is for another image
	wantParts(t, m.approvedImages("staging"), "TAG=a@", "API=a@")
}

func TestBuildEndsTheWaitOfAnotherPreviewsClose(t *testing.T) {
	m := newPipelineTeam(t, 1, "pr2")
	m.as("root").sh("git branch -qu origin/main")
	m.followSteps(m.run("", "bootstrap environment add shop pr2 --preview"))
	m.as("alice").run("y\n", "audit review shop@pr2 --sign")
	m.wantWaiting()
	m.bot("--preview 7 " + m.build("shop/TAG", "a"))
	m.bot("--preview 8 " + m.build("shop/TAG", "a"))
	rejected := m.pushAsGuest(teamCompose, "s/a0/a1/")
	m.bot("--preview 7 --close shop --order 100")
	m.as("alice").sh("git revert --no-edit " + rejected)
	m.push()
	m.wantWaiting("shop--pr1")
	m.bot("--preview 8 " + m.build("shop/TAG", "b"))
	m.wantWaiting()

	m.bot("--preview 9 " + m.build("shop/TAG", "a"))
	m.pushAsGuest("deployments/shop/env/pr1/images.env", "/=/d")
	m.bot("--preview 8 " + m.build("shop/TAG", "c"))
	m.wantWaiting("shop--pr1")
}

func TestBotPrefersAPreviewThatDoesNotWait(t *testing.T) {
	m := newPipelineTeam(t, 1, "pr2")
	m.as("root").sh("git branch -qu origin/main")
	m.followSteps(m.run("", "bootstrap environment add shop pr2 --preview"))
	m.as("alice").run("y\n", "audit review shop@pr2 --sign")
	m.pushAsGuest("deployments/shop/env/pr1/jaco.yaml", "$a# note")
	wantParts(t, m.bot("--preview 7 "+m.build("shop/TAG", "a")), "uses shop@pr2")
}
