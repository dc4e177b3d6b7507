package backup

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// postgres is an installation of PostgreSQL, and the shell of its image.
type postgres struct {
	bin   string
	shell []string
}

// withPostgres runs a test with Debian's server and dash, and with the newest server and busybox.
func withPostgres(t *testing.T, test func(*testing.T, postgres)) {
	t.Run("debian", func(t *testing.T) { test(t, debianPostgres(t)) })
	t.Run("newest", func(t *testing.T) {
		skipIfShort(t)
		if _, err := os.Stat(condaDatabases); err != nil {
			t.Skip(gotest.OnPurpose + "needs build/deps.sh test-all, and micromamba")
		}
		test(t, postgres{condaDatabases, []string{rig.Tool(t, "busybox"), "sh"}})
	})
}

func debianPostgres(t *testing.T) postgres {
	installed := rig.Must[[]string](t)(filepath.Glob("/usr/lib/postgresql/*/bin/postgres"))
	if len(installed) == 0 {
		t.Skip(gotest.MissingReason("postgres", true))
	}
	return postgres{filepath.Dir(slices.Max(installed)), []string{rig.Tool(t, "dash")}}
}

// start does what the official image does on an empty volume, with _FILE variables and an init script. The server
// asks for a password even on its socket. PGHOST is meant for an application that shares the env file.
func (p postgres) start(t *testing.T, user, password, database, initScript string) *server {
	s := newServer(t, desired.PostgreSQL, p.bin+":/usr/bin:/bin", p.shell, []string{
		"POSTGRES_USER_FILE=user", "POSTGRES_PASSWORD_FILE=password", "POSTGRES_DB=" + database, "PGDATA=data",
		"PGHOST=db.invalid",
	})
	s.run("cat >user", user+"\n")
	s.run("cat >password", password+"\n")
	s.run(`initdb --no-sync -E UTF8 --locale=C --wal-segsize=1 -A scram-sha-256 -U "$(cat user)" --pwfile=password`, "")
	listener := rig.Must[net.Listener](t)(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	port := listener.Addr().(*net.TCPAddr).Port
	_ = listener.Close()
	s.run("cat >psql", fmt.Sprintf(`PGPASSWORD=${PGPASSWORD:-$(cat password)} PGUSER=${PGUSER:-$(cat user)} \
		PGHOST=$HOME PGPORT=%d "$@"`, port))
	s.start(fmt.Sprintf("postgres -F -h 127.0.0.1 -k $HOME -p %d", port), psql("postgres")+" -c 'SELECT 1'")
	s.run(psql("postgres"), `CREATE DATABASE "`+database+`"`)
	s.run(psql(database), initScript)
	return s
}

// psql returns the command for a client of a database. PGUSER and PGPASSWORD replace the service's user.
func psql(database string) string {
	return "sh psql psql -qAtw -v ON_ERROR_STOP=1 -d '" + database + "'"
}

// postgresInit is an init script. Its argument is the password of a further role.
const postgresInit = `CREATE TABLE users (id int PRIMARY KEY); CREATE TABLE posts (author int REFERENCES users);
	INSERT INTO users VALUES (1); CREATE EXTENSION citext;
	CREATE ROLE reader LOGIN PASSWORD '%s'; GRANT SELECT ON users TO reader; CREATE ROLE unset LOGIN;
	ALTER DATABASE :"DBNAME" SET work_mem = '7MB';`

func TestPostgresRestoreReplacesEveryDatabase(t *testing.T) {
	withPostgres(t, func(t *testing.T, p postgres) {
		old := p.start(t, "app", "old", "app", fmt.Sprintf(postgresInit, "old"))
		old.run(psql("app"), `ALTER TABLE posts RENAME TO articles; INSERT INTO users VALUES (2);
			ALTER ROLE unset PASSWORD 'later'; CREATE ROLE "Shop Owner" LOGIN PASSWORD 'shop' IN ROLE reader;
			CREATE DATABASE "shop's db" OWNER "Shop Owner"; ALTER DATABASE postgres SET work_mem = '9MB';
			ALTER DATABASE app SET default_transaction_read_only = on;
			\connect postgres
			CREATE TABLE notes AS SELECT 'é' AS text;
			\connect "shop's db" "app"
			SET ROLE "Shop Owner"; CREATE TABLE "Orders" AS SELECT generate_series(1, 1000) AS id;`)
		dump := old.dump()
		restrictKey := regexp.MustCompile(`(?m)^\\(un)?restrict .*$`)
		if restrictKey.ReplaceAllString(dump, "") != restrictKey.ReplaceAllString(old.dump(), "") {
			t.Error("two dumps of the same data differ")
		}
		old.wantNoLogin("POSTGRES_PASSWORD")
		old.run(psql("postgres"), "ALTER DATABASE app ALLOW_CONNECTIONS false")
		old.wantDumpFailure("accepting connections")

		s := p.start(t, "app", `it's "new"`, "app", fmt.Sprintf(postgresInit, "new"))
		s.load(dump)
		s.want(psql("app"), "SELECT count(*), to_regclass('posts'), to_regclass('articles') FROM users", "2||articles")
		s.want(psql("postgres"), "TABLE notes; SHOW work_mem; SELECT datname FROM pg_database ORDER BY 1",
			"é 9MB app postgres shop's db template0 template1")
		s.want("PGUSER=reader PGPASSWORD=new "+psql("app"), "SELECT count(*) FROM users", "2")
		s.want("PGUSER=unset PGPASSWORD=later "+psql("app"), "SELECT current_user", "unset")
		s.want("PGUSER='Shop Owner' PGPASSWORD=shop "+psql("app"), `SELECT count(*) FROM users;
			\connect "shop's db"
			SELECT count(*) FROM "Orders"`, "2 1000")
	})
}

// TestPostgresRestoreWithOtherNames loads a dump into staging, whose user is an ordinary role in production.
func TestPostgresRestoreWithOtherNames(t *testing.T) {
	skipIfShort(t)
	withPostgres(t, func(t *testing.T, p postgres) {
		old := p.start(t, "app", "old", "shop", `CREATE TABLE orders AS SELECT 7 AS id; CREATE ROLE readers;
			CREATE ROLE tester NOLOGIN IN ROLE readers; ALTER ROLE tester SET role = readers;`)
		s := p.start(t, "tester", "new", "shop_staging", "CREATE TABLE seeds ()")
		s.load(old.dump())
		s.want(psql("shop_staging"), "SET ROLE NONE; SELECT id, to_regclass('seeds') FROM orders", "7|")
	})
}

// TestPostgresLoadMissesTable has a table that pg_dump omits, because it belongs to an extension.
func TestPostgresLoadMissesTable(t *testing.T) {
	skipIfShort(t)
	p := debianPostgres(t)
	old := p.start(t, "app", "old", "app", `CREATE TABLE orders (id int); CREATE EXTENSION citext;
		ALTER EXTENSION citext ADD TABLE orders`)
	p.start(t, "app", "old", "app", "").wantLoadFailure(old.dump(), `"public.orders" does not exist`)
}

// TestPostgresLoadsInTimescaleMode has a table that, like a hypertable, accepts its rows only in TimescaleDB's mode for
// restores. Neither Debian nor conda-forge has the extension.
func TestPostgresLoadsInTimescaleMode(t *testing.T) {
	skipIfShort(t)
	const mode = "coalesce(current_setting('timescaledb.restoring', true), 'off')"
	p := debianPostgres(t)
	old := p.start(t, "app", "old", "app", `CREATE TABLE metrics (id int CHECK (`+mode+` = 'on'));
		SET timescaledb.restoring = on; INSERT INTO metrics VALUES (1)`)
	for _, dump := range []string{old.dump(), old.run("sh psql pg_dump -Fc app", "")} {
		s := p.start(t, "app", "old", "app", "")
		s.load(dump)
		s.want(psql("app"), "SELECT id, "+mode+" FROM metrics", "1|off")
	}
}

func TestPostgresStandbyIsDumped(t *testing.T) {
	skipIfShort(t)
	p := debianPostgres(t)
	primary := p.start(t, "app", "old", "app", "CREATE TABLE orders AS SELECT 7 AS id")
	primary.run("sh psql pg_basebackup --no-sync -c fast -R -D standby", "")
	standby := *primary
	standby.env = append(slices.Clone(primary.env), "PGDATA=standby")
	standby.start("postgres -F -h '' -k $HOME -p 1", "pg_isready -h $HOME -p 1")
	s := p.start(t, "app", "new", "app", "")
	s.load(standby.dump())
	s.want(psql("app"), "TABLE orders", "7")
}

// TestPostgresLoadsDumpOfOneDatabase loads what the commands in the manual of version 0.8.0 have saved.
func TestPostgresLoadsDumpOfOneDatabase(t *testing.T) {
	skipIfShort(t)
	withPostgres(t, func(t *testing.T, p postgres) {
		old := p.start(t, "app", "old", "app", fmt.Sprintf(postgresInit, "old"))
		old.run(psql("app"), `ALTER TABLE posts RENAME TO articles; INSERT INTO users VALUES (2);
			CREATE POLICY own ON users TO app USING (true)`)
		dump := old.run("sh psql pg_dump -Fc app", "")
		s := p.start(t, "app_2", "new", "shop", fmt.Sprintf(postgresInit, "new"))
		s.load(dump)
		s.want("PGUSER=reader PGPASSWORD=new "+psql("shop"),
			"SELECT count(*), to_regclass('posts'), to_regclass('articles') FROM users; SHOW work_mem", "2||articles 7MB")

		broken := strings.Replace(dump, "EXISTS citext", "EXISTS absent", 1)
		p.start(t, "app", "new", "app", "").wantLoadFailure(broken, "absent")
	})
}
