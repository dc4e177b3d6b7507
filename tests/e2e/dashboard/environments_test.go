package dashboard

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/browser"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// longImage has a tag like those of the example workflows.
const longImage = "jaco-stage/app:sha-bd0bd9e53e3b7971697bb230976c1f0a5d4e8b21"

// environmentFiles returns five applications with their environments. One preview is open.
func environmentFiles() map[string]string {
	files := map[string]string{"deployments/shop/env/pr1/images.env": "JACO_PREVIEW=128-1\n"}
	for folder, environments := range map[string]string{
		"blog": "prod staging", "docs": "prod pr1 pr2 pr3", "shop": "prod staging pr1 pr2 pr3", "support-portal": "prod staging pr1", "wiki": "prod",
	} {
		files[stage.Path(folder)] = "services:\n  web:\n    image: " + longImage + "\n    pull_policy: never\n    deploy: {update_config: {monitor: 3s}}\n"
		for name := range strings.FieldsSeq(environments) {
			overlay := fmt.Sprintf("routes: [{domain: %s.example.com, service: web, port: 8080, tls: internal}]\n", strings.TrimPrefix(name+"."+folder, "prod."))
			if name != "prod" && name != "staging" {
				overlay += "preview: true\n"
			}
			files["deployments/"+folder+"/env/"+name+"/jaco.yaml"] = overlay
		}
	}
	return files
}

// TestEnvironments reads the overview of five applications with environments, and saves screenshots in tmp/dashboard.
func TestEnvironments(t *testing.T) {
	stage.Full(t)
	policy := stage.TrustFile + "environments: [prod, staging, pr1, pr2, pr3]\n"
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, NoInit: true, Transport: stage.HTTP, TrustFile: policy})
	node := c.Member(0)
	c.InitOn(node, "production", "--environment=prod", "--environment=staging", "--environment=pr1", "--environment=pr2", "--environment=pr3")
	must(t, node.Node.Engine.Tag(t.Context(), stage.Image+":1", longImage))
	f := &fleet{suite: &suite{Cluster: c}, files: environmentFiles()}
	f.commit("Add the applications", f.files)
	c.Push()
	f.settle()
	f.page = browser.Start(t, &node.Node.Space, browser.Config{})
	f.open(t, "/", "In progress 0")
	f.shows(t, "#deployment-shop", "2 free previews")
	f.wantTableFits(t, "environments")

	f.commit("Open a broken preview", map[string]string{
		"deployments/docs/env/pr1/images.env":   "JACO_PREVIEW=7-2\n",
		"deployments/docs/env/pr1/compose.yaml": f.files[stage.Path("docs")] + "    environment: {EXIT_AFTER: \"0\"}\n",
	})
	c.Push()
	c.Eventually(deployTime, "the preview's rollout to pause", func(st *status.Status) (bool, string) {
		return strings.Contains(stage.Deployment(st, "docs--pr1").Reason, "no earlier build of this pull request"), stage.Summary(st)
	})
	c.CommitAs(c.NewKey("guest"), map[string]string{stage.Path("shop"): f.files[stage.Path("shop")] + "    environment: {A: b}\n"})
	c.Push()
	c.Eventually(deployTime, "shop to wait", func(st *status.Status) (bool, string) { return len(st.Sync.Pending) == 5, stage.Summary(st) })
	f.open(t, "/", "shop needs approval in 5 environments")
	f.wantTableFits(t, "environments-waiting")
	t.Log("\n" + node.Jaco("status"))
}

// wantTableFits checks that the list of deployments needs no horizontal scrolling, and saves screenshots.
func (f *fleet) wantTableFits(t *testing.T, name string) {
	t.Helper()
	for _, width := range []int{1280, 400} {
		must(t, f.page.See(t.Context(), "light", width))
		var hidden int
		must(t, f.page.Eval(t.Context(), `(e => e.scrollWidth - e.clientWidth)(document.querySelector(".scroll"))`, &hidden))
		if hidden > 0 {
			t.Errorf("%s: at %d pixels, %d pixels of the table are out of view", name, width, hidden)
		}
		path := filepath.Join(pictureDirectory(t), fmt.Sprintf("%s-%d.png", name, width))
		must(t, os.WriteFile(path, rig.Must[[]byte](t)(f.page.Picture(t.Context())), 0o644))
	}
}
