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
	trust := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, "trust.yaml"))))
	trust = strings.Replace(trust, "version: 1", "version: 2", 1) + fmt.Sprintf("allow: [{deployment: shop, privileges: ['bind:%s', 'bind:%s']}]\n", first, second)
	c.Deploy(map[string]string{"trust.yaml": trust})
	c.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {path: %s/nas}}}\n", dir)})
	deploy := func(mount, rest string) {
		t.Helper()
		c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(`services:
  web:
    image: jaco-stage/web:1
    pull_policy: never
    volumes: [{%s, target: /files}]
    deploy: {update_config: {monitor: 1s}}
%s`, mount, rest)})
		c.Settle(settleTime)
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
		return len(st.Backups) == 1 && st.Backups[0].ProvedAt != nil, fmt.Sprintf("%+v", st.Backups)
	})
	if b.path(t) != before {
		t.Error("adding the backup has restarted the service")
	}
	b.put(t, "written later")

	printed, name := c.Any().Jaco("status", "backups", "shop"), desired.HostPathName(first)
	t.Log("\n" + printed)
	_, line, _ := strings.Cut(printed, "x-jaco-restore: {")
	line, _, _ = strings.Cut(line, "}")
	if !strings.Contains(printed, "source: "+name) {
		t.Errorf("status does not print the mount")
	}
	deploy("type: volume, source: "+name+backup, fmt.Sprintf("volumes: {%s: {x-jaco-restore: {%s}}}\n", name, line))
	want(b.path(t), "saved")
	want(first, "written later")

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
