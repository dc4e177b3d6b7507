package backups

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestRestoreMariaDBTable runs the manual's command on a real dump. The server runs outside a container.
func TestRestoreMariaDBTable(t *testing.T) {
	run := startMariaDB(t)
	sql := func(statements string) string { return run(`mariadb -N -e "` + statements + `"`) }
	sql(`CREATE DATABASE app; CREATE USER app@localhost IDENTIFIED BY 'a b'; GRANT ALL ON app.* TO app@localhost; USE app;
		CREATE TABLE products (id int PRIMARY KEY, price int); CREATE TABLE products_sold (id int);
		CREATE TABLE orders (product int REFERENCES products (id)); INSERT INTO products VALUES (1, 10), (2, 20)`)
	sql("CREATE DATABASE blog; CREATE TABLE blog.products AS SELECT 1 AS id")
	script := backup.DumpCommand(&desired.VolumeBackup{Database: desired.MariaDB}).Args[2]
	run("mkdir out && echo 'a b' > password && MARIADB_ROOT_USER=$(id -un) sh -c " + status.ShellQuote(script) +
		" > out/data.dump")
	sql("USE app; INSERT INTO orders VALUES (1); INSERT INTO products_sold VALUES (7)")

	restore := stage.SectionCommands(t, "docs/data/restore.md", "Restore one MariaDB table")[0]
	for _, variable := range []string{"MARIADB_PASSWORD='a b'", "MARIADB_PASSWORD_FILE=password"} {
		sql("USE app; UPDATE products SET price = 0; DELETE FROM products WHERE id = 2")
		run(strings.Replace(restore, `docker exec -i "$db"`, variable, 1))
		if got := sql("USE app; SELECT sum(price) FROM products; SELECT * FROM orders, products_sold"); got != "30\n1\t7\n" {
			t.Errorf("with %s, the tables hold %q", variable, got)
		}
	}
}

// startMariaDB starts a server on a private socket. It returns a function that runs a shell command as its client.
func startMariaDB(t *testing.T) func(command string) string {
	t.Helper()
	if _, err := exec.LookPath("mariadbd"); err != nil {
		t.Skip(gotest.OnPurpose + "MariaDB is not installed, because its packages conflict with MySQL's")
	}
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, ".my.cnf"), []byte("[client]\nsocket="+home+"/socket\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	shell := func(command string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Env = home, append(os.Environ(), "HOME="+home)
		return cmd
	}
	run := func(command string) string {
		out, err := shell(command).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		return string(out)
	}
	const options = " --no-defaults --user=$(id -un) --datadir=$HOME/data"
	run("mariadb-install-db" + options)
	server := shell("exec mariadbd" + options + " --skip-networking --socket=$HOME/socket")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills the server
	rig.Eventually(t, 5*time.Minute, "MariaDB to start", func(context.Context) (bool, string) {
		out, err := shell("mariadb -e 'SELECT 1'").CombinedOutput()
		return err == nil, string(out)
	})
	return run
}
