package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestHostPath backs up a folder, restores it with the printed line, and copies another
// folder into a volume. JACO must change neither folder.
func TestHostPath(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1})
	b, dir := &backups{Cluster: c}, t.TempDir()
	first, second := filepath.Join(dir, "srv/first"), filepath.Join(dir, "srv/second")
	const owner, mode = 1234, 0o751
	for _, folder := range []string{first, second} {
		c.Check(os.MkdirAll(folder, 0o755))
		c.Check(os.Symlink("a/b/c", filepath.Join(folder, "link")))
		c.Check(os.Chown(folder, owner, owner))
		c.Check(os.Chmod(folder, mode))
	}
	allowPaths(t, c, dir, first, second)
	replicas := 1
	deploy := func(mount, rest string) {
		t.Helper()
		c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(`services:
  web:
    image: jaco-stage/web:1
    pull_policy: never
    volumes: [{%s, target: /files}]
    deploy: {replicas: %d, update_config: {monitor: 1s}}
%s`, mount, replicas, rest)})
		if replicas > 0 {
			c.Settle(settleTime)
		}
	}
	want := func(directory, text string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(directory, "link")); string(got) != text {
			t.Errorf("%s holds %q, want %q: %v", directory, got, text, err)
		}
		if info := rig.Must[os.FileInfo](t)(os.Stat(directory)); info.Mode().Perm() != mode || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s has lost its owner or mode: %+v", directory, info.Sys())
		}
	}

	deploy("type: bind, source: "+first, "")
	b.put(t, "saved")
	const backup = `, x-jaco-backup: {schedule: "0 0 29 2 *", pause: true}`
	before := b.path(t)
	deploy("type: bind, source: "+first+backup, "")
	c.Eventually(settleTime, "a verified backup", func(st *status.Status) (bool, string) {
		return stage.HasVerifiedBackup(st), fmt.Sprintf("%+v", st.Backups)
	})
	if b.path(t) != before {
		t.Error("adding the backup has restarted the service")
	}
	b.put(t, "written later")

	printed, name := c.Any().Jaco("status", "backups", "shop", "-o", "wide"), desired.HostPathName(first)
	t.Log("\n" + printed)
	_, line, _ := strings.Cut(printed, "x-jaco-restore: {")
	line, _, _ = strings.Cut(line, "}")
	if !strings.Contains(printed, "jaco bootstrap restore volume "+status.ShellQuote("shop:"+first)) {
		t.Errorf("status does not print the command")
	}
	restored := fmt.Sprintf("volumes: {%s: {x-jaco-restore: {%s}}}\n", name, line)
	deploy("type: volume, source: "+name+backup, restored)
	want(b.path(t), "saved")
	want(first, "written later")

	replicas = 0 // a service leaves its volume for a path only after it was stopped
	deploy("type: volume, source: "+name+backup, restored)
	replicas = 1
	deploy("type: bind, source: "+second, "")
	b.put(t, "copied")
	deploy("type: volume, source: data", fmt.Sprintf("volumes: {data: {x-jaco-from: %s}}\n", second))
	want(b.path(t), "copied")
	b.put(t, "only in the volume")
	want(second, "copied")
	c.Eventually(settleTime, "both folders to be unused", func(st *status.Status) (bool, string) {
		return !slices.ContainsFunc(st.HostPaths, func(h status.HostPath) bool { return h.State != status.HostPathUnused }), fmt.Sprintf("%+v", st.HostPaths)
	})
}

// allowPaths lets shop mount the given paths, and adds a backup target below dir.
func allowPaths(t *testing.T, c *stage.Cluster, dir string, paths ...string) {
	t.Helper()
	var privileges []string
	for _, path := range paths {
		privileges = append(privileges, "bind:"+path)
	}
	allow(t, c, dir, privileges...)
}

// allow grants privileges to the deployment shop, and adds a target in dir.
func allow(t *testing.T, c *stage.Cluster, dir string, privileges ...string) {
	t.Helper()
	trust := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, "trust.yaml"))))
	c.Deploy(map[string]string{"trust.yaml": strings.Replace(trust, "version: 1", "version: 2", 1) +
		"allow: [{deployment: shop, privileges: ['" + strings.Join(privileges, "', '") + "']}]\n"})
	c.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s/nas}}}\n", dir)})
}

// TestDatabaseInHostPath dumps a database before an update, converts and moves it in one commit, and then
// restores the dump of the path into the volume.
func TestDatabaseInHostPath(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))}})
	dir := t.TempDir()
	folder := filepath.Join(dir, "db")
	allowPaths(t, c, dir, folder)
	deploy := func(release int, mount, rest string) {
		t.Helper()
		c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(`services:
  db:
    image: postgres:1
    pull_policy: never
    environment: {RELEASE: "%d"}
    volumes: [{%s, target: /data}]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 1s, start_period: 2m}
    deploy: {update_config: {monitor: 1s}}
%s`, release, mount, rest)})
		c.Settle(settleTime)
	}
	wantRows := func(want string) {
		t.Helper()
		if got := c.SQL("shop", "select count(*) from orders"); got != want {
			t.Fatalf("the database has %s rows, want %s", got, want)
		}
	}
	deploy(1, "type: bind, source: "+folder, "")
	c.SQL("shop", "create table orders as select generate_series(1, 3) as id")
	const backup = `, x-jaco-backup: {schedule: "0 0 29 2 *", before_update: true, dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}, ` +
		`verify: {restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists], check: [psql, -h, 127.0.0.1, -U, postgres, -c, table orders]}}`
	deploy(2, "type: bind, source: "+folder+backup, "")
	c.Eventually(settleTime, "a verified dump from before the update", func(st *status.Status) (bool, string) {
		return len(st.BackupRequests) == 1 && st.BackupRequests[0].State == status.BackupRequestDone, fmt.Sprintf("%+v %+v", st.BackupRequests, st.Backups)
	})
	c.SQL("shop", "insert into orders values (4)")

	home, _ := c.RunningContainer("shop", "db")
	other := c.Rig.Nodes[slices.IndexFunc(c.Rig.Nodes, func(n *rig.Node) bool { return n != home })]
	deploy(2, "type: volume, source: data"+backup, fmt.Sprintf("volumes: {data: {x-jaco-from: %s, x-jaco-node: %s}}\n", folder, other.Name))
	if now, _ := c.RunningContainer("shop", "db"); now != other {
		t.Errorf("the database runs on %s, want %s", now.Name, other.Name)
	}
	wantRows("4")

	deploy(2, "type: volume, source: data"+backup, fmt.Sprintf("volumes: {data: {x-jaco-restore: {backup: latest, volume: shop/%s}}}\n", desired.HostPathName(folder)))
	wantRows("3")
}
