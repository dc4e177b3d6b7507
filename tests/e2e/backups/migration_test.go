package backups

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// wikiScript migrates a SQLite database to the image's schema, and serves its pages. It refuses a newer schema.
const wikiScript = `set -e
sql() { sqlite3 /data/wiki.db "$1"; }
[ "$(sql 'PRAGMA user_version')" -le "$SCHEMA" ] || { echo "the schema is too new"; exit 1; }
sql "CREATE TABLE IF NOT EXISTS pages(text); PRAGMA user_version = $SCHEMA"
[ -z "$CRASH" ] || exit 1
echo "schema $SCHEMA: $(sql 'SELECT group_concat(text) FROM pages')" >/tmp/index.html
exec httpd -f -p 8080 -h /tmp
`

// wikiImages returns the images wiki:1, wiki:2 and wiki:3. Each has its own schema, and the last crashes after its
// migration.
func wikiImages(t *testing.T) (images []rig.Image) {
	sqlite := rig.Tool(t, "sqlite3")
	base := stage.BusyBoxImage(t)
	maps.Copy(base.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), sqlite)))
	base.Copies["/bin/sqlite3"] = sqlite
	base.Files["/wiki.sh"] = wikiScript
	for i, crash := range []string{"", "", "yes"} {
		image := base
		image.Ref = fmt.Sprint("wiki:", i+1)
		image.Env = map[string]string{"SCHEMA": fmt.Sprint(i + 1), "CRASH": crash, "PATH": "/bin"}
		images = append(images, image)
	}
	return images
}

func wikiFiles(version int, note string) map[string]string {
	return map[string]string{
		"deployments/wiki/jaco.yaml": `routes: [{domain: wiki.example.com, service: web, port: 8080, tls: "off"}]` + "\n",
		stage.Path("wiki"): fmt.Sprintf(`services:
  web:
    image: wiki:%d
    labels: {note: %q}
    pull_policy: never
    command: [sh, /wiki.sh]
    stop_grace_period: 1s
    volumes: [data:/data]
    deploy: {update_config: {monitor: 2s}}
volumes:
  data: {x-jaco-backup: {schedule: "0 0 29 2 *", before_update: true}}
`, version, note),
	}
}

// TestOldImageCannotReadTheData follows the printed steps after releases that have migrated a SQLite database.
func TestOldImageCannotReadTheData(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	c := &adviceCluster{Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: wikiImages(t)}), t: t}
	shell := c.NewShell(t, c.Member(0), c.Alice, c.Repo)
	c.Check(c.Repo.SignWith(t.Context(), c.Alice))
	shell.Run("git branch -u origin/main")
	c.Deploy(map[string]string{"cluster.yaml": c.target() + "sync: {interval: 5s}\n"})
	c.Deploy(wikiFiles(1, ""))
	shell.Run(`docker exec $(docker ps -q) sqlite3 /data/wiki.db "INSERT INTO pages VALUES ('welcome')"`)
	c.Deploy(wikiFiles(2, ""))
	c.awaitPage("schema 2: welcome\n")

	refusal, _ := shell.Try("jaco audit review wiki --rollback --sign --yes")
	out, code := shell.Try(c.find(`present data, run: (.*)`, refusal) + " --yes")
	if code == 0 {
		t.Errorf("the downgrade has succeeded, although the old image cannot start:\n%s", out)
	}
	c.find(`(the old image did not start, so the new image runs again)`, out)
	c.awaitPage("schema 2: welcome\n")

	c.Commit(wikiFiles(2, "a new setting ends the rollback"))
	c.Push()
	shell.Run("jaco status wiki --wait")
	c.failUpdate(wikiFiles(3, "first attempt"))
	step := c.failUpdate(wikiFiles(3, "second attempt"))
	t.Log(shell.Run(step.Command + " --yes"))
	c.awaitPage("schema 2: welcome\n")
}

// failUpdate pushes a change after which neither image runs, and returns the first step that status advises.
func (c *adviceCluster) failUpdate(files map[string]string) (step status.Step) {
	c.t.Helper()
	commit := c.Commit(files)
	c.Push()
	c.Eventually(settleTime, "neither image to run", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "wiki")
		for _, p := range d.Problems {
			if d.Target == commit && strings.HasPrefix(p.Summary, "neither image of web runs") {
				step = p.Steps[0]
			}
		}
		return step.Command != "" && d.Outcome.State == status.OutcomeFailed, stage.Summary(st)
	})
	return step
}

// awaitPage waits until the wiki serves a page.
func (c *adviceCluster) awaitPage(want string) {
	c.t.Helper()
	rig.Eventually(c.t, settleTime, "the page "+want, func(ctx context.Context) (bool, string) {
		url := "http://" + c.Member(0).Node.Address.String()
		request := rig.Must[*http.Request](c.t)(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))
		request.Host = "wiki.example.com"
		response, err := c.Rig.LAN.NetNS.HTTPClient().Do(request)
		if err != nil {
			return false, err.Error()
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		return string(page) == want, string(page)
	}, c)
}
