package recover

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// databasesCompose has two databases, and a cache with an unnamed volume. Its arguments are the user, the password, the
// target of PostgreSQL's volume, and the settings of the two volumes.
const databasesCompose = `x-common: &common
  image: databases:1
  pull_policy: never
  user: "999"
  deploy: {update_config: {monitor: 1s}}
services:
  postgres:
    <<: *common
    command: [sh, /postgres.sh]
    stop_signal: SIGINT
    environment: {POSTGRES_USER: %[1]s, POSTGRES_PASSWORD: %[2]s, POSTGRES_DB: app, PGDATA: /var/lib/postgresql/data/pg}
    volumes: [%[3]s]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, start_period: 3m}
  mariadb:
    <<: *common
    image: mariadb:1
    command: [sh, /mariadb.sh]
    environment: {MARIADB_USER: %[1]s, MARIADB_PASSWORD: %[2]s, MARIADB_DATABASE: app}
    volumes: ["mariadb:/var/lib/mysql"]
    healthcheck: {test: [CMD, mariadb, -u, root, -e, SELECT 1], interval: 2s, start_period: 3m}
  cache:
    <<: *common
    init: true
    command: [sleep, infinity]
    volumes: [/tmp]
volumes:
  postgres:
%[4]s
  mariadb:
%[5]s
`

// databases is a deployment with real database servers, and the person who runs it.
type databases struct {
	*stage.Cluster
	t              *testing.T
	owner          *stage.Shell
	user, password string
	postgresMounts string
	settings       map[string]string // the lines of each volume
}

// databaseImages returns stand-ins for the official images, which create their users and databases in the same way.
func databaseImages(t *testing.T) []rig.Image {
	if _, err := exec.LookPath("mariadbd"); err != nil {
		t.Skip(gotest.OnPurpose + "MariaDB is not installed, because its packages conflict with MySQL's")
	}
	image := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "databases:1"))
	programs := []string{"/usr/bin/env", "/usr/bin/cat", "/usr/bin/sed", "/usr/bin/sleep", "/usr/sbin/mariadbd",
		"/usr/bin/mariadb", "/usr/bin/mariadb-dump"}
	programs = append(programs, repairPrograms(t)...)
	maps.Copy(image.Copies, rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), programs...)))
	for _, pattern := range []string{"/usr/share/m*/m*_system_tables*.sql", "/usr/share/m*/english/errmsg.sys"} {
		for _, file := range rig.Must[[]string](t)(filepath.Glob(pattern)) {
			image.Copies[file] = file
		}
	}
	image.Copies["/postgres.sh"] = "testdata/postgres.sh"
	image.Copies["/mariadb.sh"] = "testdata/mariadb.sh"
	image.Binary = "/usr/bin/env"
	image.Env["PATH"] += ":/usr/sbin:/usr/bin:/bin"
	image.Dirs = []string{"/tmp", "/var/run/postgresql", "/run/mysqld", "/var/lib/postgresql/data", "/var/lib/mysql"}
	mariadb := image
	mariadb.Ref = "mariadb:1"
	return []rig.Image{image, mariadb}
}

func newDatabases(t *testing.T) *databases {
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 1, Transport: stage.HTTP, Images: databaseImages(t),
		Daemon: func(_ *rig.Node, config *rig.DaemonConfig) { config.Settings["name"] = "n1" },
	})
	d := &databases{
		Cluster: c, t: t, owner: c.NewShell(t, c.Any(), c.Alice, c.Repo), user: "app", password: "first",
		postgresMounts: `"postgres:/var/lib/postgresql/data"`, settings: map[string]string{},
	}
	d.owner.Write(map[string]string{
		"target.yaml": "path: " + filepath.Join(t.TempDir(), "nas") + "\n",
	})
	d.owner.Run(`echo "backup: {targets: {nas: {local: true, $(cat ~/target.yaml)}}, cluster: {schedule: '* * * * *'}}" > cluster.yaml`)
	return d
}

func (d *databases) deploy() {
	d.t.Helper()
	d.writeCompose()
	d.push()
}

func (d *databases) writeCompose() {
	text := fmt.Sprintf(databasesCompose, d.user, d.password, d.postgresMounts, d.settings["postgres"],
		d.settings["mariadb"])
	d.owner.Run("mkdir -p deployments/shop && echo " + status.ShellQuote(text) + " > " + stage.Path("shop"))
}

func (d *databases) push() {
	d.t.Helper()
	d.owner.Run("git add -A && git commit -qS -m Change && git push -q && jaco status --wait")
}

// exec runs a shell command in the container of a service.
func (d *databases) exec(service, command string) string {
	d.t.Helper()
	node, id := d.RunningContainer("shop", service)
	return strings.TrimSpace(rig.Must[string](d.t)(node.Engine.Exec(d.t.Context(), id, "sh", "-c", command)))
}

// query runs a statement in a database as the application does, with the current user and password.
func (d *databases) query(service, statement string) string {
	d.t.Helper()
	client := "PGPASSWORD=%s psql -At -h 127.0.0.1 -U %s app -c %s"
	if service == "mariadb" {
		client = "MYSQL_PWD=%s mariadb -N -h 127.0.0.1 -u %s app -e %s"
	}
	return d.exec(service, fmt.Sprintf(client, d.password, d.user, status.ShellQuote(statement)))
}

// administer runs statements as the administrators of the two databases.
func (d *databases) administer(postgres, mariadb string) {
	d.t.Helper()
	d.exec("postgres", "psql -U $POSTGRES_USER app -c "+status.ShellQuote(postgres))
	d.exec("mariadb", "mariadb -u root -e "+status.ShellQuote(mariadb))
}

func (d *databases) insert(count int) {
	d.t.Helper()
	d.query("postgres", fmt.Sprintf("INSERT INTO orders SELECT generate_series(1, %d)", count))
	d.query("mariadb", fmt.Sprintf("INSERT INTO orders SELECT seq FROM seq_1_to_%d", count))
}

func (d *databases) wantRows(when string, want int) {
	d.t.Helper()
	for _, service := range []string{"postgres", "mariadb"} {
		if got := d.query(service, "SELECT count(*) FROM open_orders"); got != fmt.Sprint(want) {
			d.t.Fatalf("%s, %s has %s rows, want %d", when, service, got, want)
		}
	}
}

// backUp makes verified backups, and returns their times by volume.
func (d *databases) backUp() map[string]time.Time {
	d.t.Helper()
	d.owner.Run("jaco audit review shop --backup --sign --yes")
	times := map[string]time.Time{}
	for _, b := range d.Any().Status().Backups {
		if b.Deployment != "shop" {
			continue
		}
		if !b.Verification.Passed() {
			d.t.Fatalf("the backup of %s is not verified: %s", b.Volume, b.Reason)
		}
		times[b.Volume] = *b.SavedAt
	}
	return times
}

// addRecipes gives each volume its recipe from the manual. Status must print the same lines.
func (d *databases) addRecipes() {
	d.t.Helper()
	advice := strings.Join(strings.Fields(d.owner.Run("jaco status backups")), " ")
	page := string(rig.Must[[]byte](d.t)(os.ReadFile("../../../docs/data/backups.md")))
	for volume, pattern := range map[string]string{"postgres": `(?s)data:\n(.*?does not exist[^\n]*)\n`,
		"mariadb": `(?s)mariadb:\n(.*?)\n` + "```"} {
		d.settings[volume] = regexp.MustCompile(pattern).FindStringSubmatch(page)[1]
		if recipe := strings.Join(strings.Fields(d.settings[volume]), " "); !strings.Contains(advice, recipe) {
			d.t.Errorf("status does not print the recipe for %s: %s", volume, advice)
		}
	}
}

// restoreAfterRelease pushes a release. It then undoes the release and restores both volumes in one commit, as the
// manual describes.
func (d *databases) restoreAfterRelease(backups map[string]time.Time) {
	d.t.Helper()
	d.owner.Run("sed -i s/infinity/1d/ " + stage.Path("shop"))
	d.push()
	restore := func(volume string) string {
		at := backups[volume].UTC().Format("2006-01-02T15:04:05")
		return "jaco bootstrap restore volume shop/" + volume + " --backup " + at
	}
	d.owner.Run("git revert --no-commit HEAD")
	d.owner.Run(restore("postgres"))
	d.owner.Run(restore("mariadb") + " --sign --yes")
	if left := d.owner.Run("git status --porcelain && git grep -c infinity origin/main"); !strings.HasPrefix(left, "origin/") {
		d.t.Errorf("the clone has edits left:\n%s", left)
	}
}

// runSteps runs the printed git commands, and then the printed review of the edits. The review comes last, because it waits
// for the services whose volumes a git command gives up.
func (d *databases) runSteps(output string) {
	d.t.Helper()
	joined := strings.NewReplacer("\\\n", "", "&&\n", "&&").Replace(output)
	for _, command := range regexp.MustCompile(`(?m)^ +git .*`).FindAllString(joined, -1) {
		d.owner.Run(command)
	}
	d.owner.Run(stage.SignCommand(d.t, output) + " --yes")
}

// TestRecipes takes the manual's backup recipes through rotations, a restore, a change of the only root signer, and
// the loss of the cluster.
func TestRecipes(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t)
	d.deploy()
	d.addRecipes()
	d.owner.Run("jaco status cluster --patch | git apply")
	d.deploy()
	for _, service := range []string{"postgres", "mariadb"} {
		d.query(service, "CREATE TABLE orders (id int); CREATE VIEW open_orders AS SELECT * FROM orders")
	}
	d.query("postgres", "CREATE POLICY own ON orders TO app USING (true); GRANT SELECT ON orders TO pg_monitor")
	d.insert(100)
	older := d.backUp()

	d.administer("ALTER ROLE app PASSWORD 'second'", "ALTER USER app IDENTIFIED BY 'second'")
	d.password = "second"
	d.deploy()
	d.insert(50)
	d.backUp()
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

	d.restoreAfterRelease(older)
	d.wantRows("after the restore", 100)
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
	since := time.Now()
	d.EventuallyAny(2*patience, "a backup of the state", func(st *status.Status) (bool, string) {
		isNew := func(b status.Backup) bool {
			return b.Deployment == "cluster" && b.SavedAt != nil && b.SavedAt.After(since)
		}
		return slices.ContainsFunc(st.Backups, isNew), fmt.Sprintf("%+v", st.Backups)
	})

	lost := d.Any()
	d.owner = d.NewShell(t, d.AddDaemon(), bob, clone)
	d.Check(lost.Node.PowerOff(t.Context()))
	d.owner.Write(map[string]string{"target.yaml": target + "\n"})
	d.owner.Run("echo restore | " + stage.SectionCommands(t, "docs/operate/disaster-recovery.md", "All nodes are lost")[0])
	steps, _ := d.owner.Try("jaco bootstrap restore volumes")
	if t.Log(steps); !strings.Contains(steps, "shop/cache.1:/tmp") {
		t.Error("the unnamed volume is not listed")
	}
	d.runSteps(steps)
	d.owner.Run("jaco status --wait")
	d.wantRows("after the recovery", 125)
}

// TestDumpBesideTheVolume mounts the volume at the parent of the path at which the server has an unnamed volume.
func TestDumpBesideTheVolume(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t)
	d.postgresMounts = `"postgres:/var/lib/postgresql", /var/lib/postgresql/data`
	d.deploy()
	d.addRecipes()
	d.deploy()
	d.query("postgres", "CREATE TABLE orders AS SELECT generate_series(1, 1000)")
	const failure = `loaded\s+into\s+/var/lib/postgresql/data`
	if out, code := d.owner.Try("jaco audit review shop --backup --sign --yes"); code == 0 ||
		!regexp.MustCompile(failure).MatchString(out) {
		t.Errorf("the backup exits with %d:\n%s", code, out)
	}

	at := regexp.MustCompile(`shop/postgres +(\S+) (\d\d:\S+)`).FindStringSubmatch(d.owner.Run("jaco status backups shop"))
	d.settings["postgres"] += fmt.Sprintf("\n       x-jaco-restore: {backup: '%sT%s', exact: true}", at[1], at[2])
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

// TestDumpOfAnotherDatabase uses the recipe for an application that has created its own database.
func TestDumpOfAnotherDatabase(t *testing.T) {
	stage.Full(t)
	d := newDatabases(t)
	d.deploy()
	d.addRecipes()
	d.deploy()
	d.query("postgres", "CREATE DATABASE shop_production")
	d.owner.Run("git tag -s -m Backup backup/shop/1 && git push -q origin backup/shop/1")
	d.EventuallyAny(2*patience, "the dump to fail, and name the database", func(*status.Status) (bool, string) {
		out := d.owner.Run("jaco status backups shop")
		return strings.Contains(out, "set POSTGRES_DB to one of: shop_production"), out
	})
}
