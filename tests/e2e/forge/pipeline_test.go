package forge

import (
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestPipeline follows the guide "From a pull request to production", for pull requests of an application's repository.
func TestPipeline(t *testing.T) {
	f := newFleet(t)
	f.git("rm", "-rq", "deployments/shop")
	s := newShop(t, f.Cluster, "http://"+f.gitea.host+"/alice/fleet.git", f.gitea.token)
	const application = "/repos/alice/shop"
	f.gitea.call(http.MethodPost, "/user/repos", object{"name": "shop", "auto_init": true, "default_branch": "main"})
	open := func(branch string) (request string, number int) {
		f.gitea.call(http.MethodPost, application+"/contents/"+branch, object{"content": "", "new_branch": branch})
		number = decode[struct{ Number int }](t, f.gitea.call(http.MethodPost, application+"/pulls", object{"base": "main", "head": branch, "title": branch})).Number
		return fmt.Sprint(application, "/pulls/", number), number
	}

	merged, first := open("login")
	abandoned, second := open("search")
	build := s.build()
	firstURL := s.preview(first)
	otherBuild := s.build()
	s.wantRows(s.preview(second), otherBuild)
	s.wantRows(firstURL, build)
	if out := s.alice.Run("jaco status"); !strings.Contains(out, fmt.Sprintf("pull request %d at %s", first, firstURL)) {
		t.Errorf("status lacks the first preview:\n%s", out)
	}

	f.gitea.call(http.MethodPatch, abandoned, object{"state": "closed"})
	s.closePreview(second)
	f.gitea.call(http.MethodPost, merged+"/merge", object{"Do": "squash"})
	s.closePreview(first)
	release := s.build()
	s.alice.Run(s.script("Deploy and promote a merge", first))
	s.wantRows("http://staging.example.com", "1", release)
	s.wantRows("http://shop.example.com", "1")
	s.alice.Run("git pull -q && yes | jaco audit review shop@prod --sign && jaco status --wait")
	s.wantRows("http://shop.example.com", "1", release)
	if out := s.alice.Run("jaco status"); !strings.Contains(out, "3 preview environments are free") {
		t.Errorf("a preview is still open:\n%s", out)
	}
}

// TestApprovalByReview follows the section "Approve with a forge's review". The bot must approve only the merged pull request.
func TestApprovalByReview(t *testing.T) {
	f := newFleet(t)
	bot := f.NewKey("review-bot")
	policy := fmt.Sprintf(trustFile, 3, "  review-bot: {class: bot, keys: [keys/review-bot.pub]}\n")
	f.Commit(map[string]string{"keys/review-bot.pub": bot.Public, "trust.yaml": strings.Replace(policy, "approvals: 1", "signers: [review-bot, alice], approvals: 1", 1)})
	f.Push()
	job := f.NewShell(t, f.node, bot, rig.Must[*rig.Repo](t)(f.Git.Clone(t.Context(), f.git("remote", "get-url", "origin"), f.node.Node.NetNS)))
	job.Run("install -m 600 ~/.ssh/id_ed25519 ~/review-bot")
	f.CommitAs(nil, map[string]string{stage.Path("blog"): f.next("blog")}) // a push past the branch protection
	f.Push()
	for i, style := range buttons {
		f.git("pull", "--ff-only")
		request := f.propose("change-"+strconv.Itoa(i), nil, map[string]string{stage.Path("shop"): f.next("shop")}, true)
		f.gitea.call(http.MethodPost, request+"/merge", object{"Do": style, "delete_branch_after_merge": true})
		script := strings.Join(stage.SectionCommands(t, guide, "Approve with a forge's review"), "\n")
		job.Run("set -e; git pull -q; MERGE=$(git rev-parse HEAD) PR=" + path.Base(request) + "\n" + script)
		f.awaitNewest("shop")
	}
	if st := f.node.Status(); st.Sync.PendingOf("blog") == nil {
		t.Errorf("the bot has approved a change without a pull request:\n%s", stage.Summary(st))
	}
}
