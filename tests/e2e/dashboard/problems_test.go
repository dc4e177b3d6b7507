package dashboard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/browser"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestProblems causes the common problems, and reads them in the CLI and on the dashboard.
func TestProblems(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2})
	s := &suite{Cluster: c, bob: c.NewKey("bob")}
	first, second := c.Member(0), c.Member(1)
	full, empty := filepath.Join(c.Rig.Dir, "uploads"), filepath.Join(c.Rig.Dir, "uploads-2")
	must(t, os.Mkdir(full, 0o755))
	must(t, os.Mkdir(empty, 0o755))
	must(t, os.WriteFile(filepath.Join(full, "photo"), []byte("photo"), 0o644))
	web := func(extra string) string {
		return stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1, Extra: extra})
	}
	withData := func(mount string, on stage.Member) string {
		return "services:\n  db:\n    image: " + stage.Image + ":1\n    pull_policy: never\n    volumes: [\"" + mount + ":/data\"]\n" +
			"    deploy: {placement: {constraints: [node.hostname == " + on.Name() + "]}}\n"
	}
	policy := trust + "unsigned_commits: wait\nallow: [{deployment: files, privileges: ['bind:" + full + "', 'bind:" + empty + "']}]\n"
	s.commit("Let bob sign", map[string]string{"trust.yaml": policy, "keys/bob.pub": s.bob.Public})
	c.Deploy(map[string]string{
		"cluster.yaml": settings, stage.Path("shop"): web(""), stage.Path("blog"): "version: '3'\n" + web(""),
		stage.Path("store"): withData("data", second) + "volumes: {data: {}}\n", stage.Path("files"): withData(full, first),
	})
	want := func(out string, parts ...string) {
		t.Helper()
		t.Log("\n" + out)
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("the output lacks %q", part)
			}
		}
	}
	wait := func(name string, timeout time.Duration) string {
		return first.JacoFails(3, "status", name, "--wait", "--timeout", timeout.String())
	}

	c.Commit(map[string]string{
		stage.Path("bank"): web(""), stage.Path("blog"): web("    restrat: always\n"), stage.Path("tools"): web("    privileged: true\n"),
		stage.Path("shop"):  web("    environment: {EXIT_AFTER: '0', EXIT_CODE: '3'}\n"),
		stage.Path("store"): withData("renamed", second) + "volumes: {renamed: {}}\n", stage.Path("files"): withData(empty, first),
	})
	c.Push()
	want(wait("files", deployTime), "would start on the empty host path", "Running now: revision", "deployment files is held")
	want(wait("shop", deployTime), "was rolled back", "Last log lines", "Running now: revision", "To fix it")
	want(wait("store", deployTime), "is held", "Running now: revision", "x-jaco-from")
	want(wait("bank", 5*time.Second), "Waiting for bob: jaco audit review bank --sign\n")
	want(wait("tools", deployTime), "privileged", "Running now: nothing")
	out := first.Jaco("status", "blog")
	if want(out, "restrat", "Nothing changed."); strings.Contains(out, "--rollback") || strings.Contains(out, "Ignored") {
		t.Error("status offers a rollback after an invalid commit, or lists an ignored field")
	}

	for _, text := range []string{"1", "2"} {
		rig.Must[string](t)(c.Repo.CommitFiles(t.Context(), map[string]string{"deployments/shop/note": text}, rig.CommitOptions{Message: "Web edit"}))
	}
	c.Push()
	want(wait("shop", 5*time.Second), "Waiting for alice or bob: jaco audit review shop --sign\n")
	want(first.Jaco("status"), "To approve it, run: jaco audit review --sign\n")
	s.page = browser.Start(t, &first.Node.Space, browser.Config{})
	see := func(path, name string, parts ...string) {
		t.Helper()
		must(t, s.page.Open(t.Context(), local+path))
		for _, part := range parts {
			s.shows(t, "main", part)
		}
		pictures(t, s.page, "problems-"+name)
	}
	see("/", "fleet", "2 unsigned commits need approval", "Nothing changed.")
	see("/deployments/store", "held", "is held", "Running now")
	see("/data", "data", "2 volumes and host paths have no backup", "Host paths", full)

	c.Commit(map[string]string{"cluster.yaml": settings + "nodes: {" + second.Name() + ": {availability: drain}}\n"})
	c.Push()
	first.Eventually(deployTime, "the drain", func(st *status.Status) (bool, string) {
		return st.Nodes[1].Drain != nil && st.Nodes[1].Drain.Done, stage.Summary(st)
	})
	want(first.Jaco("status", "nodes"), "a reboot stops 1 replica", "\n    store/db.1\n")
	must(t, second.Node.PowerOff(t.Context()))
	first.Eventually(deployTime, "the node to be down", func(st *status.Status) (bool, string) {
		return st.Nodes[1].State == cluster.NodeDown, stage.Summary(st)
	})
	want(first.Jaco("status", "nodes")+first.Jaco("status", "store"), "the node is down", "store/data is on this node, and is not backed up")
}
