package approve_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestReviewOfPullRequest(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "n\n", "audit review --head HEAD --sign"), "Change of shop@prod, shop@staging from", "publishes its port 5432/tcp",
		"NOT SIGNED", "api  image: shop:1.4 → 1.5", `+first\x1b[8mconcealed\rthird`, "!\x1b", "error: nothing was signed")
	wantParts(t, p.Jaco(t, "y\n", "audit review shop@staging --head HEAD --sign"), "Pushed the tag approve/shop@staging/", "!shop@prod")

	head := rig.Must[*localgit.Head](t)(localgit.OpenHead(t.Context(), p.Dir))
	defer head.Close()
	tag := rig.Must[signing.Hash](t)(signing.ParseHash(strings.Fields(rig.Must[string](t)(p.Git(t.Context(), "ls-remote", "--refs", "--tags", "origin")))[0]))
	from, _, err := signing.Anchor(head, p.Anchor)
	check(t, err)
	from.Environments = []string{"prod", "staging"}
	options := cluster.VerifyOptions(signing.RulesNewest, time.Now(), "main", []signing.Hash{tag})
	if verdict := rig.Must[*signing.Verdict](t)(signing.Verify(head, from, head.Commit, options)); len(verdict.Pending) != 1 || verdict.Pending[0].Unit != "shop" {
		t.Errorf("only production should wait: %+v", verdict.Pending)
	}
}

func TestReviewShowsFileThatStartsToApply(t *testing.T) {
	p := clitest.NewPullRequest(t, map[string]string{"deployments/shop/jaco.yaml": "files: [compose.yaml, docs/extra.yaml]\n"})
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD"), "docs/extra.yaml (unchanged, but used for the first time)", "planted", "!hunter2")
	p = clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD"), "!planted", "!unpinned")
}

func TestReviewShowsRollbackFloor(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD"), "!rollback floor")
	rig.Must[string](t)(p.CommitFiles(t.Context(), map[string]string{"deployments/shop/env/prod/.env": "SITE=other\n"},
		rig.CommitOptions{Message: "Small change\n\nRollback-Floor: true"}))
	wantParts(t, p.Jaco(t, "", "audit review shop@prod --head HEAD"), "is a rollback floor, so no rollback can undo this change")
}

func TestFailedPushLeavesNoTag(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	rig.Must[string](t)(p.Git(t.Context(), "remote", "set-url", "origin", t.TempDir()))
	wantParts(t, p.Jaco(t, "y\n", "audit review --head HEAD --sign"), "error: git cannot push to origin")
	if tags := rig.Must[string](t)(p.Git(t.Context(), "tag")); tags != "" {
		t.Errorf("the clone has the tags %s", tags)
	}
}

func TestOfflinePlanFromBase(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "", "status plan --offline"), "No changes.")
	wantParts(t, p.Jaco(t, "", "status plan --offline --base origin/main"), "image: shop:1.4 → 1.5", "no signature found", "!hunter", "error: the plan found 1 error")
	rig.Must[string](t)(p.Git(t.Context(), "commit", "--amend", "--no-edit", "-S"))
	wantParts(t, p.Jaco(t, "", "status plan --offline --base origin/main"), "environment.DB_PASSWORD: changed", "!error")

	// Neither a change of the policy nor a tag with the branch's name hides a later unsigned commit.
	rig.Must[string](t)(p.Shell(t.Context(), "sed -i 's/^version: 1/version: 9/' trust.yaml && git commit -qam policy -S && git revert --no-edit -S HEAD"))
	p.Commit(t, nil, map[string]string{"deployments/shop/notes": "unsigned\n"})
	rig.Must[string](t)(p.Git(t.Context(), "update-ref", "refs/tags/origin/main", "HEAD"))
	wantParts(t, p.Jaco(t, "", "status plan --offline --base origin/main"), "no signature found", "error: ")
}
