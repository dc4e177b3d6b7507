package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const dumpedShop = `services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s, start_period: 3m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    x-jaco-backup:
      schedule: "0 0 29 2 *"
      dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}
      verify: {restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists]}
`

// TestCopyDumpToStaging follows the guide from "environment add" to a copy of production's database.
func TestCopyDumpToStaging(t *testing.T) {
	stage.Full(t)
	const page = "docs/deploy/environments.md"
	postgres := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{postgres}})
	c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s/nas}}}\n", c.Rig.Dir),
		stage.Path("shop"): dumpedShop,
	})
	shell := c.NewShell(t, c.Any(), c.Alice, c.Repo)
	run := func(lines ...string) (out string) {
		for _, line := range lines {
			out = shell.Run(stage.WithYes(line))
			t.Logf("$ %s\n%s", line, out)
		}
		return out
	}
	printed := run("jaco bootstrap environment add shop staging")
	run(stage.SignCommand(t, printed))
	run("jaco status shop@staging --wait")
	c.SQL("shop", "CREATE TABLE orders AS SELECT 42")
	run("jaco audit review shop@prod --backup --sign")
	_, production := c.RunningContainer("shop", "db")

	guide := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), page)))
	block := regexp.MustCompile("(?s)### Copy production data to staging.*?```yaml\n# (\\S+)\n(.*?)```").FindStringSubmatch(string(guide))
	st := c.Any().Status()
	values := strings.NewReplacer(
		"0123456789abcdef", st.Cluster.ID,
		"2026-12-19T03:15", stage.DataBackups(st)[0].Entries[0].At.UTC().Format("2006-01-02T15:04"),
	)
	c.Check(c.Repo.Write(map[string]string{block[1]: values.Replace(block[2])}))
	run(stage.SectionCommands(t, page, "Copy production data to staging")...)

	if got := c.SQL("shop--staging", "TABLE orders"); got != "42" {
		t.Errorf("staging has the rows %q", got)
	}
	if _, now := c.RunningContainer("shop", "db"); now != production {
		t.Error("production has restarted")
	}
	if all := stage.DataBackups(c.Any().Status()); len(all) != 1 || all[0].Deployment != "shop" {
		t.Errorf("want only production's backups, got %+v", all)
	}
}
