package backups

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// rowsScript writes rows to a volume, a host path and an unnamed volume. With the argument destroy, it counts the rows
// in the file count instead, and deletes them.
const rowsScript = `for dir in /files /host /unnamed; do
  if [ "$1" = destroy ] && [ ! -e /files/done ]; then wc -l < $dir/rows > $dir/count; : > $dir/rows; fi
done
if [ "$1" = destroy ]; then : > /files/done; exec sleep 99999; fi
while sleep 0.1; do for dir in /files /host /unnamed; do echo row >> $dir/rows; done; done
`

// rowsCompose takes the script's argument and the host path. It has no backup setting.
const rowsCompose = `services:
  web:
    image: rows:1
    pull_policy: never
    command: [/rows.sh, %s]
    stop_grace_period: 1s
    volumes: ["files:/files", "%s:/host", /unnamed]
    deploy: {update_config: {monitor: 1s}}
volumes:
  files: {}
`

// TestReleaseDestroysData has only a target. A release deletes the rows of three kinds of storage, and the restore
// command returns every row. A later release meets a broken target, and follows the advice of status.
func TestReleaseDestroysData(t *testing.T) {
	stage.Full(t)
	image := rig.Image{
		Ref: "rows:1", Binary: "/bin/dash", Files: map[string]string{"/rows.sh": rowsScript},
		Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh", "/bin/sleep", "/usr/bin/wc")),
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{image}})
	b := &backups{Cluster: c}
	dir := t.TempDir()
	host := filepath.Join(dir, "srv")
	c.Check(os.Mkdir(host, 0o755))
	allowPaths(t, c, dir, host)
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(rowsCompose, "write", host)})
	c.Settle(settleTime)
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(rowsCompose, "destroy", host)})
	c.Settle(settleTime)
	read := func(name string) string {
		return string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(filepath.Dir(b.path(t)), name))))
	}
	written := map[string]string{}
	for _, folder := range []string{"files", "host", "unnamed"} {
		written[folder] = strings.TrimSpace(read(folder + "/count"))
	}

	var saved []status.Backup
	c.Eventually(settleTime, "the last passes", func(st *status.Status) (bool, string) {
		saved = stage.DataBackups(st)
		isIncomplete := func(s status.Backup) bool { return len(updateBackups(&s)) < 2 }
		return len(saved) == 3 && !slices.ContainsFunc(saved, isIncomplete), fmt.Sprintf("%+v", saved)
	})
	t.Log("\n" + c.Any().Jaco("status", "backups"))
	for _, s := range saved {
		at := updateBackups(&s)[0].At.UTC().Format("2006-01-02T15:04:05.999999999")
		c.Any().Jaco("bootstrap", "restore", "volume", "shop"+s.Label(), "--backup", at, c.Repo.Dir)
	}
	compose := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, stage.Path("shop")))))
	compose = strings.Replace(compose, "[/rows.sh, destroy]", `["-c", "exec sleep 99999"]`, 1)
	c.Deploy(map[string]string{stage.Path("shop"): compose})
	c.Settle(settleTime)
	for folder, want := range written {
		if got := fmt.Sprint(strings.Count(read(folder+"/rows"), "\n")); got != want {
			t.Errorf("/%s has %s of %s rows", folder, got, want)
		}
	}

	nas := filepath.Join(dir, "nas")
	c.Check(os.Rename(nas, nas+".unmounted"))
	_, old := c.RunningContainer("shop", "web")
	compose = strings.Replace(compose, "99999", "88888", 1)
	c.Commit(map[string]string{stage.Path("shop"): compose})
	c.Push()
	var advice []string
	rig.Eventually(t, settleTime, "the advice for the held release", func(context.Context) (bool, string) {
		out := c.Any().Jaco("status", "shop", "-o", "wide")
		advice = regexp.MustCompile("commit `(.*?)` for ([^;\n]*)").FindStringSubmatch(out)
		return advice != nil, out
	})
	for _, volume := range regexp.MustCompile(`volume (\S+)`).FindAllStringSubmatch(advice[2], -1) {
		declaration := regexp.MustCompile(`(?m)^  ` + regexp.QuoteMeta(volume[1]) + `:( \{)?`)
		compose = declaration.ReplaceAllStringFunc(compose, func(line string) string {
			if strings.HasSuffix(line, "{") {
				return line + advice[1] + ", "
			}
			return line + "\n    " + advice[1]
		})
	}
	c.Deploy(map[string]string{stage.Path("shop"): compose})
	if _, now := c.RunningContainer("shop", "web"); now == old {
		t.Errorf("the release has not started after the edit:\n%s", compose)
	}
}

// updateBackups returns the backups that preceded an update, newest first.
func updateBackups(s *status.Backup) []status.BackupEntry {
	return slices.DeleteFunc(slices.Clone(s.Entries), func(e status.BackupEntry) bool { return e.Reason != cluster.BeforeUpdate })
}

// workerCompose takes the worker's command.
const workerCompose = `x-service: &service {image: "rows:1", pull_policy: never, stop_grace_period: 1s}
services:
  web:
    <<: *service
    command: [-c, 'echo start >> /files/rows; exec sleep 99999']
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
  worker:
    <<: *service
    command: [-c, %q]
    depends_on: [web]
    deploy: {update_config: {monitor: 1s}}
volumes:
  files: {}
`

// TestRestoreWithBrokenTarget undoes a release and restores its volume in one commit, while the target is unavailable.
func TestRestoreWithBrokenTarget(t *testing.T) {
	stage.Full(t)
	image := rig.Image{
		Ref: "rows:1", Binary: "/bin/dash",
		Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sleep")),
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{image}})
	dir := t.TempDir()
	allowPaths(t, c, dir, dir+"/srv")
	commit := c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(workerCompose, "exec sleep 22222")})
	c.Settle(settleTime)
	signed := rig.CommitOptions{Message: "Back up", Key: c.Alice}
	rig.Must[string](t)(c.Repo.Tag(t.Context(), "backup/shop/1", commit, signed))
	c.Check(c.Repo.Push(t.Context(), "refs/tags/backup/shop/1"))
	c.Eventually(settleTime, "the backup", func(st *status.Status) (bool, string) {
		saved := stage.DataBackups(st)
		return len(saved) == 1 && saved[0].ProvedAt != nil, fmt.Sprintf("%+v", saved)
	})
	_, before := c.RunningContainer("shop", "web")

	nas := filepath.Join(dir, "nas")
	c.Check(os.Rename(nas, nas+".unmounted"))
	c.Any().Jaco("bootstrap", "restore", "volume", "shop/files", c.Repo.Dir)
	compose := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, stage.Path("shop")))))
	c.Commit(map[string]string{stage.Path("shop"): strings.Replace(compose, "22222", "11111", 1)})
	c.Push()
	c.Eventually(settleTime, "the restore to wait", func(st *status.Status) (bool, string) {
		return strings.Contains(stage.Deployment(st, "shop").Reason, "the present data stays in use"), stage.Summary(st)
	})
	if _, now := c.RunningContainer("shop", "web"); now != before {
		t.Error("the service was stopped for a restore that cannot begin")
	}

	c.Check(os.Rename(nas+".unmounted", nas))
	c.Eventually(2*settleTime, "the restore", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "shop").Sync == status.AxisSynced, stage.Summary(st)
	})
	if _, now := c.RunningContainer("shop", "web"); now == before {
		t.Error("the volume was not restored")
	}
}
