package recover

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// siteCompose has uploads, and an SQLite database that is written while /tmp/load exists. Each transaction moves an
// amount between two distant rows, and counts itself.
const siteCompose = `services:
  site:
    image: databases:1
    pull_policy: never
    user: "999"
    init: true
    command:
      - sh
      - -c
      - |
        [ -e /ledger/app.db ] || sqlite3 /ledger/app.db 'BEGIN; CREATE TABLE moves AS SELECT 0 AS n;
          CREATE TABLE accounts (id integer PRIMARY KEY, amount, padding); CREATE INDEX amounts ON accounts (amount);
          INSERT INTO accounts SELECT value, 0, randomblob(900) FROM generate_series(1, 20000); COMMIT'
        while sleep .02; do
          [ -e /tmp/load ] || continue
          echo 'BEGIN IMMEDIATE; UPDATE moves SET n = n + 1;
            UPDATE accounts SET amount = amount + 1 WHERE id = (SELECT n % 9999 + 1 FROM moves);
            UPDATE accounts SET amount = amount - 1 WHERE id = (SELECT 20000 - n % 9999 FROM moves); COMMIT;'
        done | sqlite3 -cmd '.timeout 60000' /ledger/app.db
    volumes: ["ledger:/ledger", "uploads:/uploads"]
    healthcheck:
      test: [CMD, sqlite3, -readonly, -cmd, .timeout 9000, /ledger/app.db, SELECT n FROM moves]
      interval: 2s
      start_period: 3m
    deploy: {update_config: {monitor: 1s}}
volumes: {ledger: {}, uploads: {}}
`

// stagingCompose restores production's dump into a volume without backups. Its names and password differ.
const stagingCompose = `services:
  postgres:
    image: databases:1
    pull_policy: never
    user: "999"
    command: [sh, /postgres.sh]
    stop_signal: SIGINT
    environment: {POSTGRES_USER: tester, POSTGRES_PASSWORD: test, POSTGRES_DB: copy, PGDATA: /var/lib/postgresql/data/pg}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, start_period: 3m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data: {x-jaco-backup: none, x-jaco-restore: {backup: latest, volume: shop/postgres}}
`

// imagesWithPostGIS adds PostGIS and SQLite to the images of the databases.
func imagesWithPostGIS(t *testing.T) []rig.Image {
	libraries := rig.Must[[]string](t)(filepath.Glob("/usr/lib/postgresql/*/lib/postgis-3.so"))
	if len(libraries) == 0 {
		t.Skip(gotest.MissingReason("PostGIS", true))
	}
	images := databaseImages(t)
	image := &images[0]
	image.Copies = maps.Clone(image.Copies)
	programs := append([]string{rig.Tool(t, "sqlite3"), "/usr/bin/sha256sum"}, libraries...)
	maps.Copy(image.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), programs...)))
	for _, pattern := range []string{"postgis.control", "postgis--?.?.?.sql", "postgis--?.?.??.sql"} {
		for _, file := range rig.Must[[]string](t)(filepath.Glob("/usr/share/postgresql/*/extension/" + pattern)) {
			image.Copies[file] = file
		}
	}
	image.Dirs = append([]string{"/ledger", "/uploads"}, image.Dirs...)
	return images
}

// TestOnlyATarget loses the only server of a fleet that has a backup target, and no other backup setting.
func TestOnlyATarget(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t, imagesWithPostGIS(t))
	target := d.owner.Run("cat ~/target.yaml")
	add := func(deployment, compose string) {
		d.owner.Write(map[string]string{"compose.yaml": compose})
		d.owner.Run("mkdir -p deployments/" + deployment + " && mv ~/compose.yaml " + stage.Path(deployment))
	}
	add("site", siteCompose)
	d.deploy()
	for _, service := range []string{"postgres", "mariadb"} {
		d.query(service, "CREATE TABLE orders (id int); CREATE VIEW open_orders AS SELECT * FROM orders")
	}
	d.insert(1000)
	d.query("postgres", "CREATE DATABASE maps")
	const inMaps = "psql -qAt -U app maps -c "
	d.exec("postgres", inMaps+`"CREATE EXTENSION postgis; INSERT INTO spatial_ref_sys (srid) VALUES (990000);
		CREATE TABLE shops AS SELECT ST_MakePoint(n, 1) AS place FROM generate_series(1, 100) n"`)
	site := func(command string) string { return d.execIn("site", "site", command) }
	site("for n in 1 2 3; do mkdir /uploads/$n; dd if=/dev/urandom of=/uploads/$n/photo bs=100k count=$n; done")
	const listUploads, ledger = "sha256sum /uploads/*/*", "sqlite3 -cmd '.timeout 60000' /ledger/app.db "
	uploads := site(listUploads)
	site(": >/tmp/load") // the recovered container lacks the file, so its count comes from the backup
	countMoves := func() int { return rig.Must[int](t)(strconv.Atoi(site(ledger + "'SELECT n FROM moves'"))) }
	rig.Eventually(t, patience, "writes to SQLite", func(context.Context) (bool, string) { return countMoves() > 50, "" })
	moves := countMoves()
	d.owner.Run("jaco audit review site --backup --sign --yes")
	d.backUp()
	d.awaitStateBackup(time.Time{})

	d.loseServer(d.Alice, d.Repo, target)
	d.wantRows("after the recovery", 1000)
	const places = `"SELECT sum(ST_X(place)), (SELECT max(srid) FROM spatial_ref_sys) FROM shops"`
	if got := d.exec("postgres", inMaps+places); got != "5050|990000" {
		t.Errorf("the second database has %q", got)
	}
	if got := site(listUploads); got != uploads {
		t.Errorf("the uploads are\n%s\nwant\n%s", got, uploads)
	}
	check := fmt.Sprintf("'PRAGMA integrity_check; SELECT sum(amount), count(*), (SELECT n >= %d FROM moves) "+
		"FROM accounts NOT INDEXED'", moves)
	if got := site(ledger + check); got != "ok\n0|20000|1" {
		t.Errorf("SQLite reports %q", got)
	}

	d.restoreTable()

	add("staging", stagingCompose)
	d.owner.Run("git add -A && { jaco status plan --patch || true; } | git apply --allow-empty")
	d.push()
	const count = "PGPASSWORD=test psql -At -h 127.0.0.1 -U tester copy -c 'SELECT count(*) FROM orders'"
	if got := d.execIn("staging", "postgres", count); got != "1000" {
		t.Errorf("staging has %s orders", got)
	}
}

// restoreTable deletes some orders, and gets them back from the built-in dump with the manual's commands.
func (d *databases) restoreTable() {
	d.t.Helper()
	d.query("postgres", "DELETE FROM orders WHERE id > 10; ALTER TABLE orders ADD PRIMARY KEY (id)")
	_, id := d.RunningContainer("shop", "postgres")
	names := strings.NewReplacer("shop/data", "shop/postgres", "data.dump", "postgres.dump", "products", "orders")
	const page = "docs/data/restore.md"
	d.owner.Run(stage.SectionCommands(d.t, page, "Extract one file")[0])
	for _, line := range stage.SectionCommands(d.t, page, "Restore one table") {
		d.owner.Run("db=" + id + "; " + names.Replace(line))
	}
	d.wantRows("after the restore of one table", 1000)
}
