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
    environment: {MARIADB_USER: %[1]s, MARIADB_PASSWORD: %[2]s, MARIADB_DATABASE: app, MARIADB_ROOT_PASSWORD: root}
    volumes: ["mariadb:/var/lib/mysql"]
    healthcheck: {test: [CMD, mariadb, -u, root, -proot, -e, SELECT 1], interval: 2s, start_period: 3m}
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

// newDatabases starts a server whose only backup setting is a target.
func newDatabases(t *testing.T, images []rig.Image) *databases {
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 1, Transport: stage.HTTP, Images: images,
		Daemon: func(_ *rig.Node, config *rig.DaemonConfig) { config.Settings["name"] = "n1" },
	})
	d := &databases{
		Cluster: c, t: t, owner: c.NewShell(t, c.Any(), c.Alice, c.Repo), user: "app", password: "first",
		postgresMounts: `"postgres:/var/lib/postgresql/data"`, settings: map[string]string{},
	}
	d.owner.Write(map[string]string{
		"target.yaml": "path: " + filepath.Join(t.TempDir(), "nas") + "\n",
	})
	d.owner.Run(`echo "backup: {targets: {nas: {local: true, $(cat ~/target.yaml)}}}" > cluster.yaml`)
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
	return d.execIn("shop", service, command)
}

func (d *databases) execIn(deployment, service, command string) string {
	d.t.Helper()
	node, id := d.RunningContainer(deployment, service)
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
	d.exec("mariadb", "mariadb -u root -proot -e "+status.ShellQuote(mariadb))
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

// pasteRecipes gives each volume the dump commands from the manual of version 0.8.0.
func (d *databases) pasteRecipes() {
	d.t.Helper()
	for _, volume := range []string{"postgres", "mariadb"} {
		text := string(rig.Must[[]byte](d.t)(os.ReadFile("testdata/" + volume + "-0.8.0.yaml")))
		d.settings[volume] = strings.ReplaceAll("\n"+text, "\n", "\n    ")
	}
}

// restore restores both volumes in one commit, together with any other edits in the clone.
func (d *databases) restore(backups map[string]time.Time) {
	d.t.Helper()
	command := func(volume string) string {
		at := backups[volume].UTC().Format("2006-01-02T15:04:05")
		return "jaco bootstrap restore volume shop/" + volume + " --backup " + at
	}
	d.owner.Run(command("postgres"))
	d.owner.Run(command("mariadb") + " --sign --yes")
}

// awaitStateBackup waits for a backup of the cluster's state that started after the given time.
func (d *databases) awaitStateBackup(since time.Time) {
	d.t.Helper()
	d.EventuallyAny(2*patience, "a backup of the state", func(st *status.Status) (bool, string) {
		isNew := func(b status.Backup) bool {
			return b.Deployment == "cluster" && b.SavedAt != nil && b.SavedAt.After(since)
		}
		return slices.ContainsFunc(st.Backups, isNew), fmt.Sprintf("%+v", st.Backups)
	})
}

// loseServer powers off the only server. On a new server, it recovers the cluster with a person's key, and then the
// volumes. It returns the output of the command that lists the lost volumes.
func (d *databases) loseServer(key *rig.Key, clone *rig.Repo, target string) string {
	d.t.Helper()
	lost := d.Any()
	d.owner = d.NewShell(d.t, d.AddDaemon(), key, clone)
	d.Check(lost.Node.PowerOff(d.t.Context()))
	d.owner.Write(map[string]string{"target.yaml": target + "\n"})
	restore := stage.SectionCommands(d.t, "docs/operate/disaster-recovery.md", "All nodes are lost")[0]
	d.owner.Run("echo restore | " + restore)
	steps, _ := d.owner.Try("jaco bootstrap restore volumes")
	d.t.Log(steps)
	d.runSteps(steps)
	d.owner.Run("jaco status --wait")
	return steps
}

// restoreAfterRelease pushes a release. It then undoes the release and restores both volumes in one commit, as the
// manual describes.
func (d *databases) restoreAfterRelease(backups map[string]time.Time) {
	d.t.Helper()
	d.owner.Run("sed -i s/infinity/1d/ " + stage.Path("shop"))
	d.push()
	d.owner.Run("git revert --no-commit HEAD")
	d.restore(backups)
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
