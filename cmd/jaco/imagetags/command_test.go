package imagetags_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const (
	stagingImages = "deployments/shop/env/staging/images.env"
	promoteToProd = "--promote shop/staging:prod"
)

// Users may delete the tags that the cluster has counted. The history then shows no approval of the deployment.
func TestBotWorksAfterApprovalTagsAreDeleted(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 2, "prod")
	m.Sh("git push -q --delete origin $(git tag)")
	for tag, bot := range map[string]func(string) string{"asks": m.Bot, "offline": m.BotWithoutToken} {
		wantParts(t, bot(promoteToProd+" --revision "+m.Stage(tag)), "Pushed", "!error", "!waits")
		wantParts(t, m.ApprovedImages("prod"), "TAG="+tag+"@")

		wantParts(t, bot("--preview 7 "+m.Build("shop/TAG", tag)), "Preview 7 uses shop@pr1")
		wantParts(t, bot("--preview-ttl 1ns"), "Preview 7 in shop@pr1 has expired")
		wantParts(t, m.ApprovedImages("pr1"), "!JACO_PREVIEW")
	}

	// A manual job promotes a build that staging has already replaced.
	older := m.Stage("older")
	m.Stage("newer")
	wantParts(t, m.Bot(promoteToProd+" --revision "+older), "Pushed", "!error")
	wantParts(t, m.ApprovedImages("prod"), "TAG=older@")
}

func TestBotPromotesOnlyWhatStagingApprovedAndKept(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1, "prod")
	good := m.Stage("good")
	m.PushAsGuest(stagingImages, "s/=good@/=guest@/")
	wantParts(t, m.BotWithoutToken(promoteToProd), "error: ", "the signature of erin is not enough", "set JACO_SERVER and JACO_TOKEN")
	refusal := m.Bot(promoteToProd)
	wantParts(t, refusal, "error: ", "shop@staging is not approved")
	wantParts(t, m.As("alice").Obey(refusal), "Pushed the tag")
	wantParts(t, m.Bot(promoteToProd+" --dry-run"), "guest@", "!error")

	// A commit that the cluster never approved does not count once staging has moved on.
	unapproved := m.PushAsGuest(stagingImages, "s/=guest@/=never@/")
	m.Stage("bad")
	m.Sh("git push -q --delete origin $(git ls-remote --refs origin 'approve/*' | cut -f2)")
	wantParts(t, m.Bot(promoteToProd+" --revision "+unapproved), "error: ", "does not show an approval")

	m.Node.Held = map[string]string{"shop--staging": good}
	wantParts(t, m.Bot(promoteToProd), "error: ", "shop@staging does not run these tags, and is Held")
	wantParts(t, m.ApprovedImages("prod"), "TAG=1", "!@")
}

func TestPipelineEndsAtStagingUnlessTheBotMayRelease(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	revision := m.Stage("a")
	out := m.Bot(promoteToProd + " --if-allowed --print-revision --revision " + revision)
	if !strings.HasPrefix(out, "The bot may not release shop@prod") || m.Tip() != revision {
		t.Fatalf("the bot printed a revision or pushed a commit:\n%s", out)
	}
	wantParts(t, m.As("alice").Obey(out), "Pushed")
	wantParts(t, m.ApprovedImages("prod"), "TAG=a@")

	// Released pipelines promote anyway.
	m.Stage("b")
	wantParts(t, m.BotWithoutToken(promoteToProd), "Pushed", "shop@prod waits")
	m.Stage("c")
	out = m.Bot(promoteToProd)
	wantParts(t, out, "Pushed", "shop@prod waits", "!Pushed the tag")
	wantParts(t, m.As("alice").Obey(out), "Pushed the tag")
	wantParts(t, m.ApprovedImages("prod"), "TAG=c@")
}

func TestBuildsRunAgainAfterARevert(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	m.Bot("--preview 7 " + m.Build("shop/TAG", "a"))
	rejected := m.PushAsGuest(clitest.TeamCompose, "s/a0/a1/")
	wantParts(t, m.Bot(m.Build("shop@staging/TAG", "b")), "shop@staging waits", "!Pushed the tag")
	wantParts(t, m.Bot("--preview 7 --close shop --order 100"), "shop@pr1 waits", "keeps running", "!is closed")
	m.As("alice").Sh("git revert --no-edit " + rejected)
	m.Push()

	wantParts(t, m.Bot(m.Build("shop@staging/TAG", "c")), "Pushed the tag", "!waits")
	wantParts(t, m.Bot("--preview 8 "+m.Build("shop/TAG", "d")), "Pushed the tag", "!waits")
	m.WantWaiting()
	wantParts(t, m.ApprovedImages("staging"), "TAG=c@")
	wantParts(t, m.ApprovedImages("pr1"), "JACO_PREVIEW=8-", "TAG=d@")
}

func TestBotApprovesNoLineOfAnotherAuthor(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	m.Bot(strings.Replace(m.Build("shop@staging/TAG", "a"), " --order", ",API=a@sha256:"+strings.Repeat("a", 64)+" --order", 1))
	approved := m.Tip()
	for _, script := range []string{"s/^API=a/API=guest/", "/^API=/d", "s/order API .*/order API 99/", "1i# a note"} {
		m.Sh("git checkout -q " + approved + " -- " + stagingImages)
		m.PushAsGuest(stagingImages, script)
		wantParts(t, m.Bot(m.Build("shop@staging/TAG", "b")), "shop@staging waits", "!Pushed the tag")
		wantParts(t, m.ApprovedImages("staging"), "TAG=a@", "API=a@")
	}
}

func TestBuildsAreOrderedByTime(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	set := func(tag, order string) string {
		return m.BotWithoutToken("--set shop@staging/TAG=" + tag + "@sha256:" + strings.Repeat("a", 64) + " --order " + order)
	}
	set("old", "412")
	wantParts(t, set("renamed", "1"), "Superseded", "pass the time")
	wantParts(t, set("renamed", "2027-01-02T16:00:00+01:00"), "Pushed")
	wantParts(t, set("rerun", "1798902000"), "Pushed") // the same time
	wantParts(t, set("slow", "2027-01-02T14:59:59Z"), "Superseded", "!Pushed", "!pass the time")
	wantParts(t, m.ApprovedImages("staging"), "TAG=rerun@")
	wantParts(t, set("new", "yesterday"), `invalid --order "yesterday"`)

	t.Chdir(m.Origin)
	for _, path := range []string{"../" + filepath.Base(m.Origin), m.Origin + "/refs/.."} {
		wantParts(t, m.BotWithoutToken(m.Build("shop@staging/API", "a")+" --repo "+path), "Pushed", "!error")
	}
}

func TestBotWorksWithoutItsCluster(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	other := clitest.NewPipelineTeam(t, 1)
	wantParts(t, m.Bot(m.Build("shop@staging/TAG", "a")+" --socket "+other.Socket), "Warning: continuing without", "Pushed", "!error")
	wantParts(t, m.Bot(promoteToProd+" --socket "+other.Socket), "error: ", "ask the cluster about shop@staging", "!Pushed")

	m.Sh("printf '#!/bin/sh\\necho protected >&2; exit 1\\n' | install -m 755 /dev/stdin " + m.Origin + "/hooks/pre-receive")
	wantParts(t, m.Bot(m.Build("shop@staging/TAG", "b")), "error: ", "protected", "#let-the-bot-push")
}

func TestPreviewRunsProductionsOtherImages(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	release := func(tag string) string {
		m.SetImages("alice", "TAG=1\nAPI="+tag+"\n")
		return m.Tip()
	}
	wantAPI := func(bot func(string) string, pullRequest, want string) {
		t.Helper()
		wantParts(t, bot("--preview "+pullRequest+" "+m.Build("shop/TAG", "pr")), "!error", "!waits")
		wantParts(t, m.ApprovedImages("pr1"), "TAG=pr@", "API="+want)
	}
	good := release("2")
	slow := m.Build("shop/API", "own")
	wantAPI(m.Bot, "7", "2")
	release("3")
	wantAPI(m.BotWithoutToken, "7", "3")

	release("4")
	m.SetImages("bot", "TAG=1\nAPI=unapproved\n")
	wantAPI(m.BotWithoutToken, "7", "4")
	m.Node.Held = map[string]string{"shop": good}
	wantAPI(m.Bot, "7", "2")
	m.Node.Held = nil

	// The pull request's second pipeline started first, and ends last.
	m.Bot("--preview 7 " + slow)
	wantParts(t, m.ApprovedImages("pr1"), "TAG=pr@", "API=own@")
	wantAPI(m.Bot, "7", "own@")

	m.Bot("--preview 7 --close shop --order 100")
	wantAPI(m.Bot, "8", "4")
}

func TestBotReportsThePreviewThatRuns(t *testing.T) {
	const closeIt = "--preview 7 --close shop --order 100"
	m := clitest.NewPipelineTeam(t, 1)
	wantParts(t, m.Bot("--preview 7 "+m.Build("shop/TAG", "a")), "uses shop@pr1\n")
	rejected := m.PushAsGuest(clitest.TeamCompose, "s/a0/a1/")
	wantParts(t, m.BotWithoutToken(closeIt), "closes once the cluster accepts", "!is closed")
	wantParts(t, m.Bot(closeIt), "keeps running in shop@pr1", "!is closed", "!Pushed")
	wantParts(t, m.Bot("--preview 8 -o json "+m.Build("shop/TAG", "b")), "does not run this build", `"waits": true`, "!uses")
	wantParts(t, m.Bot("--preview 8 --close shop --order 101"), "Preview 8 is closed.", "!keeps running")

	m.As("alice").Sh("git revert --no-edit " + rejected)
	m.Push()
	wantParts(t, m.Bot(closeIt), "Preview 7 is closed", "!waits")
	wantParts(t, m.ApprovedImages("pr1"), "!JACO_PREVIEW")
}

func TestTwoPipelinesRunAgainAfterARevert(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1)
	buildAround := func(script, tag string) string {
		rejected := m.PushAsGuest(clitest.TeamCompose, script)
		m.Bot(m.Build("shop@staging/API", tag))
		m.As("alice").Sh("git revert --no-edit " + rejected)
		m.Push()
		return m.Bot(m.Build("shop@staging/TAG", tag))
	}
	wantParts(t, buildAround("s/a0/a1/", "a"), "Pushed the tag", "!waits")
	wantParts(t, buildAround(`s/"api:/"other:/`, "b"), "shop@staging waits", "!Pushed the tag") // the digest is for another image
	wantParts(t, m.ApprovedImages("staging"), "TAG=a@", "API=a@")
}

func TestBuildEndsTheWaitOfAnotherPreviewsClose(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1, "pr2")
	m.As("root").Sh("git branch -qu origin/main")
	m.SignPrinted(m.Run("", "bootstrap environment add shop pr2 --preview --share-cookies"))
	m.As("alice").Run("y\n", "audit review shop@pr2 --sign")
	m.WantWaiting()
	m.Bot("--preview 7 " + m.Build("shop/TAG", "a"))
	m.Bot("--preview 8 " + m.Build("shop/TAG", "a"))
	rejected := m.PushAsGuest(clitest.TeamCompose, "s/a0/a1/")
	m.Bot("--preview 7 --close shop --order 100")
	m.As("alice").Sh("git revert --no-edit " + rejected)
	m.Push()
	m.WantWaiting("shop--pr1")
	m.Bot("--preview 8 " + m.Build("shop/TAG", "b"))
	m.WantWaiting()

	m.Bot("--preview 9 " + m.Build("shop/TAG", "a"))
	m.PushAsGuest("deployments/shop/env/pr1/images.env", "/=/d")
	m.Bot("--preview 8 " + m.Build("shop/TAG", "c"))
	m.WantWaiting("shop--pr1")
}

func TestBotPrefersAPreviewThatDoesNotWait(t *testing.T) {
	m := clitest.NewPipelineTeam(t, 1, "pr2")
	m.As("root").Sh("git branch -qu origin/main")
	m.SignPrinted(m.Run("", "bootstrap environment add shop pr2 --preview --share-cookies"))
	m.As("alice").Run("y\n", "audit review shop@pr2 --sign")
	m.PushAsGuest("deployments/shop/env/pr1/jaco.yaml", "$a# note")
	wantParts(t, m.Bot("--preview 7 "+m.Build("shop/TAG", "a")), "uses shop@pr2")
}
