package forge

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// reviewJob runs the script of the shipped review workflow. As in CI, it has no cluster and no git configuration.
type reviewJob struct {
	fleet  *fleet
	script string
	env    []string
}

func newReviewJob(f *fleet, key *rig.Key, reviewers string) *reviewJob {
	t := f.t
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	file := filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "examples/ci/github/review.yaml")
	f.Check(yaml.Unmarshal(rig.Must[[]byte](t)(os.ReadFile(file)), &workflow))
	bin := t.TempDir()
	wrapper := fmt.Sprintf("#!/bin/sh\nexec %q --socket %q \"$@\"\n", rig.Must[string](t)(rig.Bin("jaco")), filepath.Join(bin, "no-node.sock"))
	f.Check(os.WriteFile(filepath.Join(bin, "jaco"), []byte(wrapper), 0o755))
	f.gitea.AddWriter("review-bot")
	return &reviewJob{fleet: f, script: workflow.Jobs["approve"].Steps[0].Run, env: []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"),
		"GIT_CONFIG_NOSYSTEM=1",
		"FLEET=" + f.gitea.FleetURL(),
		"API=http://" + f.gitea.Host + "/api/v1" + stage.GiteaFleet,
		"BRANCH=main",
		"REVIEWERS=" + reviewers,
		"REVIEW_KEY=" + string(rig.Must[[]byte](t)(os.ReadFile(key.Private))),
		"REVIEW_TOKEN=" + f.gitea.NewToken("review-bot", "write:repository,read:issue"),
	}}
}

// run runs the job for a pull request, with the options of GitHub's "shell: bash".
func (j *reviewJob) run(pullRequest string) (string, error) {
	t := j.fleet.t
	command := j.fleet.node.Node.NetNS.Command(t.Context(), "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", j.script)
	command.Dir = t.TempDir()
	command.Env = append([]string{"HOME=" + command.Dir, "PR=" + path.Base(pullRequest)}, j.env...)
	out, err := command.CombinedOutput()
	return string(out), err
}

func (j *reviewJob) wantSuccess(pullRequest string) {
	j.fleet.t.Helper()
	if out, err := j.run(pullRequest); err != nil {
		j.fleet.t.Fatalf("the job has failed: %v\n%s", err, out)
	}
}

// wantRefusal checks that the job fails with a message, and pushes no tag.
func (j *reviewJob) wantRefusal(pullRequest, message string) {
	f := j.fleet
	f.t.Helper()
	before := f.git("ls-remote", "--tags", "origin")
	out, err := j.run(pullRequest)
	if err == nil || !strings.Contains(out, message) || f.git("ls-remote", "--tags", "origin") != before {
		f.t.Fatalf("want no tag and the failure %q, got %v:\n%s", message, err, out)
	}
}

// review submits a user's review of a pull request's current head.
func (f *fleet) review(pullRequest, user, event string) {
	f.gitea.CallAs(user, http.MethodPost, pullRequest+"/reviews", stage.Object{"event": event, "body": event})
}

// proposeUnsigned opens a pull request with two unsigned commits, of which each changes shop.
func (f *fleet) proposeUnsigned(branch string, behind bool) (pullRequest string) {
	f.git("pull", "--ff-only")
	f.git("switch", "-c", branch)
	f.CommitAs(nil, map[string]string{"deployments/shop/notes": branch})
	f.CommitAs(nil, map[string]string{stage.Path("shop"): f.next("shop")})
	f.git("push", "origin", branch)
	f.git("switch", "main")
	if behind {
		f.Commit(map[string]string{"README.md": branch})
		f.Push()
	}
	return f.gitea.OpenPullRequest(branch)
}

// TestReviewWorkflow follows docs/approve/forge-review.md. The branch is open, so only the job checks the reviews.
func TestReviewWorkflow(t *testing.T) {
	const unreviewed = "has no approving review"
	rig.Tool(t, "jq")
	rig.Tool(t, "curl")
	f := newFleet(t)
	bot := f.NewKey("review-bot")
	policy := fmt.Sprintf(trustFile, 3, "  review-bot: {class: bot, keys: [keys/review-bot.pub]}\n")
	f.Commit(map[string]string{
		"keys/review-bot.pub": bot.Public,
		"trust.yaml":          strings.Replace(policy, "approvals: 1", "signers: [review-bot, alice], approvals: 1", 1),
	})
	f.CommitAs(nil, map[string]string{stage.Path("blog"): f.next("blog")}) // no pull request covers this change
	f.Push()
	f.gitea.AddWriter("bob")
	f.gitea.AddWriter("erin")
	job := newReviewJob(f, bot, "carol bob")

	for _, style := range []string{"squash", "merge", "rebase", "fast-forward-only"} {
		f.run(style, func() {
			request := f.proposeUnsigned(style, style != "fast-forward-only")
			f.review(request, "bob", "APPROVED")
			f.gitea.Merge(request, style)
			job.wantSuccess(request)
			f.awaitNewest("shop")
		})
	}
	f.run("no deployment", func() {
		f.git("pull", "--ff-only")
		request := f.propose("text", nil, map[string]string{"README.md": "text"}, false)
		f.review(request, "bob", "APPROVED")
		job.wantRefusal(request, "was not merged")
		f.gitea.Merge(request, "squash")
		job.wantSuccess(request)
	})
	f.run("a direct push", func() {
		f.node.Eventually(settleTime, "blog to wait", func(st *status.Status) (bool, string) {
			return st.Sync.PendingOf("blog") != nil, stage.Summary(st)
		})
	})
	for name, arrange := range map[string]func(request, branch string){
		"no review":         func(string, string) {},
		"unlisted reviewer": func(request, _ string) { f.review(request, "erin", "APPROVED") },
		"changes requested": func(request, _ string) {
			f.review(request, "bob", "APPROVED")
			f.review(request, "bob", "REQUEST_CHANGES")
		},
		"commit after the review": func(request, branch string) {
			f.review(request, "bob", "APPROVED")
			f.git("switch", branch)
			f.CommitAs(nil, map[string]string{"deployments/shop/notes": "unreviewed"})
			f.git("push", "origin", branch)
			f.awaitPullRequestHead(request)
			f.git("switch", "main")
		},
		"review for another branch": func(request, branch string) {
			f.git("push", "origin", branch+"^:refs/heads/other")
			f.gitea.Call(http.MethodPatch, request, stage.Object{"base": "other"})
			f.review(request, "bob", "APPROVED")
			f.gitea.Call(http.MethodPatch, request, stage.Object{"base": "main"})
		},
	} {
		f.run(name, func() {
			branch := strings.ReplaceAll(name, " ", "-")
			request := f.proposeUnsigned(branch, false)
			arrange(request, branch)
			f.gitea.Merge(request, "squash")
			job.wantRefusal(request, unreviewed)
		})
	}
}

// awaitPullRequestHead waits until a pull request has the clone's current commit. Gitea updates it after the push has returned.
func (f *fleet) awaitPullRequestHead(pullRequest string) {
	head := f.git("rev-parse", "HEAD")
	rig.Eventually(f.t, settleTime, "the pull request's new head", func(context.Context) (bool, string) {
		refs := f.git("ls-remote", "origin", "refs/pull/"+path.Base(pullRequest)+"/head")
		return strings.HasPrefix(refs, head), refs
	})
}
