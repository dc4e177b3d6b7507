package backup

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// mysql is an installation of MariaDB or MySQL, and the shell of its image.
type mysql struct {
	kind    desired.Database
	path    string
	shell   []string
	install string // creates the data directory
}

const mysqlOptions = " --no-defaults --datadir=$HOME/data --loose-innodb-log-file-size=4M --performance-schema=0"

// withMySQL runs a test with MariaDB and busybox, and with MySQL and dash.
func withMySQL(t *testing.T, test func(*testing.T, mysql)) {
	skipIfShort(t)
	t.Run("MariaDB", func(t *testing.T) {
		if _, err := exec.LookPath("/usr/sbin/mariadbd"); err != nil {
			t.Skip(gotest.OnPurpose + "MariaDB is not installed, because its packages conflict with MySQL's")
		}
		programs := map[string]string{"mysqld": "/usr/sbin/mariadbd", "mysql": "/usr/bin/mariadb"}
		test(t, mysql{
			kind: desired.MariaDB, path: linkPrograms(t, programs) + ":/usr/bin:/bin",
			shell:   []string{rig.Tool(t, "busybox"), "sh"},
			install: "mariadb-install-db" + mysqlOptions + " --auth-root-authentication-method=normal --skip-test-db",
		})
	})
	t.Run("MySQL", func(t *testing.T) {
		if _, err := os.Stat(condaDatabases); err != nil {
			t.Skip(gotest.OnPurpose + "needs build/deps.sh test-all, and micromamba")
		}
		// The scripts prefer the programs of MariaDB, so /usr/bin is not on the path.
		programs := map[string]string{"cat": "/bin/cat", "sed": "/bin/sed", "grep": "/bin/grep"}
		test(t, mysql{
			kind: desired.MySQL, path: linkPrograms(t, programs) + ":" + condaDatabases,
			shell: []string{rig.Tool(t, "dash")}, install: "mysqld" + mysqlOptions + " --initialize-insecure",
		})
	})
}

// linkPrograms returns a directory with the given links.
func linkPrograms(t *testing.T, targets map[string]string) string {
	directory := newServer(t, "", "", nil, nil).home
	for name, target := range targets {
		if err := os.Symlink(target, directory+"/"+name); err != nil {
			t.Fatal(err)
		}
	}
	return directory
}

// start does what the official image does on an empty volume, with only a root password and an init script.
func (m mysql) start(t *testing.T, password, database, initScript string) *server {
	s := newServer(t, m.kind, m.path, m.shell, []string{
		"MYSQL_ROOT_PASSWORD_FILE=password", "MYSQL_DATABASE=" + database,
	})
	s.run("cat >password", password+"\n")
	s.run("cat >.my.cnf", "[client]\nsocket="+s.home+"/socket\n")
	s.run(m.install, "")
	const serverOptions = " --skip-networking --skip-name-resolve --socket=$HOME/socket --loose-mysqlx=0"
	s.start("mysqld"+mysqlOptions+serverOptions, "mysql -u root -e 'DO 1'")
	s.run("mysql -u root", fmt.Sprintf("ALTER USER root@localhost IDENTIFIED BY '%s'; CREATE DATABASE %s; USE %[2]s; %s",
		password, database, initScript))
	return s
}

// mysqlAs returns the command for a client.
func mysqlAs(user, password string) string {
	return "MYSQL_PWD='" + password + "' mysql -N --default-character-set=utf8mb4 -u " + user
}

// mysqlInit is an init script. Its arguments are the password of the user app, and the database.
const mysqlInit = `CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1);
	CREATE TABLE posts (author int, FOREIGN KEY (author) REFERENCES users (id));
	CREATE PROCEDURE count_users() SELECT count(*) FROM users;
	CREATE USER app IDENTIFIED BY '%s'; GRANT ALL ON %s.* TO app;`

func TestMySQLRestoreReplacesEveryDatabase(t *testing.T) {
	withMySQL(t, func(t *testing.T, m mysql) {
		old := m.start(t, "old", "shop", fmt.Sprintf(mysqlInit, "old", "shop"))
		old.run(mysqlAs("root", "old"), "USE shop; RENAME TABLE posts TO articles; INSERT INTO users VALUES (2);"+
			"CREATE VIEW newest AS SELECT max(id) FROM users; CREATE DATABASE `the blog`; USE `the blog`;"+
			"CREATE TABLE notes (text varchar(9) CHARSET utf8mb4, data blob); INSERT INTO notes VALUES ('é😀', 0x00ff0a);"+
			"CREATE ROLE readers; GRANT SELECT ON notes TO readers; CREATE USER guest IDENTIFIED BY 'guest';"+
			"GRANT readers TO guest; SET DEFAULT ROLE readers /*M! FOR */ /*!80000 TO */ guest;"+
			"GRANT PROCESS ON *.* TO app WITH GRANT OPTION;"+
			"CREATE TABLE dropped (id int); GRANT SELECT ON dropped TO guest; DROP TABLE dropped;")
		dump := old.dump()
		if dump != old.dump() {
			t.Error("two dumps of the same data differ")
		}
		old.wantNoLogin("MYSQL_ROOT_PASSWORD")
		old.run(mysqlAs("root", "old"), "RENAME TABLE shop.users TO shop.people")
		old.wantDumpFailure("newest")

		for _, database := range []string{"shop", "staging"} {
			s := m.start(t, "a new one", database, fmt.Sprintf(mysqlInit, "new", database))
			s.load(dump)
			s.want(mysqlAs("app", "new")+" "+database, "SHOW TABLES; CALL count_users(); SELECT * FROM newest",
				"articles newest users 2 2")
			s.want(mysqlAs("guest", "guest"), "SELECT text, hex(data) FROM `the blog`.notes", "é😀 00FF0A")
			s.want(mysqlAs("root", "a new one"), "SELECT process_priv, grant_priv FROM mysql.user WHERE user = 'app'", "Y Y")

			table := regexp.MustCompile("(?s)-- Table structure for table `articles`.*?\nUNLOCK TABLES;")
			s.wantLoadFailure(table.ReplaceAllString(dump, ""), "articles' doesn't exist")
		}
	})
}

// TestMySQLLoadsDumpOfOneDatabase loads what the commands in the manual of version 0.8.0 have saved. Those commands
// also worked with a random root password.
func TestMySQLLoadsDumpOfOneDatabase(t *testing.T) {
	withMySQL(t, func(t *testing.T, m mysql) {
		initScript := strings.Replace(mysqlInit, "CREATE PROCEDURE", "-- ", 1)
		old := m.start(t, "old", "shop", fmt.Sprintf(initScript, "old", "shop"))
		old.run(mysqlAs("app", "old")+" shop", `RENAME TABLE posts TO articles; INSERT INTO users VALUES (2);
			CREATE VIEW newest AS SELECT max(id) FROM users`)
		dump := old.run("MYSQL_PWD=old $(command -v mariadb-dump || echo mysqldump --set-gtid-purged=OFF) "+
			"--single-transaction --no-tablespaces --routines --events -u app shop", "")

		s := m.start(t, "random", "shop", strings.ReplaceAll(fmt.Sprintf(initScript, "new", "shop"), " app", " app_2"))
		s.env = append(s.env, "MYSQL_ROOT_PASSWORD_FILE=", "MYSQL_USER=app_2", "MYSQL_PASSWORD=new")
		s.load(dump)
		s.want(mysqlAs("app_2", "new")+" shop", "SHOW TABLES; SELECT * FROM newest", "articles newest users 2")
	})
}
