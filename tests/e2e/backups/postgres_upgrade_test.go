package backups

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// nextPostgresVariable names the prefix of a newer PostgreSQL installation, with bin, lib and share.
// Debian has only one major version, so without the variable both images have that version.
const nextPostgresVariable = "JACO_NEXT_POSTGRES"

// upgradeCompose returns a database and a client. The client inserts rows until it is stopped.
func upgradeCompose(version, restore string, clients int) string {
	return fmt.Sprintf(`services:
  app:
    image: postgres:old
    pull_policy: never
    entrypoint: [/bin/sh, -c, 'trap exit TERM; while :; do psql -Atq -h db -U postgres -c "SELECT pg_sleep(0.2)" -c "INSERT INTO rows SELECT coalesce(max(n), 0) + 1 FROM rows"; done']
    deploy: {replicas: %d, update_config: {monitor: 1s}}
  db:
    image: postgres:%s
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 2s, start_period: 3m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    %s
    x-jaco-backup:
      schedule: "0 0 29 2 *"
      database: postgres
`, clients, version, restore)
}

// TestPostgresUpgrade follows docs/data/postgres-upgrade.md, including both ways back.
func TestPostgresUpgrade(t *testing.T) {
	stage.Full(t)
	old, next := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:old")), rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:new"))
	if home := os.Getenv(nextPostgresVariable); home != "" {
		next = rig.Must[rig.Image](t)(stage.PostgresFrom(t.Context(), next.Ref, home, filepath.Join(home, "share")))
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{old, next}})
	deploy := func(version, restore string, clients int) {
		t.Helper()
		c.Commit(map[string]string{stage.Path("shop"): upgradeCompose(version, restore, clients)})
		c.Any().Jaco("status", "plan", c.Repo.Dir)
		c.Push()
		c.Any().Jaco("status", "--wait")
		t.Logf("postgres:%s is PostgreSQL %s", version, c.SQL("shop", "SHOW server_version"))
	}
	rows := func() string { return c.SQL("shop", "SELECT count(*) FROM rows") }
	awaitWrites := func(after string) {
		t.Helper()
		rig.Eventually(t, settleTime, "the client to write", func(context.Context) (bool, string) { return rows() != after, "" }, c)
	}
	c.Commit(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas"))})
	deploy("old", "", 1)
	awaitWrites("0")

	deploy("old", "", 0)
	written := rows()
	rig.Must[string](t)(c.Repo.Shell(t.Context(), `git tag -s -m "Before the upgrade" backup/shop/pg17 && git push origin backup/shop/pg17`))
	c.Any().Jaco("status", "--wait")
	line := regexp.MustCompile(`x-jaco-restore: \{.*\}`).FindString(c.Any().Jaco("status", "backups", "shop", "-o", "wide"))
	wantRows := func(when string) {
		t.Helper()
		if got := rows(); got != written {
			t.Fatalf("%s, the database has %s rows, want %s", when, got, written)
		}
	}
	deploy("new", line, 0)
	wantRows("after the upgrade")
	c.SQL("shop", "ANALYZE")
	deploy("new", line, 1)
	awaitWrites(written)

	deploy("new", line, 0)
	deploy("old", "x-jaco-restore: none", 0)
	wantRows("on the old volume")
	c.SQL("shop", "DELETE FROM rows") // shows whether the next step loads the dump
	deploy("old", strings.Replace(line, " exact: true,", "", 1), 0)
	wantRows("after loading the dump into the old version")
}
