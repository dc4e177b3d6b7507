package teams

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// openPreview opens a pull request of the application, whose preview must serve its build.
func openPreview(tm *team) {
	tm.pullRequest = tm.app.open()
	checkPreview(tm, tm.pullRequest, tm.runPipeline(tm.pullRequest))
}

// expirePreview abandons a pull request. The next pull request's run must close its preview.
func expirePreview(tm *team) {
	openPreview(tm)
	w := &tm.gitHub().workflow
	shipped := w.text
	w.text = replace(tm.T, shipped, `--preview "\$PR" --set`, "--preview-ttl 1ms $0") // the default is 72 hours
	openPreview(tm)
	w.text = shipped
	awaitFreePreviews(tm, 2)
	closePreview(tm, tm.pullRequest)
}

// openAsDependabot opens and closes pull requests whose runs get no secrets. No job may fail.
func openAsDependabot(tm *team) {
	head := tm.fleet.head()
	opening := tm.app.open()
	opening.actor = dependabot
	tm.runPipeline(opening)
	tm.runPipeline(tm.app.close(opening))
	if tm.fleet.head() != head {
		tm.t().Error("a run without secrets has changed the fleet")
	}

	tm.alice.pull()
	tm.alice.commitMessage("proposed")
	wantText(tm.T, tm.gitHub().plan(tm.fleet.propose(tm.alice), dependabot), "MESSAGE")
	tm.alice.Run("git reset -q --hard origin/main")
}

// checkPreview checks that status and the pipeline's log name a pull request's preview, and that it serves the build.
func checkPreview(tm *team, opening event, log string) {
	tm.T.Helper()
	out := tm.alice.Run("jaco status")
	url := regexp.MustCompile(fmt.Sprintf(`pull request %d at (\S+)`, opening.pullRequest)).FindStringSubmatch(out)
	if url == nil {
		tm.t().Fatalf("status shows no preview of pull request %d:\n%s", opening.pullRequest, out)
	}
	wantText(tm.T, log, url[1])
	tm.checkServes(url[1], release{message: tm.staging.message, version: opening.version})
}

// closePreview closes a pull request, which must leave every preview environment free.
func closePreview(tm *team, opening event) {
	tm.T.Helper()
	tm.runPipeline(tm.app.close(opening))
	awaitFreePreviews(tm, 3)
}

// awaitFreePreviews waits until the node has removed the closed previews. A wait for the whole cluster ignores previews.
func awaitFreePreviews(tm *team, count int) {
	tm.T.Helper()
	want := fmt.Sprint(count, " preview environments are free")
	rig.Eventually(tm.T, waitTimeout, want, func(context.Context) (bool, string) {
		out := tm.alice.Run("jaco status --wait")
		return strings.Contains(out, want), out
	})
}
