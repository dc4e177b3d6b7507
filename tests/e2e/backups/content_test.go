package backups

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// transfersScript moves amounts between distant rows of an SQLite database, so their sum is always 0.
const transfersScript = `sqlite3 /files/app.db 'create table if not exists t as
  select value id, 0 v, randomblob(900) b from generate_series(1, 40000);
  create index if not exists by_id on t(id); create index if not exists by_value on t(v)'
while :; do echo 'begin;
  update t set v = v + 1 where id = (select abs(random() % 9999) + 1);
  update t set v = v - 1 where id = (select 40000 - abs(random() % 9999)); commit;'
done | sqlite3 /files/app.db
`

// contentCompose takes the directory of the host paths, and the settings of the volume.
const contentCompose = `services:
  web:
    image: sqlite:1
    pull_policy: never
    command: [/transfers.sh]
    stop_grace_period: 1s
    volumes: ["files:/files", "%[1]s/settings.php:/settings.php", "%[1]s/pipe:/pipe", "%[1]s/missing:/missing"]
    healthcheck: {test: [CMD-SHELL, "test -s /files/app.db"], interval: 1s, retries: 1, start_period: 2m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  files: {%[2]s}
`

// TestDefaultFileBackups has only a target. It backs up SQLite under load, a file with an ACL and a second name, and a
// mounted file.
func TestDefaultFileBackups(t *testing.T) {
	stage.Full(t)
	sqlite := rig.Tool(t, "sqlite3")
	image := rig.Image{
		Ref: "sqlite:1", Binary: "/bin/dash", Files: map[string]string{"/transfers.sh": transfersScript},
		Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh", sqlite)),
	}
	dir := t.TempDir()
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{image}})
	b := &backups{Cluster: c}
	host := filepath.Join(dir, "srv")
	settings := filepath.Join(host, "settings.php")
	c.Check(os.Mkdir(host, 0o755))
	c.Check(os.WriteFile(settings, []byte("<?php"), 0o640))
	c.Check(unix.Mkfifo(filepath.Join(host, "pipe"), 0o600))
	allowPaths(t, c, dir, settings, host+"/pipe", host+"/missing")
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(contentCompose, host, "")})
	node, container := c.RunningContainer("shop", "web")

	salary := filepath.Join(b.path(t), "salary")
	// The ACL admits the owner and user 1001, but not the group.
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\xe9\x03\x00\x00" +
		"\x04\x00\x00\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	c.Check(os.WriteFile(salary, []byte("x"), 0o600))
	c.Check(os.Link(salary, salary+".2"))
	c.Check(xattr.Write(salary, xattr.Attributes{"user.etag": []byte("1"), "system.posix_acl_access": []byte(acl)}))
	b.backUpNow(t, "files", settings)

	target := filepath.Join(dir, "target.yaml")
	password := strings.TrimSpace(c.Any().Jaco("bootstrap", "backup", "key", "nas"))
	c.Check(os.WriteFile(target, fmt.Appendf(nil, "path: %s/nas\npassword: %q\n", dir, password), 0o600))
	c.Any().Jaco("bootstrap", "restore", "files", "shop/files", "--target", target, "--to", dir+"/files")
	const check = "pragma integrity_check(1); select sum(v), max(v) > 0 from t not indexed"
	out, err := exec.CommandContext(t.Context(), sqlite, dir+"/files/app.db", check).CombinedOutput()
	if string(out) != "ok\n0|1\n" {
		t.Errorf("the saved database is not sound: %q, %v", out, err)
	}
	c.Any().Jaco("bootstrap", "restore", "files", "shop:"+settings, "--target", target, "--to", dir+"/file")
	if got, err := os.ReadFile(dir + "/file/settings.php"); string(got) != "<?php" {
		t.Errorf("the extracted file has %q, %v", got, err)
	}
	if printed := c.Any().Jaco("status", "backups", "shop"); !strings.Contains(printed, "restore files") {
		t.Errorf("status does not show how to get the file back:\n%s", printed)
	}

	// A crash during the pause leaves this state.
	c.Check(c.Member(0).Kill(t.Context()))
	c.Check(node.Engine.Do(t.Context(), http.MethodPost, "/containers/"+container+"/pause", nil, nil))
	c.Start(c.Member(0))
	rig.Eventually(t, settleTime, "the container to be unpaused", func(ctx context.Context) (bool, string) {
		details, err := node.Engine.Inspect(ctx, container)
		return err == nil && details.State.Status == "running", fmt.Sprint(details.State, err)
	})
	c.Settle(settleTime)
	if _, now := c.RunningContainer("shop", "web"); now != container {
		t.Errorf("a pause has replaced the container:\n%s", c.Any().Jaco("status", "events"))
	}

	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(contentCompose, host, "x-jaco-restore: latest")})
	c.Settle(settleTime)
	salary = filepath.Join(c.Any().Node.Dir, "data/volumes/jaco_shop_files.latest/_data/salary")
	attributes := rig.Must[xattr.Attributes](t)(xattr.Read(salary))
	var stat unix.Stat_t
	c.Check(unix.Stat(salary, &stat))
	hasACL := string(attributes["system.posix_acl_access"]) == acl
	if string(attributes["user.etag"]) != "1" || !hasACL || stat.Nlink != 2 {
		t.Errorf("the restored file has %d names, and the attributes %q", stat.Nlink, attributes)
	}
}

// backUpNow requests a backup of shop by tag, and waits until the given volumes and host paths have a verified backup.
// No other data of shop may have a failed backup.
func (b *backups) backUpNow(t *testing.T, names ...string) {
	t.Helper()
	began := time.Now()
	const tag = "backup/shop/now"
	rig.Must[string](t)(b.Repo.Tag(t.Context(), tag, b.Head(), rig.CommitOptions{Message: "Back up", Key: b.Alice}))
	b.Check(b.Repo.Push(t.Context(), "refs/tags/"+tag))
	b.Converge()
	b.Eventually(settleTime, "verified backups", func(st *status.Status) (bool, string) {
		verified := 0
		for _, s := range st.Backups {
			if s.State == status.BackupFailed {
				t.Fatalf("a backup has failed: %+v", s)
			}
			isWanted := slices.Contains(names, s.Volume) || slices.Contains(names, s.HostPath)
			if isWanted && s.ProvedAt != nil && s.ProvedAt.After(began) {
				verified++
			}
		}
		return verified == len(names), fmt.Sprintf("%+v", st.Backups)
	})
}
