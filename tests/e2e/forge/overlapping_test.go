package forge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// buttons lists the merge styles of TestOverlappingPullRequests.
var buttons = []string{"squash", "rebase", "merge"}

// sharedFile returns a compose file with one variable for each button. An unchanged line separates them.
func sharedFile() string {
	extra := "    x-jaco-update: {tag: manual}\n    environment:\n"
	for _, style := range buttons {
		extra += fmt.Sprintf("      %[1]s: old\n      after_%[1]s: fixed\n", style)
	}
	return stage.Compose(stage.Service{Name: "web", Tag: "${WEB_TAG}", Replicas: 1, Monitor: time.Second, Extra: extra})
}

// awaitBranch waits until shop runs the head of main.
func (f *fleet) awaitBranch() {
	f.t.Helper()
	f.git("pull", "--ff-only")
	head := f.git("rev-parse", "HEAD")
	f.node.Eventually(settleTime, "shop to run "+head, func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return d != nil && stage.Whole(d) && d.Revision == head, fmt.Sprint(stage.Summary(st), st.Sync.IgnoredTags)
	})
}

// TestOverlappingPullRequests reviews three pull requests for one file, and then merges them between the
// commits of a bot. Their commits are unsigned, so each has only the tag from its review.
func TestOverlappingPullRequests(t *testing.T) {
	f := newFleet(t)
	bot, images := f.NewKey("bot"), "deployments/shop/images.env"
	policy := fmt.Sprintf(trustFile, 3, fmt.Sprintf("  bot: {class: bot, keys: [%q]}\ncombine_approvals: true\n", strings.TrimSpace(bot.Public)))
	f.Commit(map[string]string{"trust.yaml": strings.Replace(policy, "approvals: 1}", "approvals: 1}, {paths: ["+images+"], signers: [bot, alice]}", 1)})
	f.Commit(map[string]string{stage.Path("shop"): sharedFile(), images: "WEB_TAG=1\n"})
	f.Push()
	build := func() {
		f.tags["shop"] = f.tags["shop"]%len(stage.ImageTags) + 1
		f.CommitAs(bot, map[string]string{images: fmt.Sprintf("WEB_TAG=%d\n", f.tags["shop"])})
		f.Push()
	}

	requests := map[string]string{}
	for _, style := range buttons {
		edited := strings.Replace(sharedFile(), style+": old", style+": new", 1)
		requests[style] = f.propose("by-"+style, nil, map[string]string{stage.Path("shop"): edited}, false)
		f.node.Obey(f.Repo, "git fetch origin && jaco audit review --head origin/by-"+style+" --sign")
	}
	for _, style := range buttons {
		f.run(style, func() {
			build()
			f.gitea.Merge(requests[style], style)
			f.awaitBranch()
		})
	}
	f.run("next build", func() {
		build()
		f.awaitBranch()
		f.awaitNewest("shop")
		if got, want := f.git("show", "HEAD:"+stage.Path("shop")), strings.ReplaceAll(sharedFile(), ": old", ": new"); got != strings.TrimSpace(want) {
			f.t.Errorf("the branch has:\n%s\nwant:\n%s", got, want)
		}
	})
}
