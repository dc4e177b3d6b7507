package rollouts

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestActions restarts a service, retries a revision and runs one-off commands, with signed tags.
func TestActions(t *testing.T) {
	stage.Full(t)
	a := actions{registries{Cluster: stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Registry: true, Images: []rig.Image{stage.NewPeerImage(t)}})}}
	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"exec", a.exec},
		{"retry", a.retry},
		{"restart", a.restart},
	} {
		t.Run(test.name, func(t *testing.T) {
			a.In(t)
			test.run(t)
		})
	}
}

// actions is a cluster of three nodes with a registry.
type actions struct{ registries }

// pushTag pushes a tag of the head.
func (a actions) pushTag(t *testing.T, key *rig.Key, name, message string) {
	t.Helper()
	rig.Must[string](t)(a.Repo.Tag(t.Context(), name, a.Head(), rig.CommitOptions{Message: message, Key: key}))
	a.Check(a.Repo.Push(t.Context(), "refs/tags/"+name))
}

// follow runs the retry that "jaco status" prints for a deployment, with a signer's key, and returns its output.
func (a actions) follow(t *testing.T, key *rig.Key, deployment string) string {
	t.Helper()
	out := a.Any().Jaco("status", deployment)
	line := regexp.MustCompile(`jaco audit review \S+ --retry --sign`).FindString(out)
	if line == "" {
		t.Fatalf("status prints no command:\n%s", out)
	}
	a.Check(a.Repo.SignWith(t.Context(), key))
	out = a.Any().Obey(a.Repo, line)
	a.Check(a.Repo.SignWith(t.Context(), a.Alice))
	t.Logf("$ %s\n%s", line, out)
	return out
}

func wantText(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("the output lacks %q:\n%s", part, out)
		}
	}
}

func (a actions) exec(t *testing.T) {
	a.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(`services:
  web:
    image: %[1]s
    pull_policy: never
    ports: ["18080:8080"]
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, /peer, -probe, "http://127.0.0.1:8080/healthz"], interval: 1s}
volumes: {data: {}}
`, stage.PeerImage)})
	wait := func() string { return a.Any().JacoFails(3, "status", "shop", "--wait", "--timeout", "3m") }

	review := "jaco audit review shop/web --exec=--unknown --sign --yes"
	if out, code := a.NewShell(t, a.Any(), a.Alice, a.Repo).Try(review); code != 3 || !strings.Contains(out, "| peer: usage: peer") {
		t.Errorf("%s: exit code %d\n%s", review, code, out)
	}
	wantText(t, wait(), "exited with code 1")
	wantText(t, a.Any().Jaco("status", "logs", "shop/_exec-web", "-o", "json"), "usage: peer")
	a.pushTag(t, a.Alice, "exec/shop/web/pipe", "-idle | cat")
	wantText(t, wait(), "the tag was refused")
	a.pushTag(t, a.Alice, "exec/shop@elsewhere/web/1", "-idle")
	a.pushTag(t, a.Alice, "exec/shop/web/slow", "-idle\n\nTimeout: 10s")
	wantText(t, wait(), "time limit of 10s")

	// Require two signers. Both approve the running revision again, which is otherwise PolicyOutdated.
	bob := a.NewKey("bob")
	a.Commit(map[string]string{"keys/bob.pub": bob.Public, "trust.yaml": strings.NewReplacer("version: 1", "version: 2", "rules:", "  bob: {keys: [keys/bob.pub]}\nrules:").
		Replace(stage.TrustFile) + "  - {paths: [\"deployments/shop/**\"], approvals: 2}\n"})
	a.Push()
	a.pushTag(t, bob, "approve/shop/bob", "Approve")
	a.pushTag(t, a.Alice, "approve/shop/alice", "Approve")
	a.pushTag(t, a.Alice, "exec/shop/web/probe", "-probe 'http://web:8080/healthz'")
	a.Eventually(failTime, "the request to wait for bob", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return d.Sync == status.AxisSynced && d.Actions[0].Approve != "", fmt.Sprintf("%+v", d)
	}, a.Any())
	a.Check(a.Repo.SignWith(t.Context(), bob))
	shell := a.NewShell(t, a.Any(), bob, a.Repo)
	refusal, _ := shell.Try("jaco audit review shop --sign --yes")
	wantText(t, refusal, "A script approves only a command that it names")
	repeated := regexp.MustCompile(`jaco audit review .*--exec.*--sign --yes`).FindString(refusal)
	wantText(t, shell.Run(repeated), "-probe 'http://web:8080/healthz'", "exited with code 0")
	a.Check(a.Repo.SignWith(t.Context(), a.Alice))
	a.Converge()
	out := a.Any().Jaco("status", "shop")
	t.Log("\n" + out)
	wantText(t, out, "exec/shop/web/probe by alice, bob: done: exited with code 0")
	a.Eventually(failTime, "the audit log to have three results", func(*status.Status) (bool, string) {
		out = a.Any().Jaco("audit", "--type", "exec-ended", "-o", "json")
		return strings.Count(out, "the command of tag") == 3, out
	})
	wantText(t, a.Any().Jaco("audit", "--type", "exec-approved", "-o", "json"), "bob approved the command `-probe 'http://web:8080/healthz'` in shop/web")
	if warnings := strings.Join(a.Any().Status().Cluster.Warnings, "\n"); strings.Contains(warnings, "elsewhere") {
		t.Errorf("the tag for another environment was not ignored: %s", warnings)
	}
}

// blog returns a deployment of three replicas that always pull a tag.
func (a actions) blog(tag string) map[string]string {
	return map[string]string{stage.Path("blog"): fmt.Sprintf(`services:
  web:
    image: %s
    pull_policy: always
    stop_grace_period: 1s
    deploy: {replicas: 3, update_config: {order: stop-first, monitor: 1s}}
`, a.Registry.Name("blog:"+tag))}
}

// blogContainers returns the IDs of the deployment's running containers, sorted.
func (a actions) blogContainers() (ids []string) {
	for _, c := range a.Containers() {
		if c.Labels["sh.jaco.deployment"] == "blog" && c.State == "running" {
			ids = append(ids, c.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (a actions) retry(t *testing.T) {
	a.publish(t, "blog:1", 1)
	a.Deploy(a.blog("1"))
	a.Commit(a.blog("2"))
	a.Push()
	wantText(t, a.Any().JacoFails(3, "status", "blog", "--wait", "--timeout", "3m"), "was rolled back")
	a.publish(t, "blog:2", 2)
	a.follow(t, a.Alice, "blog")
	a.Converge()
	wantText(t, a.Any().Jaco("audit", "--type", "retried", "-o", "json"), "as alice requested with the tag retry/blog/")
}

func (a actions) restart(t *testing.T) {
	digests := func() (list []string) {
		for _, c := range a.Containers() {
			if c.Labels["sh.jaco.deployment"] == "blog" && c.State == "running" {
				var details struct{ Image string }
				a.Check(a.Named(c.Node).Node.Engine.Do(t.Context(), http.MethodGet, "/containers/"+c.ID+"/json", nil, &details))
				list = append(list, details.Image)
			}
		}
		return list
	}
	changeLeader := func() {
		leader := a.Leader()
		a.Kill(leader)
		a.Start(leader)
		a.Eventually(settleTime, "all nodes to be ready", func(st *status.Status) (bool, string) {
			return st.Cluster.Leader != "" && st.Cluster.Ready == len(a.Members()), stage.Summary(st)
		})
		a.Converge()
	}
	before, images := a.blogContainers(), digests()
	a.publish(t, "blog:2", 3) // a restarted jacod would pull this build
	a.pushTag(t, a.Alice, "restart/blog/web/1", "Restart")
	a.Any().JacoFails(3, "status", "--wait", "unknown") // only triggers a fetch
	changeLeader()
	after := a.blogContainers()
	if len(after) != 3 || slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) }) || !slices.Equal(digests(), images) {
		t.Errorf("containers %v with images %v were replaced by %v with %v", before, images, after, digests())
	}
	changeLeader()
	if now := a.blogContainers(); !slices.Equal(now, after) {
		t.Errorf("a new leader repeated the restart: %v, then %v", after, now)
	}
	wantText(t, a.Any().Jaco("status", "blog"), "restart/blog/web/1 by alice: done")
}
