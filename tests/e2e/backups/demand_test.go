package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// guarded returns a compose file whose volume is backed up only on demand.
func guarded(version, target string) string {
	return fmt.Sprintf(`services:
  web:
    image: jaco-stage/web:1
    pull_policy: never
    environment: {RELEASE: %s}
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  files:
    x-jaco-backup: {to: %s, schedule: "0 0 29 2 *", pause: true, before_update: true, keep: {last: 1}}
`, version, target)
}

// TestBackupsOnDemand backs up by tag, and holds an update until its backup has succeeded.
func TestBackupsOnDemand(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP})
	dir := t.TempDir()
	c.Check(os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	commit := c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup:\n  targets:\n    nas: {local: true, path: %[1]s/nas}\n    broken: {local: true, path: %[1]s/file/nas}\n", dir),
		stage.Path("shop"): guarded("one", "nas"),
	})
	c.Settle(settleTime)
	(&backups{Cluster: c}).put(t, "first")
	await := func(request string, state status.BackupRequestState) {
		t.Helper()
		c.Eventually(settleTime, fmt.Sprintf("the backup for %s to be %s", request, state), func(st *status.Status) (bool, string) {
			return slices.ContainsFunc(st.BackupRequests, func(s status.BackupRequest) bool {
				return s.Tag+s.Revision == request && s.State == state
			}), fmt.Sprintf("%+v", st.BackupRequests)
		})
	}
	web := func() (ids []string) {
		for _, placed := range c.Containers() {
			if placed.Labels["sh.jaco.service"] == "web" && placed.State == "running" {
				ids = append(ids, placed.ID)
			}
		}
		return ids
	}

	const tag = "backup/shop/monday"
	rig.Must[string](t)(c.Repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Back up", Key: c.Alice}))
	c.Check(c.Repo.Push(t.Context(), "refs/tags/"+tag))
	c.Converge()
	await(tag, status.BackupRequestDone)
	if out := c.Any().Jaco("audit", "--type", string(cluster.KindRequestBackup)); !strings.Contains(out, "alice requested a backup of shop (files)") {
		t.Errorf("audit log does not contain alice's backup request:\n%s", out)
	}

	old := web()
	held := c.Commit(map[string]string{stage.Path("shop"): guarded("two", "broken")})
	c.Push()
	await(held, status.BackupRequestFailed)
	if out := c.Any().Jaco("status", "-o", "wide"); !strings.Contains(out, "skip_update_from") || !slices.Equal(web(), old) {
		t.Errorf("the update did not wait, or status does not show the remedy:\n%s", out)
	}

	fixed := c.Commit(map[string]string{stage.Path("shop"): guarded("two", "nas")})
	c.Push()
	await(fixed, status.BackupRequestDone)
	c.Settle(settleTime)
	if slices.Equal(web(), old) {
		t.Error("web was not updated after the backup succeeded")
	}
	if got := stage.DataBackups(c.Any().Status()); len(got) != 1 || len(got[0].Kept) != 2 {
		t.Errorf("want both backups kept despite keep.last: 1, got %+v", got)
	}
	if out := c.Any().Jaco("status", "backup-requests"); !strings.Contains(out, tag) || !strings.Contains(out, "before update "+fixed[:12]) {
		t.Errorf("status backup-requests lacks the tag or the before-update backup:\n%s", out)
	}
}
