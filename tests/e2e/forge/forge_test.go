package forge

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "forge") }

const (
	settleTime = 2 * time.Minute
	// trustFile takes the version and further signers.
	trustFile = `version: %d
root: {signers: [alice]}
unsigned_commits: wait
rules: [{paths: ["deployments/**"], approvals: 1}]
signers:
  alice: {keys: [keys/alice.pub]}
  gitea: {class: forge, keys: [keys/forge.asc], commits: propose}
%s`
	// clusterFile makes polls so rare that only the webhook can explain a fetch.
	clusterFile = `sync: {interval: 1h}
notifications:
  statuses: {forge: gitea, repository: alice/fleet, api: "http://%s/api/v1", insecure: true, token: statuses}
`
)

// fleet is a cluster of one node that follows a repository on Gitea. It has the deployments shop and blog.
type fleet struct {
	*stage.Cluster
	t     *testing.T
	gitea *stage.Gitea
	node  stage.Member
	tags  map[string]int // the newest image tag of each deployment
}

func newFleet(t *testing.T) *fleet {
	program, tokens := rig.Tool(t, "gitea"), t.TempDir()
	reader, writer := filepath.Join(tokens, "reader"), filepath.Join(tokens, "writer")
	if err := os.WriteFile(writer, []byte("not created yet"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 1, Transport: stage.HTTP, NoInit: true, Registry: true,
		Settings: map[string]any{"secret_files": map[string]string{"statuses": writer}},
	})
	f := &fleet{Cluster: c, t: t, gitea: c.StartGitea(program), node: c.Member(0), tags: map[string]int{}}
	c.Check(os.WriteFile(reader, []byte(f.gitea.NewToken("alice", "read:repository")), 0o600))
	c.Check(os.WriteFile(writer, []byte(f.gitea.NewToken("alice", "write:repository")), 0o600))
	f.gitea.Call(http.MethodPost, stage.GiteaFleet+"/hooks", stage.Object{
		"type": "gitea", "active": true, "events": []string{"push", "create"},
		"config": stage.Object{"url": "http://" + f.node.WebhookAddress() + "/webhook", "content_type": "json", "secret": stage.WebhookSecret},
	})
	f.git("remote", "set-url", "origin", f.gitea.PushURL("alice", f.gitea.Token))
	f.Commit(map[string]string{
		"trust.yaml": fmt.Sprintf(trustFile, 2, ""), "keys/forge.asc": f.gitea.SigningKey(),
	})
	f.git("push", "-u", "origin", "main")
	f.node.Jaco("bootstrap", "init", "--cluster", "stage", "--repo", f.gitea.FleetURL(), "--anchor", "tip", "--token-file", reader)
	f.Commit(map[string]string{"cluster.yaml": fmt.Sprintf(clusterFile, f.gitea.Host), stage.Path("shop"): f.next("shop"), stage.Path("blog"): f.next("blog")})
	f.Push()
	f.awaitNewest("shop")
	return f
}

func (f *fleet) git(args ...string) string {
	f.t.Helper()
	return rig.Must[string](f.t)(f.Repo.Git(f.t.Context(), args...))
}

// next returns a deployment's compose file with another image.
func (f *fleet) next(deployment string) string {
	f.tags[deployment] = f.tags[deployment]%len(stage.ImageTags) + 1
	return stage.Compose(stage.Service{Name: "web", Tag: strconv.Itoa(f.tags[deployment]), Replicas: 1, Monitor: time.Second})
}

// awaitNewest waits until a deployment runs the last result of next.
func (f *fleet) awaitNewest(deployment string) {
	f.t.Helper()
	f.node.Eventually(settleTime, "the newest image of "+deployment, func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, deployment)
		if d == nil || !stage.Whole(d) {
			return false, stage.Summary(st)
		}
		return d.Services[0].Image == fmt.Sprint(stage.Image, ":", f.tags[deployment]), stage.Summary(st)
	})
}

// awaitStatus waits until the newest status that JACO has set for shop on a commit has the given state.
func (f *fleet) awaitStatus(commit, state string) {
	f.t.Helper()
	rig.Eventually(f.t, settleTime, "the commit status "+state, func(context.Context) (bool, string) {
		data := f.gitea.Call(http.MethodGet, stage.GiteaFleet+"/commits/"+commit+"/status", nil)
		combined := stage.Decode[struct {
			Statuses []struct{ Context, Status string }
		}](f.t, data)
		for _, s := range combined.Statuses {
			if s.Context == "jaco/stage/shop" {
				return s.Status == state, string(data)
			}
		}
		return false, string(data)
	})
}

// propose pushes a branch with one commit, and opens a pull request. If behind is set, main then gains a commit.
func (f *fleet) propose(branch string, key *rig.Key, files map[string]string, behind bool) (pullRequest string) {
	f.git("switch", "-c", branch)
	f.CommitAs(key, files)
	f.git("push", "origin", branch)
	f.git("switch", "main")
	if behind {
		f.Commit(map[string]string{"README.md": branch})
		f.Push()
	}
	return f.gitea.OpenPullRequest(branch)
}

// checkNotStalled deploys a signed change of blog on top of the branch.
func (f *fleet) checkNotStalled(key *rig.Key) {
	f.t.Helper()
	f.git("pull", "--ff-only")
	f.CommitAs(key, map[string]string{stage.Path("blog"): f.next("blog")})
	f.Push()
	f.awaitNewest("blog")
}

// approve checks that a change waits, and runs the command that status prints for it.
func (f *fleet) approve() {
	f.t.Helper()
	out := f.node.Jaco("status")
	command := stage.PrintedCommand(out)
	if command == "" {
		f.t.Fatalf("nothing awaits approval:\n%s", out)
	}
	f.node.Obey(f.Repo, command)
}

func (f *fleet) run(name string, test func()) {
	parent := f.t
	passed := parent.Run(name, func(t *testing.T) {
		f.In(t)
		f.t, f.node = t, f.Member(0)
		test()
	})
	if f.t = parent; !passed {
		parent.FailNow()
	}
}

func TestGitea(t *testing.T) {
	f := newFleet(t)
	for i, test := range []struct {
		name, style                   string
		unsigned, update, early, wait bool
	}{
		{name: "merge commit", style: "merge"},
		{name: "merge commit of an unsigned commit", style: "merge", unsigned: true, wait: true},
		{name: "update by merge, then merge commit", style: "merge", update: true},
		{name: "fast-forward", style: "fast-forward-only"},
		{name: "rebase", style: "rebase", wait: true},
		{name: "rebase with a merge commit", style: "rebase-merge", wait: true},
		{name: "squash", style: "squash", wait: true},
		{name: "squash that was approved before", style: "squash", unsigned: true, early: true},
		{name: "rebase that was approved before", style: "rebase-merge", early: true},
	} {
		f.run(test.name, func() {
			branch, author := fmt.Sprint("change-", i), f.Alice
			if test.unsigned {
				author = nil
			}
			request := f.propose(branch, author, map[string]string{stage.Path("shop"): f.next("shop")}, test.style != "fast-forward-only")
			if test.update {
				f.gitea.Call(http.MethodPost, request+"/update", nil)
			}
			if test.early {
				f.node.Obey(f.Repo, "git fetch origin && jaco audit review --head origin/"+branch+" --sign")
			}
			f.gitea.Merge(request, test.style)
			if f.checkNotStalled(f.Alice); test.wait {
				f.approve()
			}
			f.awaitNewest("shop")
			f.awaitStatus(f.git("rev-parse", "HEAD^"), "success") // on Gitea's commit, not on the later commit of blog
		})
	}
	f.run("edit in the browser", func() {
		edited := stage.Decode[struct{ Commit struct{ SHA string } }](f.t, f.gitea.Call(http.MethodPut, stage.GiteaFleet+"/contents/"+stage.Path("shop"), stage.Object{
			"sha": f.git("rev-parse", "HEAD:"+stage.Path("shop")), "content": base64.StdEncoding.EncodeToString([]byte(f.next("shop"))),
		}))
		f.node.Eventually(settleTime, "Gitea's signed commit to be accepted", func(st *status.Status) (bool, string) {
			return st.Sync.Accepted == edited.Commit.SHA, stage.Summary(st)
		})
		f.awaitStatus(edited.Commit.SHA, "pending")
		f.checkNotStalled(f.Alice)
		f.approve()
		f.awaitNewest("shop")
		f.awaitStatus(edited.Commit.SHA, "success")
	})
	signers := ""
	for i, style := range []string{"squash", "merge", "rebase"} {
		f.run("new signer by "+style, func() {
			key, version := f.NewKey("by-"+style), 3+i
			signers += fmt.Sprintf("  %s: {keys: [%q]}\n", key.Name, strings.TrimSpace(key.Public))
			request := f.propose(key.Name, key, map[string]string{"trust.yaml": fmt.Sprintf(trustFile, version, signers)}, true)
			f.gitea.Call(http.MethodPost, request+"/merge", stage.Object{"Do": style})
			f.checkNotStalled(f.Alice)
			f.approve()
			f.node.Eventually(settleTime, "the new policy", func(st *status.Status) (bool, string) {
				return len(st.Sync.Pending) == 0, stage.Summary(st)
			})
			f.checkNotStalled(key)
		})
	}
}
