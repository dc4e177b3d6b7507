package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestBackupAndRestore is the test that runs with -short. It requests a backup with a tag, which
// avoids waiting for a schedule, and restores the backup with a commit. The volume from before the
// restore must be kept.
func TestBackupAndRestore(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1})
	b := &backups{Cluster: c}
	const compose = `services:
  web: {image: "jaco-stage/web:1", pull_policy: never, volumes: ["files:/files"], deploy: {update_config: {monitor: 1s}}}
volumes:
  files:
    x-jaco-backup: {schedule: "0 0 29 2 *", pause: true}
`
	commit := c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas")),
		stage.Path("shop"): compose,
	})
	b.put(t, "saved")
	const tag = "backup/shop/first"
	rig.Must[string](t)(c.Repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Back up", Key: c.Alice}))
	c.Check(c.Repo.Push(t.Context(), "refs/tags/"+tag))
	c.Converge()
	c.Eventually(settleTime, "a verified backup", func(st *status.Status) (bool, string) {
		return stage.HasVerifiedBackup(st), fmt.Sprintf("%+v", st.Backups)
	})
	b.put(t, "written later")

	c.Deploy(map[string]string{stage.Path("shop"): compose + "    x-jaco-restore: latest\n"})
	c.Settle(settleTime)
	for directory, want := range map[string]string{
		b.path(t): "saved",
		filepath.Join(c.Any().Node.Dir, "data/volumes/jaco_shop_files/_data"): "written later",
	} {
		if got, err := os.ReadFile(filepath.Join(directory, "a/b/c")); string(got) != want {
			t.Errorf("%s holds %q, want %q: %v", directory, got, want, err)
		}
	}
}
