package recover

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestDumps starts with the pasted commands of version 0.8.0, and replaces them with the built-in dumps. It takes both
// kinds of dump through rotations and restores, and then changes the only root signer and loses the cluster.
func TestDumps(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t, databaseImages(t))
	d.owner.Run(`sed -i "s/}}}$/}}, cluster: {schedule: '* * * * *'}}/" cluster.yaml`)
	d.pasteRecipes()
	d.deploy()
	for _, service := range []string{"postgres", "mariadb"} {
		d.query(service, "CREATE TABLE orders (id int); CREATE VIEW open_orders AS SELECT * FROM orders")
	}
	d.query("postgres", "CREATE POLICY own ON orders TO app USING (true); GRANT SELECT ON orders TO pg_monitor")
	d.insert(100)
	pasted := d.backUp()
	clear(d.settings)

	d.administer("ALTER ROLE app PASSWORD 'second'", "ALTER USER app IDENTIFIED BY 'second'")
	d.password = "second"
	d.deploy()
	d.insert(50)
	builtIn := d.backUp()
	d.wantRows("after the first rotation", 150)

	d.administer("CREATE ROLE app_2 LOGIN IN ROLE app PASSWORD 'third'; ALTER ROLE app_2 SET role = app",
		"ALTER USER app IDENTIFIED VIA mysql_native_password USING PASSWORD('second') OR mysql_native_password USING PASSWORD('third');"+
			"CREATE USER app_2 IDENTIFIED BY 'third'; GRANT ALL ON app.* TO app_2")
	d.user = "app_2"
	d.password = "third"
	d.deploy()
	d.administer("ALTER ROLE app PASSWORD NULL", "ALTER USER app IDENTIFIED BY 'third'")
	d.backUp()
	d.wantRows("after the second rotation", 150)

	d.pasteRecipes() // these commands cannot load a built-in dump
	d.writeCompose()
	d.restore(builtIn)
	d.wantRows("after the restore of the built-in dumps", 150)

	d.owner.Run("sed -i '/^    # The lines/,/^ *$/{/x-jaco-restore/!d}' " + stage.Path("shop"))
	d.owner.Run("! grep x-jaco-backup " + stage.Path("shop"))
	d.push()
	d.restoreAfterRelease(pasted)
	d.wantRows("after the restore of the older dumps", 100)
	if got := d.query("postgres", "SELECT has_table_privilege('pg_monitor', 'orders', 'SELECT')"); got != "t" {
		t.Errorf("the restore has lost a grant: %s", got)
	}

	bob := d.NewKey("bob")
	d.owner.Write(map[string]string{"bob.pub": bob.Public})
	d.runSteps(d.owner.Run("jaco bootstrap signer add bob ~/bob.pub --root"))
	d.owner.Run("jaco status --wait")
	target := d.owner.Run("cat ~/target.yaml")
	clone := d.Clone(bob)
	d.owner = d.NewShell(t, d.Any(), bob, clone)
	d.runSteps(d.owner.Run("jaco bootstrap signer remove alice"))
	d.owner.Run("jaco audit review shop --sign --yes && jaco status --wait")
	d.insert(25)
	d.backUp()
	d.awaitStateBackup(time.Now())
	if steps := d.loseServer(bob, clone, target); !strings.Contains(steps, "shop/cache.1:/tmp") {
		t.Error("the unnamed volume is not listed")
	}
	d.wantRows("after the recovery", 125)
}

// TestDumpBesideTheVolume mounts the volume at the parent of the path at which the server has an unnamed volume.
func TestDumpBesideTheVolume(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t, databaseImages(t))
	d.postgresMounts = `"postgres:/var/lib/postgresql", /var/lib/postgresql/data`
	d.settings["postgres"] = "    x-jaco-backup: {database: postgres}"
	d.deploy()
	d.query("postgres", "CREATE TABLE orders AS SELECT generate_series(1, 1000)")
	const failure = `loaded\s+into\s+/var/lib/postgresql/data`
	if out, code := d.owner.Try("jaco audit review shop --backup --sign --yes"); code == 0 ||
		!regexp.MustCompile(failure).MatchString(out) {
		t.Errorf("the backup exits with %d:\n%s", code, out)
	}

	at := regexp.MustCompile(`shop/postgres +(\S+) (\d\d:\S+)`).FindStringSubmatch(d.owner.Run("jaco status backups shop"))
	d.settings["postgres"] += fmt.Sprintf("\n    x-jaco-restore: {backup: '%sT%s', exact: true}", at[1], at[2])
	d.writeCompose()
	out, code := d.owner.Try("git commit -qS -am Restore && git push -q && jaco status --wait")
	if code == 0 || !regexp.MustCompile(failure).MatchString(out) {
		t.Errorf("the restore exits with %d:\n%s", code, out)
	}
	d.EventuallyAny(2*patience, "the database to run again", func(st *status.Status) (bool, string) {
		return stage.FindService(st, "shop", "postgres").Healthy == 1, stage.Summary(st)
	})
	if got := d.query("postgres", "SELECT count(*) FROM orders"); got != "1000" {
		t.Errorf("after the failed restore, the database has %s rows", got)
	}
}
