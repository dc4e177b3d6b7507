package backups

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// initScript works like the entrypoint of the official image: on an empty volume it starts a temporary
// server that listens only on its socket, runs a slow setup step, and then execs the real server.
const initScript = `#!/bin/sh
set -e
if [ -z "$UNPRIVILEGED" ]; then
	chown 999:999 /data
	UNPRIVILEGED=1 exec setpriv --reuid 999 --regid 999 --clear-groups "$0"
fi
if [ ! -s /data/pg/PG_VERSION ]; then
	initdb -D /data/pg -U postgres --locale=C --auth=trust --wal-segsize=1 --no-sync
	postgres -D /data/pg -k /data -h '' &
	until pg_isready; do sleep 1; done
	sleep 12
	psql -c 'create role reader'
	if [ -f /init.sql ]; then psql -v ON_ERROR_STOP=1 -f /init.sql; fi
	kill -INT $!
	wait $!
fi
exec postgres -D /data/pg -k /data -h '*'
`

// postgresWithInit returns a PostgreSQL image with initScript as its entrypoint. It has no bash.
func postgresWithInit(t *testing.T) rig.Image {
	image := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:init"))
	var tools []string
	for _, name := range []string{"cat", "chown", "gzip", "setpriv", "sleep"} {
		path := rig.Must[string](t)(exec.LookPath(name))
		tools = append(tools, path)
		image.Env["PATH"] += ":" + filepath.Dir(path)
	}
	maps.Copy(image.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), tools...)))
	image.Env["PGHOST"], image.Env["PGUSER"] = "/data", "postgres"
	image.Binary = filepath.Join(t.TempDir(), "entrypoint.sh")
	if err := os.WriteFile(image.Binary, []byte(initScript), 0o700); err != nil {
		t.Fatal(err)
	}
	return image
}

// verifyCompose has a database with a working dump and a failing one, and a service that writes its
// data next to its volume instead of into it. The healthcheck passes against the temporary server.
const verifyCompose = `services:
  db:
    image: postgres:init
    pull_policy: never
    stop_signal: SIGINT
    volumes: ["data:/data", "broken:/broken"]
    healthcheck: {test: [CMD, pg_isready], interval: 2s, start_period: 2m}
    deploy: {update_config: {monitor: 1s}}
  misplaced:
    image: postgres:init
    pull_policy: never
    entrypoint: [/bin/sh, -c, "echo 15 >/files/PG_VERSION; cat /bin/sh >/orders; exec sleep 3600"]
    stop_grace_period: 1s
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    %s
    x-jaco-backup:
      schedule: "* * * * *"
      dump: {command: "pg_dump -t orders | gzip"}
      verify:
        restore: "gzip -d | psql -v ON_ERROR_STOP=1"
        check: [psql, -c, "select count(*) > 0 from orders, pg_roles where rolname = 'reader'"]
  broken:
    x-jaco-backup:
      schedule: "* * * * *"
      dump: {command: "echo header; pg_dump missing | gzip"}
      verify: {restore: [cat]}
  files:
    x-jaco-backup: {schedule: "* * * * *"}
`

// TestVerification backs up and restores a PostgreSQL database whose first start is slow.
func TestVerification(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{postgresWithInit(t)}})
	c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup:\n  targets:\n    nas: {local: true, path: %s}\n", filepath.Join(t.TempDir(), "nas")),
		stage.Path("shop"): fmt.Sprintf(verifyCompose, ""),
	})
	// query waits until sql returns want in a db container other than notIn, and returns that
	// container's ID. It connects over TCP, so it never reaches the temporary server.
	query := func(notIn, sql, want string) (id string) {
		t.Helper()
		c.EventuallyAny(settleTime, sql, func(*status.Status) (bool, string) {
			for _, placed := range c.Containers() {
				if placed.Labels["sh.jaco.service"] == "db" && placed.State == "running" && placed.ID != notIn {
					id = placed.ID
					out, err := c.Rig.Nodes[0].Engine.Exec(t.Context(), id, "psql", "-h", "127.0.0.1", "-Atc", sql)
					return err == nil && strings.Contains(out, want), fmt.Sprint(out, err)
				}
			}
			return false, "the database is not running"
		})
		return id
	}
	await := func(volume, desc string, holds func(*status.Backup) bool) {
		t.Helper()
		c.EventuallyAny(settleTime, desc, func(st *status.Status) (bool, string) {
			return slices.ContainsFunc(st.Backups, func(b status.Backup) bool { return b.Volume == volume && holds(&b) }), fmt.Sprintf("%+v", st.Backups)
		})
	}
	first := query("", "create table if not exists orders as select generate_series(1, 132) n; select count(*) from orders", "132")

	await("data", "a backup that was checked after initialization", func(b *status.Backup) bool { return b.Verification == cluster.VerifiedChecked })
	await("broken", "the failure in the pipe", func(b *status.Backup) bool {
		return b.State == status.BackupFailed && b.SavedAt == nil && strings.Contains(b.Reason, "exit status") && !strings.Contains(b.Reason, "does not exist")
	})
	await("files", "a warning about the layer", func(b *status.Backup) bool {
		return b.Verification == cluster.VerifiedReadBack && len(b.Warnings) == 1 && b.Warnings[0].Path == "/orders"
	})
	t.Log("\n" + c.Any().Jaco("status", "backups", "shop"))

	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(verifyCompose, "x-jaco-restore: latest")})
	query(first, "select 'rows: ' || count(*) from orders, pg_roles where rolname = 'reader'", "rows: 132")
	c.Eventually(settleTime, "the restored volume", func(st *status.Status) (bool, string) {
		return slices.ContainsFunc(st.Volumes, func(v status.Volume) bool {
			return v.Engine == "jaco_shop_data.latest" && len(v.UsedBy) > 0
		}), fmt.Sprintf("%+v", st.Volumes)
	})
}

// TestInitScript dumps a database whose init.sql creates its table. The built-in dump must pass. The user's commands
// of a second volume load over that table, and status must show why their verification fails.
func TestInitScript(t *testing.T) {
	stage.Full(t)
	compose := func(settings string) string {
		return `services:
  db:
    image: postgres:init
    pull_policy: never
    stop_signal: SIGINT
    environment: {POSTGRES_USER: app}
    volumes: ["data:/data"]
    configs: [{source: init, target: /init.sql}]
    x-jaco-healthcheck: {port: 5432, interval: 2s, start_period: 3m}
    deploy: {update_config: {monitor: 1s}}
configs:
  init:
    content: |
      create role app login;
      create database app owner app;
      \connect app app
      create table orders as select 1 n;
volumes:
  data:
    x-jaco-backup:
      schedule: "* * * * *"
      ` + settings + "\n"
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{postgresWithInit(t)}})
	c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup:\n  targets:\n    nas: {local: true, path: %s}\n", filepath.Join(t.TempDir(), "nas")),
		stage.Path("shop"): compose("database: postgres"),
		stage.Path("old"):  compose("dump: {command: [pg_dump, -Fc, app]}\n      verify: {restore: [pg_restore, -d, app]}"),
	})
	c.EventuallyAny(2*settleTime, "one verification to pass and one to fail with its output", func(st *status.Status) (bool, string) {
		table := c.Any().Jaco("status", "backups")
		passed := slices.ContainsFunc(st.Backups, func(b status.Backup) bool {
			return b.Deployment == "shop" && b.Verification.Passed()
		})
		return passed && strings.Contains(table, `relation "orders" already exists`), table
	})
}
