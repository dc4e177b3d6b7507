package recover

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// repairPrograms returns the programs of the official PostgreSQL image that the manual's repair needs.
func repairPrograms(t *testing.T) (programs []string) {
	for _, name := range []string{"cp", "dd", "mkdir", "mv", "rm", "tail"} {
		programs = append(programs, "/usr/bin/"+name)
	}
	for _, name := range []string{"pg_resetwal", "pg_waldump"} {
		versions := rig.Must[[]string](t)(filepath.Glob("/usr/lib/postgresql/*/bin/" + name))
		programs = append(programs, slices.Max(versions))
	}
	return programs
}

// repairScripts returns the scripts of the manual's page: the copy, the repair, and the repair without a WAL.
func repairScripts(t *testing.T) (scripts []string) {
	page := string(rig.Must[[]byte](t)(os.ReadFile("../../../docs/data/postgres-repair.md")))
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1) {
		scripts = append(scripts, block[1])
	}
	if len(scripts) != 3 {
		t.Fatalf("the page has %d scripts, want 3", len(scripts))
	}
	return scripts
}

// damagePostgres runs a shell command in the data directory, and ends the server without a checkpoint. It returns the
// name of the damaged volume, once the server keeps crashing.
func (d *databases) damagePostgres(command string) string {
	d.t.Helper()
	volumes := d.Any().Status().Volumes
	live := volumes[slices.IndexFunc(volumes, func(v status.Volume) bool { return v.Live && v.Name == "postgres" })]
	_, id := d.RunningContainer("shop", "postgres")
	d.exec("postgres", "cd $PGDATA && "+command)
	d.owner.Run("docker kill " + id)
	d.EventuallyAny(2*patience, "a crash loop", func(st *status.Status) (bool, string) {
		return stage.FindService(st, "shop", "postgres").CrashLoop, stage.Summary(st)
	})
	return live.Engine
}

// tryScript runs a script of the manual with the names of this deployment.
func (d *databases) tryScript(script, volume string) (out string, code int) {
	const image = "-e PGDATA=/var/lib/postgresql/data/pg databases:1"
	_, id := d.RunningContainer("shop", "postgres")
	names := strings.NewReplacer("jaco_shop_data", volume, "postgres:17", image)
	script = names.Replace(script)
	if strings.Contains(script, "--name old-db") { // the official image starts the server by default
		script = "docker run -u postgres" + strings.TrimPrefix(script, "docker run") + " postgres"
	}
	return d.owner.Try("db=" + id + "; " + script)
}

func (d *databases) runScripts(volume string, scripts ...string) {
	d.t.Helper()
	for _, script := range scripts {
		if out, code := d.tryScript(script, volume); code != 0 {
			d.t.Fatalf("exit code %d of %s\n%s", code, script, out)
		}
	}
}

// TestDamagedDatabase restores a database that no longer starts, and saves its newer rows as the manual describes.
func TestDamagedDatabase(t *testing.T) {
	stage.Full(t)
	scripts := repairScripts(t)
	copyVolume, repair, discardWAL := scripts[0], scripts[1], scripts[2]
	addRows := stage.SectionCommands(t, "docs/data/restore.md", "Recover the writes since the backup")
	d := newDatabases(t, databaseImages(t))
	d.deploy()
	d.query("postgres", "CREATE TABLE orders (id int PRIMARY KEY)")
	d.query("mariadb", "CREATE TABLE orders (id int)")
	rows := 0
	insert := func(count int) {
		d.query("postgres", fmt.Sprintf("INSERT INTO orders SELECT generate_series(%d, %d)", rows+1, rows+count))
		rows += count
	}
	wantAllRows := func(when string) {
		if got := d.query("postgres", "SELECT count(*) FROM orders"); got != fmt.Sprint(rows) {
			t.Fatalf("%s, the table has %s of %d rows", when, got, rows)
		}
	}

	insert(100)
	d.backUp()
	insert(181) // these rows are only in the WAL
	damaged := d.damagePostgres("dd if=/dev/urandom of=global/pg_control bs=8k count=1 conv=notrunc")
	d.owner.Run("jaco bootstrap restore volume shop/postgres --sign --yes")
	insert(5)
	d.runScripts(damaged, copyVolume, repair)
	d.runScripts("pg-repair", addRows...)
	wantAllRows("after the repair of the control file")
	d.owner.Run("docker volume rm pg-repair")

	d.backUp()
	insert(50)
	d.query("postgres", "CHECKPOINT")
	damaged = d.damagePostgres("rm pg_wal/0*")
	d.owner.Run("jaco bootstrap restore volume shop/postgres --sign --yes")
	d.runScripts(damaged, copyVolume)
	if out, code := d.tryScript(repair, damaged); code == 0 || !strings.Contains(out, "the WAL has no checkpoint") {
		t.Errorf("without a WAL, the repair exits with %d:\n%s", code, out)
	}
	d.owner.Run("docker rm -f old-db; docker volume rm pg-repair")
	d.runScripts(damaged, copyVolume, discardWAL)
	d.runScripts("pg-repair", addRows...)
	wantAllRows("after the loss of the WAL")
}
